package gossip

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/base/memnet"
)

// tunnel is a transport that fails the test if a datagram exceeds an MTU of 1280 with IPv6's headers.
type tunnel struct {
	memberlist.Transport
	t    *testing.T
	once sync.Once
}

func (u *tunnel) WriteTo(b []byte, addr string) (time.Time, error) {
	if len(b) > 1280-40-8 {
		u.once.Do(func() { u.t.Errorf("a datagram has %d bytes", len(b)) })
	}
	return u.Transport.WriteTo(b, addr)
}

// inTunnels runs a test on three nodes, with short and long names, with and without encryption.
func inTunnels(t *testing.T, test func(*testing.T, *cluster)) {
	for _, nameBytes := range []int{1, 38, MaxName} {
		for _, keys := range [][][]byte{nil, {make([]byte, keyBytes)}} {
			t.Run(fmt.Sprintf("names of %d bytes, %d keys", nameBytes, len(keys)), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newCluster(t, 1)
					defer c.stop()
					for i := range 3 {
						c.start(i, func(cfg *Config) {
							cfg.Cluster = strings.Repeat("c", nameBytes)
							cfg.Name = strings.Repeat(fmt.Sprint(i), nameBytes)
							cfg.Keys = keys
							cfg.Transport = &tunnel{Transport: cfg.Transport, t: t}
						})
					}
					c.within(time.Minute, "all join", c.see(2))
					test(t, c)
				})
			})
		}
	}
}

func rowOfSize(key string, size int) []byte {
	b := make([]byte, size)
	copy(b, row(key, 1, uint64(size)))
	return b
}

func cutFirstFromSecond(c *cluster) {
	c.net.SetLinks(func(from, to string) memnet.Link {
		return memnet.Link{Delay: defaultDelay, Cut: from != addrOf(2) && to != addrOf(2)}
	})
}

// directArrivals grows when a packet with the given key arrives from its sender. A relayed copy that
// arrives at the same instant may be handled first, and the direct one then counts as a duplicate.
func (n *node) directArrivals(key string) int {
	arrivals := n.count(key, Direct) + n.count(key, Greeting)
	return arrivals + int(counter(n.metrics.duplicates.WithLabelValues(Direct.String())))
}

func TestLongPacketsArriveThroughTheSmallestMTU(t *testing.T) {
	inTunnels(t, func(t *testing.T, c *cluster) {
		a, b := c.nodes[0], c.nodes[1]
		longest := 1280 - 48 - a.Overhead()
		for _, size := range []int{longest, longest + 1, wire.MaxPacket, MaxPacket} {
			size = min(size, MaxPacket)
			for how, send := range map[string]func([]byte){
				"Publish":     func(p []byte) { a.Publish(p, true) },
				"PublishEach": func(p []byte) { a.PublishEach(true, func(string, bool) []byte { return p }) },
				"SendTo":      func(p []byte) { a.SendTo(b.cfg.Name, p) },
				"Greet":       func(p []byte) { a.Greet(b.cfg.Name, p) },
			} {
				key := fmt.Sprint(how, size)
				before := b.directArrivals(key)
				send(rowOfSize(key, size))
				c.within(time.Second, key+" arrives", func() bool { return b.directArrivals(key) > before })
			}
		}
	})
}

func TestTheLongestRowAndKeyPacketAreRelayedThroughTheSmallestMTU(t *testing.T) {
	inTunnels(t, func(_ *testing.T, c *cluster) {
		a, b := c.nodes[0], c.nodes[1]
		cutFirstFromSecond(c)
		size := wire.MaxPacket
		if len(a.cfg.Name) == MaxName {
			size = 1048 // what the longest names leave
		}
		a.Publish(rowOfSize("row", size), true)
		c.within(5*time.Second, "the row is relayed", func() bool { return b.count("row", Relay) > 0 })

		var arrived atomic.Bool
		b.OnExpress(func(string, []byte) { arrived.Store(true) })
		c.within(5*time.Second, "the key packet is relayed", func() bool {
			a.SendExpress(b.cfg.Name, make([]byte, 1113))
			return arrived.Load()
		})
	})
}
