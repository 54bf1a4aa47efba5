package gossip

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestANodeWhosePeersAreDeadStopsAtOnce(t *testing.T) {
	for _, after := range []time.Duration{0, 2 * time.Second, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 8)
			defer c.stop()
			for i := range 3 {
				c.start(i, func(cfg *Config) { cfg.Profile = WAN })
			}
			c.within(time.Minute, "all see all", c.see(2))
			c.kill(1)
			c.kill(2)
			time.Sleep(after)
			start := time.Now()
			_ = c.nodes[0].Leave(0) // no peer is alive to receive the leave
			if err := c.nodes[0].Close(); err != nil {
				t.Error(err)
			}
			if took := time.Since(start); took > 400*time.Millisecond {
				t.Errorf("%v after its peers died, it took %v to stop", after, took)
			}
		})
	}
}

func TestANodeSendsAtMostFivePingsASecondAndReachesEveryPeerInTime(t *testing.T) {
	for _, profile := range []Profile{Local, LAN, WAN} {
		for _, peers := range []int{2, 21, 99, 499} {
			every, perTick := pingPace(profile, peers)
			if rate := float64(peers) / every.Seconds(); rate > 5.001 || perTick*int(every/pingTick) < peers {
				t.Errorf("%v, %d peers: %.1f pings a second, and %d in a tick", profile, peers, rate, perTick)
			}
		}
	}
}
