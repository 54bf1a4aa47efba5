//go:build slow

package keylimits

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// withWrongClock starts three nodes. The clock of the last one is wrong by the value of wrong.
func (w *world) withWrongClock(wrong *atomic.Int64, strict bool) []fullNode {
	w.limits[0].Strict, w.limits[0].Default.Amounts = strict, []policy.Amount{{Units: 100, Calendar: calendar.Month}}
	nodes := w.bootstrap("a", "b", "c")
	for i, n := range nodes {
		n.stop()
		deps := Deps{Name: n.deps.Name, DataDir: n.deps.DataDir, ClockSpread: func() time.Duration { return time.Duration(wrong.Load()).Abs() }}
		if i == 2 {
			deps.Wall = func() time.Time { return time.Now().Add(time.Duration(wrong.Load())) }
		}
		nodes[i] = w.startFull(deps)
		time.Sleep(3 * time.Second)
	}
	return nodes
}

func sendAtEveryNode(nodes []fullNode) {
	for range nodes {
		sendAsCustomers(nodes)
		nodes = append(nodes[1:len(nodes):len(nodes)], nodes[0])
	}
	time.Sleep(2 * time.Second)
}

const tripled = "0 3 6 9 12 15 18 21 24 27"

func TestUsageAtANodeWithAWrongClockIsBilledAfterTheClockIsSet(t *testing.T) {
	for i, by := range []time.Duration{-15 * time.Minute, 15 * time.Minute, -time.Hour, 9 * time.Hour, -72 * time.Hour, 72 * time.Hour} {
		t.Run(fmt.Sprint(by), func(t *testing.T) {
			inWorld(t, func(w *world) {
				sleepUntil(time.January, 14*24*time.Hour)
				var wrong atomic.Int64
				wrong.Store(int64(by))
				nodes := w.withWrongClock(&wrong, i%3 == 2)
				sendAtEveryNode(nodes)
				for _, n := range nodes {
					n.expectUsage("this", customers, tripled)
				}
				wrong.Store(0)
				time.Sleep(2 * time.Second)
				nodes[2].expectUsage("this", customers, tripled)
				closeAll(nodes)
				sleepUntil(time.February, 10*24*time.Hour) // no process that saw the wrong clock is left
				w.restartAt(time.February, nodes)
				nodes[0].expectUsage("last", customers, tripled)
				nodes[0].expectUsage("this", "9", "0")
			})
		})
	}
}

func TestAMonthIsFinalWhenItHasEndedByTheSlowestClock(t *testing.T) {
	inWorld(t, func(w *world) {
		sleepUntil(time.February, -20*time.Second)
		var wrong atomic.Int64
		wrong.Store(int64(-11 * time.Minute))
		nodes := w.withWrongClock(&wrong, false)
		sendAtEveryNode(nodes)
		sleepUntil(time.February, 61*time.Second)
		nodes[0].expectUsage("last", "9", "27?", "not final")
		closeAll(nodes)
		sleepUntil(time.February, 11*time.Minute-10*time.Second)
		for i, n := range nodes {
			nodes[i] = w.startFull(Deps{Name: n.deps.Name, DataDir: n.deps.DataDir})
		}
		time.Sleep(75 * time.Second) // the slow node's counts expire, and every slot is swept
		nodes[0].expectUsage("last", customers, tripled)
	})
}

func TestAClockThatIsWrongByWeeksMakesTheExportALowerBound(t *testing.T) {
	inWorld(t, func(w *world) {
		sleepUntil(time.January, 14*24*time.Hour)
		var wrong atomic.Int64
		wrong.Store(int64(14 * 24 * time.Hour))
		nodes := w.withWrongClock(&wrong, false)
		sendAtEveryNode(nodes)
		nodes[0].expectUsage("this", customers, strings.ReplaceAll(tripled, " ", "? ")+"?", "wrong by over a week")
	})
}
