//go:build slow

package core

import (
	"fmt"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/model/epoch"
)

func TestTwoHundredNodesWithFiftyClassesSeeAllDemandWithoutADrop(t *testing.T) {
	t.Parallel()
	nodes, classes := 200, 50
	if !tier.Full() {
		nodes = 80
	}
	var sent [][2]any
	cores := make([]*Core, nodes)
	boxes := make([]mailbox, nodes)
	for i := range cores {
		dir := ledger.NewDirectory()
		doc := largeCluster(nodes, classes)
		e, err := epoch.Root(doc, dir)
		if err != nil {
			t.Fatal(err)
		}
		boxes[i] = mailbox{fmt.Sprintf("n%03d", i), &sent, map[string]int{}}
		cores[i], err = New(Config{
			Self: boxes[i].name, Inc: uint64(i) + 1, Tick: testTick, GapMin: 40 * time.Millisecond, Term: 3 * time.Second, Live: 3 * time.Second,
			EpsPPM: 10_000, Guard: 25 * time.Millisecond, Bootstrap: true,
			CountDrop: func(reason string) { boxes[i].drops[reason]++ },
		}, boxes[i], dir, e, doc, 0)
		if err != nil {
			t.Fatal(err)
		}
	}
	largest := 0
	for tick := range int64(4) {
		now := tick * testTick.Nanoseconds()
		for i, c := range cores {
			// Each class at each node has a different demand.
			for k := range classes {
				c.Budgets()[0].Limiter.Decide(now, k, int64(1+(i+k)%7))
			}
			c.timing.sample(now, false)
			c.pass(now, uint64(tick)+1, true)
		}
		for _, m := range sent {
			largest = max(largest, len(m[1].([]byte)))
			for i, c := range cores {
				if boxes[i].name != m[0] {
					c.Receive(now+1, m[0].(string), m[1].([]byte))
				}
			}
		}
		sent = sent[:0]
	}
	if largest > wire.MaxPacket {
		t.Errorf("the largest packet has %d bytes, want at most %d", largest, wire.MaxPacket)
	}
	if cores[7].Budgets()[0].Demand[3] == 0 {
		t.Fatal("nobody demands anything: the test setup is ineffective")
	}
	for i, c := range cores {
		if len(boxes[i].drops) > 0 {
			t.Fatalf("%s dropped %v", boxes[i].name, boxes[i].drops)
		}
		v := &ledger.View{}
		c.Ledger().View(4*testTick.Nanoseconds()-1, 0, v)
		for j := range cores {
			for k := range classes {
				if got, want := v.Demand[k*nodes+j], cores[j].Budgets()[0].Demand[k]; got != want {
					t.Fatalf("%s sees demand %d of class %d at n%03d, which published %d", boxes[i].name, got, k, j, want)
				}
			}
		}
	}
}
