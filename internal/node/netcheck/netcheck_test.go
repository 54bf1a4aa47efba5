package netcheck

import (
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/base/memnet"
)

const ownAddress, seedAddress = "10.0.0.1:7946", "10.0.0.2:7946"

// pair is a watched node and its seed, on a network in memory. It needs virtual time.
type pair struct {
	*Watch
	network *memnet.Network
	leaving atomic.Bool
}

// newPair starts the node, and its seed unless that is down. fingerprint is 0 for a node without a cluster.
func newPair(t *testing.T, seedRuns bool, fingerprint uint64) *pair {
	p := &pair{Watch: New(), network: memnet.New(1)}
	var running sync.WaitGroup
	t.Cleanup(func() {
		running.Wait()
		time.Sleep(2 * time.Minute) // memberlist's last goroutines end only with their timeouts
	})
	start := func(name, address string, fingerprint uint64, seeds ...string) *gossip.Gossip {
		g, err := gossip.New(gossip.Config{
			Cluster: "c", Name: name, Listen: address, Seeds: seeds, Fingerprint: fingerprint, Seed: 1, Transport: p.network.Attach(address),
			Key: func([]byte) (string, [2]uint64, bool) { return "", [2]uint64{}, false },
		}, slog.New(slog.DiscardHandler), nil)
		if err != nil {
			t.Fatal(err)
		}
		running.Go(func() { _ = g.Run(t.Context()) })
		return g
	}
	if seedRuns {
		start("seed", seedAddress, 1)
	}
	g := start("own", ownAddress, fingerprint, seedAddress)
	running.Go(func() { p.Run(t.Context(), g, p.leaving.Load) })
	return p
}

// firewall applies to all that is sent to an address.
func (p *pair) firewall(address string, link memnet.Link) {
	p.network.SetLinks(func(_, to string) memnet.Link {
		if to == address {
			return link
		}
		return memnet.Link{}
	})
}

// nextTest waits for the end of a test that the watch starts by itself, and returns the time until then.
func (p *pair) nextTest() time.Duration {
	began := time.Now()
	<-p.test.Load().done
	synctest.Wait()
	return time.Since(began)
}

func TestAFaultIsReportedAfterTwoTestsInARowAndRaisesTheAlarmAfterThree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, true, 1)
		expect := func(when string, mayHideCluster, reported, alarm bool) {
			t.Helper()
			if f := p.Finding(); f.MayHideCluster() != mayHideCluster || f.Fault.IsZero() == reported || (p.Alarms() != nil) != alarm || f.Silence != "" {
				t.Errorf("%s: got %+v", when, f)
			}
		}
		expect("before any test", true, false, false)
		p.nextTest()
		expect("without a firewall", false, false, false)

		p.firewall(seedAddress, memnet.Link{NoDials: true})
		p.nextTest()
		expect("after one test", true, false, false)
		confirmed := p.nextTest()
		expect("after two tests", true, true, false)
		confirmed += p.nextTest()
		expect("after three tests", true, true, true)

		p.firewall(seedAddress, memnet.Link{})
		cleared := p.nextTest()
		expect("after the repair", false, false, false)
		if confirmed > 20*time.Second || cleared < 10*time.Second || cleared > 12*time.Second {
			t.Errorf("the fault was confirmed in %v, and cleared in %v", confirmed, cleared)
		}
	})
}

func TestANodeTestsEvery30SecondsAndEvery10WithoutAPeerOrACluster(t *testing.T) {
	for name, c := range map[string]struct {
		seedRuns    bool
		fingerprint uint64
		want        time.Duration
	}{"all is well": {true, 1, 30 * time.Second}, "no peer": {false, 1, 10 * time.Second}, "no cluster": {true, 0, 10 * time.Second}} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(t, c.seedRuns, c.fingerprint)
			p.nextTest()
			if got := p.nextTest(); got < c.want || got > c.want+8*time.Second { // a test waits up to 6.5 s for a seed
				t.Errorf("%s: %v between the ends of two tests", name, got)
			}
			if f := p.Finding(); f.MayHideCluster() || strings.HasPrefix(f.Silence, "No seed answers; at "+seedAddress) == c.seedRuns {
				t.Errorf("%s: got %+v", name, f)
			}
		})
	}
}

func TestALeavingNodeTestsOnlyOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t, true, 1)
		p.leaving.Store(true)
		time.Sleep(5 * time.Second)
		if f := p.Finding(); f.Conclusive {
			t.Errorf("got %+v", f)
		}
		if r, err := p.Reach(t.Context()); err != nil || len(r.Peers) != 1 || !r.Peers[0].UDP || !r.Peers[0].TCP {
			t.Errorf("got %+v, %v", r, err)
		}
	})
}
