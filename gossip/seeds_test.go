package gossip

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
)

func TestEachAttemptContactsEightAddressesOfALargeSeedAndAllGetATurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var addresses []netip.Addr
		for i := range 12 {
			addresses = append(addresses, netip.MustParseAddrPort(addrOf(1+i)).Addr())
		}
		c := newCluster(t, 6)
		n := c.start(0, func(cfg *Config) {
			cfg.Seeds = nil
			cfg.Lookup = func(context.Context, string) ([]netip.Addr, error) { return addresses, nil }
		})
		contacted := map[string]bool{}
		for range 30 {
			chosen, err := n.resolveSeed("peers.test:7946")
			if err != nil || len(chosen) != 8 {
				t.Fatalf("got %v and %v", chosen, err)
			}
			for _, address := range chosen {
				contacted[address] = true
			}
		}
		if len(contacted) != len(addresses) {
			t.Errorf("only %v are contacted", contacted)
		}
		c.stop()
	})
}

// startByName starts nodes whose only seed is a name with all their addresses.
func (c *cluster) startByName(count int) {
	var addresses []netip.Addr
	for i := range count {
		addresses = append(addresses, netip.MustParseAddrPort(addrOf(i)).Addr())
	}
	for i := range count {
		c.start(i, func(cfg *Config) {
			cfg.Seeds = []string{"peers.test:7946"}
			cfg.Lookup = func(context.Context, string) ([]netip.Addr, error) { return addresses, nil }
		})
	}
	c.within(time.Minute, "all see all", c.see(count-1))
}

func TestANameAsTheSeedCostsNoMoreExchangesOfStateThanThreeAddresses(t *testing.T) {
	const nodes = 12
	exchanges := func(start func(*cluster, int)) (sum float64) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 7)
			defer c.stop()
			start(c, nodes)
			for _, n := range c.nodes {
				n.SetState([]byte("state"))
			}
			for _, sign := range []float64{-1, 1} {
				time.Sleep(time.Minute)
				for _, n := range c.nodes {
					sum += sign * counter(n.metrics.received.WithLabelValues(Sync.String()))
				}
			}
		})
		return sum
	}
	byName, byAddresses := exchanges((*cluster).startByName), exchanges((*cluster).startAll)
	if byAddresses == 0 || byName > 1.2*byAddresses {
		t.Errorf("%v states a minute with a name, and %v with three addresses", byName, byAddresses)
	}
}

func TestAPartitionHealsWithinSecondsWithANameAsTheSeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes = 12
		c := newCluster(t, 8)
		defer c.stop()
		c.startByName(nodes)
		left := map[string]bool{}
		for i := range nodes / 2 {
			left[addrOf(i)] = true
		}
		c.net.SetLinks(func(src, dst string) memnet.Link {
			return memnet.Link{Delay: defaultDelay, Cut: left[src] != left[dst]}
		})
		c.within(2*time.Minute, "each side is alone", c.see(nodes/2-1))
		time.Sleep(forgetAfter + time.Minute)
		c.net.SetLinks(func(string, string) memnet.Link { return memnet.Link{Delay: defaultDelay} })
		c.within(15*time.Second, "all see all again", c.see(nodes-1))
	})
}

func TestASeedThatIsNotUpIsAWarningOnlyAfterTheFirstSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 9)
		defer c.stop()
		n := c.start(0, func(cfg *Config) { cfg.Keys = keysOf("k") })
		time.Sleep(eagerTries*eagerEvery - time.Second)
		if got := n.logs.count("level=WARN"); got != 0 || n.logs.count("waiting for a node to start") == 0 {
			t.Errorf("%d warnings in the first seconds, want only a note:\n%s", got, &n.logs.b)
		}
		time.Sleep(time.Minute + 5*time.Second)
		if n.logs.count("cannot join") == 0 || n.logs.count("isolated") == 0 {
			t.Errorf("want warnings about the seeds and the isolation:\n%s", &n.logs.b)
		}
	})
}

func TestANetworkTestJoinsOneAddressOfANameUnlessThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes = 6
		c := newCluster(t, 10)
		defer c.stop()
		c.startByName(nodes)
		n := c.nodes[0]
		for _, peer := range c.nodes[1:] {
			peer.SetState([]byte("state"))
		}
		time.Sleep(time.Minute)
		states := n.metrics.received.WithLabelValues(Sync.String())
		before := counter(states)
		if r, err := n.Reach(t.Context()); err != nil || r.Seeds[0].TCP != "" {
			t.Fatalf("got %+v and %v", r, err)
		}
		if got := counter(states) - before; got > 2 { // a regular exchange may happen meanwhile
			t.Errorf("%v exchanges of state, want one", got)
		}
		for i := 1; i < nodes-1; i++ {
			c.kill(i)
		}
		if r, err := n.Reach(t.Context()); err != nil || r.Seeds[0].TCP != "" {
			t.Errorf("with one address left, got %+v and %v", r, err)
		}
	})
}

func TestAPeerThatMissesPingsIsCalledOnlyIfItSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 9)
		defer c.stop()
		c.startAll(2)
		c.within(time.Minute, "both see each other", c.see(1))
		a, b := c.nodes[0], c.nodes[1]
		roundsUntilCall := func() (rounds int) {
			for range suspectAfter {
				a.peers.pinged(nameOf(1), 0, false)
			}
			for rounds < 10 && a.liveAddresses()[addrOf(1)] {
				rounds++
			}
			return rounds
		}
		roundsUntilCall()
		if got := roundsUntilCall(); got != 0 {
			t.Errorf("a silent peer is called after %d rounds, want at once", got)
		}
		b.SendExpress(nameOf(0), []byte("hello"))
		time.Sleep(5 * defaultDelay) // includes the challenge
		if got := roundsUntilCall(); got < silentRoundsMax-1 || got > silentRoundsMax {
			t.Errorf("a peer that has just sent is called after %d rounds, want %d", got, silentRoundsMax)
		}
	})
}
