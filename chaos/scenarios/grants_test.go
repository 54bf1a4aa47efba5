package scenarios

import (
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestBesideANodeThatSizesByRateGrantsDelayOnlyAChangeThatEnlargesABucket(t *testing.T) {
	t.Parallel()
	lower := limited(50, 60, 40)
	for name, c := range map[string]struct {
		edit  func(*epoch.Document)
		waits bool
	}{
		"a lower limit":   {lower, false},
		"the same bases":  {func(d *epoch.Document) { d.Budgets[0].Revocable = !d.Budgets[0].Revocable }, false},
		"a higher limit":  {limited(200, 60, 40), true},
		"a higher weight": {func(d *epoch.Document) { lower(d); d.Budgets[0].Spec.Weights[0] *= 10 }, true},
		"a longer burst":  {func(d *epoch.Document) { d.Budgets[0].Burst *= 2 }, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := reserveWorld(t, reserveSettings{})
			w.alter = func(c *core.Config) { c.SizesByRate = c.Self == "n0" }
			w.start()
			w.run(5 * time.Second)
			page := w.hosts[1].send(300, enforce.Request{}) // for which n1 fetches tokens
			w.run(150 * time.Millisecond)
			page.stopped = true
			h := w.hosts[2]
			h.apply(core.Change{Document: h.edit(c.edit)})
			took := w.until(3*time.Second, "the change is active", w.everywhere(h.Core.Epoch().ID))
			if waited := took > time.Second; waited != c.waits {
				t.Errorf("the change took %v; want it to wait for grants: %v", took, c.waits)
			}
			w.run(3 * time.Second) // the world checks the sum of the buckets
		})
	}
}
