package core

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/core/rows"
	"github.com/subak-io/subak/internal/model/epoch"
)

// benchCluster is a set of cores that exchange their rows at the end of each tick.
type benchCluster struct {
	now   int64
	cores []*Core
	sent  [][2]any
	sizes []int // packet sizes in the last ticks
}

func newBenchCluster(b *testing.B, nodes, budgets int) *benchCluster {
	doc := func() *epoch.Document {
		weights := make([]int64, nodes)
		for i := range weights {
			weights[i] = int64(20 + i*37%75)
		}
		d := testDocument(200_000, weights...)
		one := d.Budgets[0]
		d.Budgets = nil
		for i := range budgets {
			one.Name = fmt.Sprintf("budget-%04d", i)
			d.Budgets = append(d.Budgets, one)
		}
		return d
	}
	c := &benchCluster{}
	for i := range nodes {
		dir, d := ledger.NewDirectory(), doc()
		e, err := epoch.Root(d, dir)
		if err != nil {
			b.Fatal(err)
		}
		d.Canonical()
		box := mailbox{fmt.Sprintf("n%d", i), &c.sent, map[string]int{}}
		one, err := New(Config{
			Self: box.name, Inc: uint64(i) + 1, Tick: testTick, GapMin: 40 * time.Millisecond, Term: 3 * time.Second, Live: 3 * time.Second,
			EpsPPM: 10_000, Guard: 25 * time.Millisecond, Bootstrap: true, CountDrop: func(string) {},
		}, box, dir, e, d, 0)
		if err != nil {
			b.Fatal(err)
		}
		c.cores = append(c.cores, one)
	}
	c.now = (3200 * time.Millisecond).Nanoseconds() // after the bootstrap's wait of one loan term
	for range 6 {
		c.tick(func(i, k int) int64 { return int64(1000 + (i*7+k*13)%9000) })
	}
	return c
}

// tick sets the demand of each node and budget from rate, and lets all nodes publish.
func (c *benchCluster) tick(rate func(node, budget int) int64) {
	c.now += testTick.Nanoseconds()
	for i, one := range c.cores {
		for k := range one.Budgets() {
			c.demand(i, k, rate(i, k))
		}
		one.pass(c.now, uint64(c.now/1e6), true)
	}
	for _, m := range c.sent {
		c.sizes = append(c.sizes, len(m[1].([]byte)))
		for i, one := range c.cores {
			if m[0] != fmt.Sprintf("n%d", i) {
				one.Receive(c.now+1, m[0].(string), m[1].([]byte))
			}
		}
	}
	c.sent = c.sent[:0]
}

func (c *benchCluster) demand(node, budget int, rate int64) {
	r := allocator.Rate(rate) * allocator.Unit
	c.cores[node].Ledger().SetDemand(budget, []allocator.Rate{r, r})
}

// BenchmarkManyBudgets measures the cost of one peer's row: decoding it, merging it, and the
// following control pass. It varies the fraction of the 1,000 budgets that the row changes.
func BenchmarkManyBudgets(b *testing.B) {
	c := newBenchCluster(b, 22, 1000)
	for _, changed := range []int{0, 10, 50} {
		b.Run(fmt.Sprintf("changed=%d", changed), func(b *testing.B) {
			peer, self := c.cores[1], c.cores[0]
			turn := 0
			b.ReportAllocs()
			for b.Loop() {
				b.StopTimer()
				turn++
				for k := range changed {
					c.demand(1, (turn*changed+k*19)%1000, int64(1000+turn%2*500))
				}
				c.now += int64(time.Millisecond)
				c.sent = c.sent[:0]
				peer.publish(c.now, uint64(c.now/1e6), false)
				packet := bytes.Clone(c.sent[len(c.sent)-1][1].([]byte))
				b.StartTimer()
				self.Receive(c.now, "n1", packet)
				self.pass(c.now, uint64(c.now/1e6), false)
			}
		})
	}
	b.Run("tick", func(b *testing.B) {
		self := c.cores[0]
		b.ReportAllocs()
		for b.Loop() {
			c.now += int64(time.Millisecond)
			self.pass(c.now, uint64(c.now/1e6), true)
		}
	})
}

// BenchmarkScaleBytes measures the size of a row with 22 nodes and 1,000 budgets of two classes.
// The size includes 60 bytes of framing, encryption and label. At every tick, some of the budgets
// each get a new demand at one node, which causes loans and releases at all nodes. ns/op is
// meaningless here.
func BenchmarkScaleBytes(b *testing.B) {
	for _, share := range []int{1, 5} {
		b.Run(fmt.Sprintf("changing=%d%%", share), func(b *testing.B) {
			c := newBenchCluster(b, 22, 1000)
			rates := make([][]int64, 22)
			for i := range rates {
				rates[i] = make([]int64, 1000)
				for k := range rates[i] {
					rates[i][k] = int64(1000 + (i*7+k*13)%9000)
				}
			}
			step := 0
			tick := func() {
				for k := range share * 10 {
					step++
					rates[step%22][(step*389+k)%1000] = int64(1000 + step*7919%9000)
				}
				c.tick(func(i, k int) int64 { return rates[i][k] })
			}
			for range 6 {
				tick()
			}
			c.sizes = c.sizes[:0]
			for b.Loop() {
				tick()
			}
			sum, maxRate, streams := 0, 0, 0
			for _, n := range c.sizes {
				sum += n + rows.Overhead
				maxRate = max(maxRate, n+rows.Overhead)
				if n > wire.MaxPacket {
					streams++
				}
			}
			mean := float64(sum) / float64(len(c.sizes))
			if mean > 1000 {
				b.Errorf("%.0f bytes per row and tick, claimed at most 1000", mean)
			}
			b.ReportMetric(mean, "B/row-and-tick")
			b.ReportMetric(float64(maxRate), "B-largest")
			b.ReportMetric(float64(streams)/float64(len(c.sizes)), "by-stream")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// testDocument is one budget of limit units/s over nodes of the given weights,
// with the two usual classes.
func testDocument(limit int64, weights ...int64) *epoch.Document {
	d := &epoch.Document{Cluster: "test"}
	for i, w := range weights {
		d.Nodes = append(d.Nodes, epoch.Node{Name: fmt.Sprintf("n%d", i), Weight: w})
	}
	b := allocator.Rate(limit) * allocator.Unit
	d.Budgets = []epoch.Budget{{
		Name: "origin", Unit: "/s", Burst: time.Second, Revocable: true,
		Spec: allocator.Spec{
			Budget: b, Weights: weights,
			Classes: []allocator.ClassSpec{
				{Name: "confirmed", Reservation: b * 6 / 10, Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole},
				{Name: "uncleared", Reservation: b - b*6/10, Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole, Rule: allocator.MaxMin},
			},
		},
	}}
	return d
}
