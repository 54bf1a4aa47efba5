package frontend

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/envoy/quota"
)

func TestAQuotaRecordIsValidOnlyBrieflyAndInTheSameBoot(t *testing.T) {
	a := quotaRecord{At: int64(time.Hour), Wall: time.Now(), TTL: quota.TTLMax}
	for name, c := range map[string]struct {
		lease, wall time.Duration
		want        bool
	}{
		"a restart":       {3 * time.Second, 3 * time.Second, true},
		"an old copy":     {time.Minute, time.Minute, false},
		"a reboot":        {-59 * time.Minute, 8 * time.Second, false},
		"another machine": {time.Second, 5 * time.Second, false},
	} {
		if got := a.fresh(a.At+int64(c.lease), a.Wall.Add(c.wall)); got != c.want {
			t.Errorf("after %s: counts = %v, want %v", name, got, c.want)
		}
	}
}

func TestQuotasBackedByLoansAreResumedWithinTheBase(t *testing.T) {
	list := []quota.Assignment{
		{Budget: "api", Rate: 900, Demand: 2000, TTL: quota.TTLMax},
		{Budget: "api", Rate: 900, Demand: 160, TTL: quota.TTLMax},
		{Budget: "api", Rate: 900, Demand: 900, TTL: time.Second},
		{Budget: "gone", Rate: 900, Demand: 900, TTL: quota.TTLMax},
	}
	a := quotaRecord{TTL: quota.TTLMax, Frontends: map[string][]quota.Assignment{"envoys": list}}
	a.fit(map[string]allocator.Rate{"api": 1000})
	for i, want := range []allocator.Rate{830, 170, 0, 0} {
		if list[i].Rate != want {
			t.Errorf("assignment %d is %d, want %d", i, list[i].Rate, want)
		}
	}
}
