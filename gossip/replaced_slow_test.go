//go:build slow

package gossip

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
)

func TestANodeThatDiedAndComesBackElsewhereGetsRowsWithinSeconds(t *testing.T) {
	for _, profile := range []Profile{Local, LAN, WAN} {
		t.Run(profile.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const size = 7
				c := newCluster(t, 5)
				for i := range size {
					c.start(i, func(cfg *Config) { cfg.Profile = profile })
				}
				c.within(time.Minute, "all see all", c.see(size-1))
				c.kill(4)
				c.start(size, func(cfg *Config) { cfg.Name, cfg.Profile = nameOf(4), profile })
				took := c.within(6*time.Second, "everybody speaks to the new one", c.listening(nameOf(4), addrOf(size), size-1))
				t.Logf("%v after %v", profile, took)

				// Rows must keep going to the new address while memberlist removes the old node and
				// accepts the new one.
				for range 120 {
					time.Sleep(time.Second)
					if !c.listening(nameOf(4), addrOf(size), size-1)() {
						t.Fatalf("%v: lost again", profile)
					}
				}
				for i, n := range c.nodes[:4] {
					if m, _ := n.member(nameOf(4)); m.State != Alive || m.Addr != addrOf(size) || n.ml.Load().NumMembers() != size {
						t.Errorf("node %d sees %+v and %d members", i, m, n.ml.Load().NumMembers())
					}
				}
				c.stop()
			})
		})
	}
}

// A node that replaces a dead node of the same name must get rows whenever it starts, although
// memberlist reports the name conflict only while the old node still counts as alive.
func TestAReplacementIsFoundWheneverItStarts(t *testing.T) {
	for _, profile := range []Profile{Local, LAN, WAN} {
		for _, after := range []time.Duration{3 * time.Second, 8 * time.Second, 20 * time.Second, 45 * time.Second} {
			t.Run(fmt.Sprint(profile, " ", after), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					const size = 5
					c := newCluster(t, 7)
					defer c.stop()
					for i := range size {
						c.start(i, func(cfg *Config) { cfg.Profile = profile })
					}
					c.within(time.Minute, "all see all", c.see(size-1))
					c.kill(4)
					c.net.SetLinks(func(_, dst string) memnet.Link { return memnet.Link{Cut: dst == addrOf(4)} }) // the old node's machine is gone
					time.Sleep(after)
					c.start(size, func(cfg *Config) {
						cfg.Name = nameOf(4)
						cfg.Profile = profile
						cfg.Fingerprint = 0
						cfg.Seeds = []string{addrOf(4), addrOf(0), addrOf(4)}
					})
					c.within(5*time.Second, "everybody speaks to the new one", c.listening(nameOf(4), addrOf(size), size-1))
				})
			})
		}
	}
}
