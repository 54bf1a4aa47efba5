package share

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	waitqueue "github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// burst sends 300 requests in each of some short steps, and returns how many are admitted.
func (n *node) burst(steps int) (admitted int) {
	usual := n.c.step
	n.c.step = usual / 5
	for range steps {
		admitted += n.offer(300)
		n.c.run(n.c.step)
	}
	n.c.step = usual
	return admitted
}

// A node owns three quarters of its base's bucket, and the other quarter follows its rate.
func TestABucketHoldsOnlyTheBurstThatNoOtherNodeMayUse(t *testing.T) {
	lend := func(c *cluster) { c.nodes[1].demands(2000, 0) }
	claim := func(c *cluster) { c.nodes[0].claims.Claim(c.now + int64(time.Hour)); lend(c) }
	for name, x := range map[string]struct {
		options []option
		disturb func(*cluster) // may be nil
		after   time.Duration
		want    int64
	}{
		"idle":                        {nil, nil, 0, 400},
		"a lender":                    {nil, lend, time.Second, 300},
		"a borrower":                  {nil, func(c *cluster) { c.nodes[0].demands(2000, 0) }, time.Second, 600},
		"a lender with a short burst": {[]option{withBurst(250 * time.Millisecond)}, lend, time.Second, 0},
		"a lender whose buckets follow their rate": {[]option{withByRate(0)}, lend, time.Second, 0},
		"a lender to such a node":                  {[]option{withByRate(1)}, lend, time.Second, 0},
		"a lender soon after a proxy's claim":      {nil, claim, 2*term - time.Second, 300},
		"a lender two terms after a proxy's claim": {nil, claim, 2*term + time.Second, 0},
		"a lowered limit":                          {nil, func(c *cluster) { c.lower(600) }, 0, 200},
		"a soft part":                              {[]option{withTakeover(500_000)}, nil, 2 * term, 400},
		"a soft part beside such a node":           {[]option{withTakeover(500_000), withByRate(1)}, nil, 2 * term, 250},
		"a taken-over base":                        {[]option{withTakeover(allocator.Whole)}, func(c *cluster) { c.crash(1) }, 3 * term, 450},
		"soon after a higher weight":               {nil, func(c *cluster) { c.change(withWeight(0, 2)) }, time.Second, 450},
		"once that capacity has settled":           {nil, func(c *cluster) { c.change(withWeight(0, 2)) }, term + time.Second, 600},
		"soon after a restart":                     {nil, func(c *cluster) { c.restart(0) }, time.Second, 100},
		"soon after a restart and an epoch":        {nil, func(c *cluster) { c.restart(0); c.run(time.Second); c.change() }, time.Second / 2, 100},
		"without a base":                           {nil, func(c *cluster) { c.crash(1); c.crash(2); c.restart(0) }, term + time.Second, 0},
	} {
		c := started(t, x.options...)
		if x.disturb != nil {
			x.disturb(c)
		}
		c.run(x.after)
		if _, size := c.nodes[0].level(); size < x.want-1 || size > x.want+1 {
			t.Errorf("%s: the bucket holds %d, want %d", name, size, x.want)
		}
	}
}

func TestTheOnlyMemberGetsItsBucketAtOnceAfterARestart(t *testing.T) {
	c := bootstrapped(t, newConfig(1))
	n := c.restart(0)
	c.within(2*term, "the node has its base", func() bool { return n.total() == limit })
	if _, size := n.level(); size != 1200 {
		t.Errorf("the bucket holds %d, want 1200", size)
	}
}

func TestABurstAtOneNodeGetsTheTokensOfItsPeers(t *testing.T) {
	for name, x := range map[string]struct {
		options []option
		fetches bool
	}{
		"peers keep their buckets": {nil, true},
		"they follow their rates":  {[]option{withByRate(1, 2)}, false},
	} {
		c := started(t, x.options...)
		n := c.nodes[0]
		c.run(term)
		if admitted := n.burst(5); (admitted > 800) != x.fetches || (len(n.sent) > 0) != x.fetches || admitted > 1320 || !n.sampled.Busy {
			t.Errorf("%s: %d requests are admitted, with %d messages", name, admitted, len(n.sent))
		}
	}
}

