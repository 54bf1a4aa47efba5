package keyadmin

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/web"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// holdingLimit has slots, two periods and a ban that outlasts both.
func holdingLimit() policy.Limit {
	amounts := []policy.Amount{{Units: 2, Period: 10 * time.Second}, {Units: 9, Period: time.Minute}}
	return policy.Limit{Name: "work", Default: policy.Allowed{Amounts: amounts}, Concurrent: 5, Ban: 5 * time.Minute}
}

func (c *cluster) state(n *node, name, key string) (text string) {
	c.t.Helper()
	k, err := n.Show(c.t.Context(), api.KeyRequest{Name: name, Key: key})
	c.want(err, nil)
	for _, a := range k.Amounts {
		text += fmt.Sprintf("%d of %s, ", *a.Used, a.Amount)
	}
	if k.Slots != nil {
		text += fmt.Sprintf("%d of %d slots, ", *k.Slots.Used, k.Slots.Most)
	}
	return text + fmt.Sprintf("banned %.0fs", k.BannedSeconds)
}

func TestAResetEndsABanAndCanBeLimitedToOnePeriod(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		c.want(a.call("work", "k", "", 3), 2)
		c.want(c.state(b, "work", "k"), "2 of 2/10s, 2 of 9/min, 2 of 5 slots, banned 300s")
		c.change(b, api.KeyReset, api.KeyRequest{Name: "work", Key: "k", Period: "10s"})
		c.want(c.state(a, "work", "k"), "0 of 2/10s, 2 of 9/min, 2 of 5 slots, banned 0s")
		c.want(a.call("work", "k", "", 3), 2)
		c.change(b, api.KeyReset, api.KeyRequest{Name: "work", Key: "k"})
		c.want(c.state(a, "work", "k"), "0 of 2/10s, 0 of 9/min, 4 of 5 slots, banned 0s")

		// The reset must stay in force during the ban that it ended, and during a later one.
		time.Sleep(3 * time.Minute)
		c.want(a.call("work", "k", "", 3), 2)
		time.Sleep(4 * time.Minute)
		c.want(c.state(b, "work", "k"), "0 of 2/10s, 0 of 9/min, 0 of 5 slots, banned 60s")

		for _, r := range []api.KeyRequest{{Name: "work", Period: "day"}, {Name: "work", Period: "soon"}, {Name: "login", Period: "min"}} {
			r.Key = "192.0.2.1"
			_, err := a.Change(c.t.Context(), api.KeyReset, r)
			c.want(errors.Is(err, web.ErrInvalid), true)
		}
	})
}

func TestUsedCanExceedALoweredAmount(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		a.call("api", "k", "", 4)
		c.change(a, api.KeySet, api.KeyRequest{Name: "api", Key: "k", Limit: []string{"1/min"}})
		c.want(c.state(a, "api", "k"), "4 of 1/min, banned 0s")
		c.want(c.state(b, "api", "k"), "4 of 1/min, banned 0s")
	})
}

func TestTrafficIsSummedOverTheNodesThatAnswer(t *testing.T) {
	inCluster(t, nil, func(c *cluster, a, b *node) {
		c.locked(func() { c.noRPC = "c" })
		time.Sleep(trafficStep / 2)
		entryOf(a.limits, "api").Counts[keylimit.Admitted].Add(3)
		entryOf(b.limits, "api").Counts[keylimit.Admitted].Add(4)
		time.Sleep(trafficStep)
		entryOf(b.limits, "api").Counts[keylimit.Blocked].Add(5)
		time.Sleep(trafficStep)
		got := a.Traffic(c.t.Context())
		c.want([]any{got.Nodes, got.Missing, got.Limits[0].Total, got.Limits[0].Recent[:3]}, "[2 [c] {7 5 0} [{0 5 0} {7 0 0} {0 0 0}]]")
	})
}
