package quota

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/gate"
)

func (f *fleet) renameClasses(classes ...string) {
	f.planner.renew(f.now, f.planner.cfg, gate.Budgets{{Name: "origin", Classes: classes, Limiter: f.limiter}})
}

func TestAnEnvoysBucketMovesToTheLowestClassWhileItsOwnIsGone(t *testing.T) {
	for on, wantMeanwhile := range map[gate.Unknown]string{gate.UnknownDefault: "lowest", gate.UnknownDeny: ""} {
		f := newFleet(t, 2, 1, 1000*allocator.Unit)
		f.planner.cfg.OnUnknown = on
		f.envoys[0].rate = 200
		charged := func(classes ...string) string {
			f.renameClasses(classes...)
			f.run(12 * time.Second)
			for _, x := range f.planner.pools {
				if len(x.subs) > 0 {
					return x.name
				}
			}
			return ""
		}
		if got := charged("other", "lowest"); got != wantMeanwhile {
			t.Errorf("on_unknown %v: charged to %q, want %q", on, got, wantMeanwhile)
		}
		if got := charged("high", "lowest"); got != "high" || f.rate(f.envoys[0]) < 200 {
			t.Errorf("on_unknown %v, after the class has returned: charged to %q, with %v/s", on, got, f.rate(f.envoys[0]))
		}
	}
}

func TestAProxysGoneClassesShareThePoolOfTheLowestClass(t *testing.T) {
	f := newFleet(t, 2, 0, 1000*allocator.Unit)
	service := &Service{planner: f.planner}
	poll := func() (named []string) {
		q := &pollRequest{Holder: "nginx", substitute: true}
		for _, class := range []string{"high", "low"} {
			q.Buckets = append(q.Buckets, bucketUse{Budget: "origin", Class: class, Cost: 1})
		}
		subs, _ := f.planner.receivePoll(f.now, q)
		for _, b := range f.planner.respondToPoll(f.now, subs).Buckets {
			named = append(named, b.Class)
		}
		return named
	}
	f.renameClasses("other", "low")
	if got := poll(); !slices.Equal(got, []string{"high", "low"}) || len(f.planner.pools) != 1 {
		t.Errorf("quotas for %v from %d pools", got, len(f.planner.pools))
	}
	if got := service.GoneClasses(); !slices.Equal(got, []string{"origin/high"}) {
		t.Errorf("gone: %v", got)
	}
	f.renameClasses("high", "low")
	if got := poll(); len(got) != 2 || len(f.planner.pools) != 2 || len(service.GoneClasses()) > 0 {
		t.Errorf("after the class has returned: quotas for %v from %d pools, gone: %v", got, len(f.planner.pools), service.GoneClasses())
	}
}