func TestALoweredBucketGrowsForALargeRequestThatWaits(t *testing.T) {
	c := started(t)
	n := c.nodes[0]
	c.lower(300)
	request := n.budget().Limiter.Savings().Arrive(c.now, sharedbucket.Arrival{Cost: 400, Wait: time.Minute, Explicit: true})
	request.Try(c.now)
	c.each = func() { request.Retry(c.now, waitqueue.Depth{InLane: 1, InPool: 1}) }
	c.run(2 * tick)
	wantRates(t, "the rate whose burst the class may claim", rates{n.budget().Supplies[0].Share}, 800)
}

// fetchAndStall makes a node get grants from its peers, which then last for their full term.
func (n *node) fetchAndStall() {
	n.burst(1)
	n.down = true
}

// Rule "capacity-with-rate".
func TestBesideANodeWhoseBucketsFollowTheirRateADonorWaitsForItsGrants(t *testing.T) {
	lowerLimit := withLimit(600, time.Second, 2)
	for name, x := range map[string]struct {
		byRate []int
		change []option
		waits  bool
	}{
		"a lower limit":       {[]int{2}, []option{lowerLimit}, false},
		"a higher limit":      {[]int{2}, []option{withLimit(2400, time.Second, 2)}, true},
		"another weight":      {[]int{2}, []option{lowerLimit, withWeight(2, 2)}, true},
		"a longer burst":      {[]int{2}, []option{withBurst(2 * time.Second)}, true},
		"a soft part":         {[]int{2}, []option{withTakeover(1)}, true},
		"without such a node": {nil, []option{withBurst(2 * time.Second)}, false},
	} {
		c := started(t, withByRate(x.byRate...), withTakeover(0))
		donor := c.nodes[1]
		c.nodes[0].fetchAndStall()
		c.change(x.change...)
		if took := c.within(2*term, "the donor acknowledges", func() bool { return donor.led.Standing().Acked }); (took > 1500*time.Millisecond) != x.waits {
			t.Errorf("%s: the donor acknowledges after %v", name, took)
		}
	}
}

func TestADonorLendsTheRateOfItsGrantsOnlyToNodesThatKeepTheirBuckets(t *testing.T) {
	for _, byRate := range [][]int{nil, {2}} {
		c := started(t, withByRate(byRate...))
		c.nodes[0].fetchAndStall()
		c.each = func() { c.nodes[2].budget().Limiter.Report(0, 0, 5000) }
		c.run(time.Second)
		if donor := c.nodes[1]; (donor.total() > base/2) != (byRate != nil) {
			t.Errorf("beside %v: the donor keeps %d", byRate, donor.total())
		}
	}
}

func TestBesideANodeWhoseBucketsFollowTheirRateADonorHandsOverAfterItsGrants(t *testing.T) {
	for _, byRate := range [][]int{nil, {2}} {
		c := started(t, withByRate(byRate...), func(c *config) {
			for i := range c.doc.Budgets {
				c.doc.Budgets[i].TakeoverPPM = new(int64)
			}
		})
		c.run(term)
		donor := c.nodes[1]
		c.nodes[0].fetchAndStall()
		donor.leaving = true
		donor.led.Leave()
		c.nodes[0].down = false
		c.nodes[0].Exchange.SendMessage = func(string, []byte) {} // its later requests would end the grants
		took := c.within(2*term, "the handover", func() bool {
			left, _ := c.nodes[2].led.HasLeft(donor.local.ID)
			return left
		})
		if (took > 1500*time.Millisecond) != (byRate != nil) {
			t.Errorf("beside %v: the donor hands over after %v", byRate, took)
		}
	}
}
