package keylimits

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

func (n fullNode) expectUnclaimed(month, keys, want string) {
	n.w.t.Helper()
	usage, err := n.manager.Usage(n.w.t.Context(), api.KeyUsageRequest{Name: "api", Month: month, Keys: strings.Fields(keys)})
	if got := usage.FormatUnclaimed(); err != nil || got != want {
		n.w.t.Errorf("%s month, without %s: %s unclaimed, %v; want %s", month, keys, got, err, want)
	}
}

func TestTheUsageOfUnlistedKeysSurvivesADeployAndTheEndOfTheMonth(t *testing.T) {
	for _, strict := range []bool{false, true} {
		inWorld(t, func(w *world) {
			nodes := w.lateInJanuary(8, strict)
			sendAsCustomers(nodes) // the last customer's ninth request is refused
			nodes[0].expectUnclaimed("this", customers, "0")
			nodes[1].expectUnclaimed("this", "1 2 2", "41")
			for i, n := range nodes { // each node gets an empty disk
				n.send("late", 1)
				n.stop()
				nodes[i] = w.startFull(Deps{Name: n.deps.Name, DataDir: w.t.TempDir()})
				time.Sleep(3 * time.Second)
			}
			sleepUntil(time.February, -10*time.Millisecond)
			nodes[0].send("late", 1)
			sleepUntil(time.February, time.Millisecond)
			nodes[0].send("early", 2)
			time.Sleep(2 * time.Second)
			w.restartAt(time.February, nodes)
			nodes[2].expectUnclaimed("last", customers, "4")
			nodes[2].expectUnclaimed("this", customers, "2")
		})
	}
}

func TestRefundsAndSettlementsAtAnyNodeChangeTheTotal(t *testing.T) {
	for _, strict := range []bool{false, true} {
		inWorld(t, func(w *world) {
			nodes, ctx := w.lateInJanuary(1000, strict), w.t.Context()
			pay := func(cost int64, hold bool) []keylimit.Charge {
				l := nodes[0].Service().Limits()
				charges, _ := l.Entries[0].AppendCharges(nil, l.Entries[0].Hash([]byte("k")), "", cost)
				if hold {
					charges[0].HoldFor(time.Minute)
				}
				if !l.Decide(ctx, charges) {
					w.t.Fatal("a request is refused")
				}
				return charges
			}
			first, second := nodes[0].Service().Limits(), nodes[1].Service().Limits()
			first.Refund(pay(100, false))
			first.Refund(pay(100, true))
			first.Correct(&pay(100, false)[0], 7)
			hold, _ := second.DecodeHold(first.EncodeHold(keylimit.HoldOf(pay(100, true))))
			for range 2 {
				second.Settle(ctx, hold, 30)
			}
			time.Sleep(2 * time.Second)
			nodes[2].expectUsage("this", "k", "37")
			nodes[2].expectUnclaimed("this", "other", "37")
		})
	}
}

func TestTheTotalOfAMonthThatBeganUnderAnEarlierReleaseIsUnknown(t *testing.T) {
	inWorld(t, func(w *world) {
		nodes := w.lateInJanuary(10, false)
		sendAsCustomers(nodes)
		closeAll(nodes)
		for _, n := range nodes { // an earlier release ends the file with the time
			file, _ := os.ReadFile(n.disk.path(countsFile))
			os.WriteFile(n.disk.path(countsFile), appendBlock(file[:len(file)-blockHead-clockBytes], time.Now(), nil), 0o600)
		}
		w.restartAt(time.January, nodes)
		nodes[0].expectUsage("this", customers, customers)
		nodes[0].expectUnclaimed("this", "1", "unknown")
		w.restartAt(time.February, nodes)
		nodes[0].send("k", 2)
		nodes[1].expectUnclaimed("last", "1", "unknown")
		nodes[1].expectUnclaimed("this", "1", "2")
	})
}

func TestAMisspelledKeyIsNotBilledZero(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits[0].Per, w.limits[0].Default.Amounts = nil, []policy.Amount{{Units: 10, Calendar: calendar.Month}}
		n := w.bootstrap("a", "b", "c")[0]
		n.send("acme", 3)
		n.expectUsage("this", `"acme" “Acme” ACME ac`+"\u200b"+`me idle`, "0? 0? 0? 0? 0")
		n.expectUnclaimed("this", "ACME", "3")
		n.expectUsage("this", "ACME acme", "0 3")
	})
}
