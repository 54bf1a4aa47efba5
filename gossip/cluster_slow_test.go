//go:build slow

package gossip

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
)

func TestLongPartitionHealsWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 10
		c := newCluster(t, 2)
		c.startAll(size)
		c.within(15*time.Second, "all see all", c.see(size-1))
		side := map[string]bool{}
		for i := range size {
			side[addrOf(i)] = i%2 == 0
		}
		c.net.SetLinks(func(s, d string) memnet.Link {
			return memnet.Link{Delay: 20 * time.Millisecond, Cut: side[s] != side[d]}
		})
		c.within(3*time.Minute, "each side sees itself only", c.see(size/2-1))
		time.Sleep(2 * time.Minute) // longer than all timeouts, so memberlist has removed the dead nodes
		c.net.SetLinks(func(string, string) memnet.Link { return memnet.Link{Delay: 20 * time.Millisecond} })
		t.Logf("one cluster again after %v", c.within(time.Minute, "one cluster", c.see(size-1)))
		c.stop()
	})
}

// All nodes restart at once, with the same names and addresses.
func TestAllRestartedNodesSeeEachOtherWithin30s(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 30
		c := newCluster(t, 5)
		c.startAll(size)
		c.within(30*time.Second, "all see all", c.see(size-1))
		seq := uint64(1)
		for round := range 3 {
			if round == 1 {
				// Some nodes stop early enough to be declared dead by the rest, so that those
				// declarations are still circulating when they restart.
				for i := range 8 {
					c.kill(i + 10)
				}
				c.within(30*time.Second, "somebody is held for dead", func() bool { return c.nodes[0].Joined().Live <= size-5 })
			}
			for i := range size {
				if c.nodes[i] != nil {
					c.kill(i)
				}
				time.Sleep(2 * time.Second / size)
				c.start(i, nil)
			}
			took := 0
			c.within(30*time.Second, fmt.Sprintf("round %d: all see all", round), func() bool {
				c.tick(1, seq)
				seq++
				took++
				return c.see(size - 1)()
			})
			t.Logf("round %d: all see all after about %d ticks", round, took)
		}
		c.stop()
	})
}

func TestLossDoublesChangedRowsAndOnlyThose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 8)
		c.startAll(4)
		c.within(15*time.Second, "all see all", c.see(3))
		c.tick(150, 1)
		if got := counter(c.nodes[0].metrics.sentPackets.WithLabelValues(viaCopyOut)); got != 0 {
			t.Fatalf("%v rows sent twice without loss", got)
		}
		c.net.SetLinks(func(s, d string) memnet.Link {
			l := memnet.Link{Delay: 20 * time.Millisecond}
			if s == addrOf(1) || d == addrOf(1) {
				l.Loss = 0.2
			}
			return l
		})
		c.tick(150, 1000)
		n := c.nodes[0]
		if m, _ := n.member(nameOf(1)); !m.Lossy || m.LossPPM < 100_000 || m.LossPPM > 320_000 {
			t.Errorf("peer with 20 %% loss: lossy %v, estimate %d ppm", m.Lossy, m.LossPPM)
		}
		if m, _ := n.member(nameOf(2)); m.Lossy {
			t.Errorf("peer without loss is taken for lossy: %d ppm", m.LossPPM)
		}
		before := counter(n.metrics.sentPackets.WithLabelValues(viaCopyOut))
		if before == 0 {
			t.Fatal("loss, but no row was sent twice")
		}
		n.Publish(row(nameOf(0), 1, 5000), false)
		time.Sleep(100 * time.Millisecond)
		if got := counter(n.metrics.sentPackets.WithLabelValues(viaCopyOut)); got != before {
			t.Error("an unchanged row was sent twice")
		}
		n.Publish(row(nameOf(0), 1, 5001), true)
		time.Sleep(100 * time.Millisecond)
		if got := counter(n.metrics.sentPackets.WithLabelValues(viaCopyOut)); got != before+1 {
			t.Errorf("a changed row went out %v times more, want 1 (to the lossy peer only)", got-before)
		}
		c.net.SetLinks(func(string, string) memnet.Link { return memnet.Link{Delay: 20 * time.Millisecond} })
		c.tick(160, 10000) // loss is estimated over 128 rows, and the estimate from pings takes longer still
		time.Sleep(3 * time.Minute)
		if m, _ := n.member(nameOf(1)); m.Lossy {
			t.Errorf("still lossy after the loss is over: %d ppm", m.LossPPM)
		}
		c.stop()
	})
}
