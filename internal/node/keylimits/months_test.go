package keylimits

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

// Virtual time starts on 1 January 2000.
func sleepUntil(month time.Month, offset time.Duration) {
	time.Sleep(time.Until(time.Date(2000, month, 1, 0, 0, 0, 0, time.UTC).Add(offset)))
}

// lateInJanuary starts three nodes with a monthly limit, half a minute before the month ends.
func (w *world) lateInJanuary(units int64, strict bool) []fullNode {
	sleepUntil(time.February, -35*time.Second)
	w.limits[0].Strict, w.limits[0].Default.Amounts = strict, []policy.Amount{{Units: units, Calendar: calendar.Month}}
	return w.bootstrap("a", "b", "c")
}

// customers are enough keys for every node to own some. Each sends as many requests as its name says.
const customers = "0 1 2 3 4 5 6 7 8 9"

func sendAsCustomers(nodes []fullNode) {
	for i, key := range strings.Fields(customers) {
		nodes[i%len(nodes)].send(key, i)
	}
}

// expectUsage compares the usage of the keys, and then the reasons why it may be incomplete.
func (n fullNode) expectUsage(month, keys, want string, gaps ...string) {
	n.w.t.Helper()
	usage, err := n.manager.Usage(n.w.t.Context(), api.KeyUsageRequest{Name: "api", Month: month, Keys: strings.Fields(keys)})
	var got []string
	for _, k := range usage.Keys {
		if k.Used != nil {
			got = append(got, fmt.Sprint(*k.Used))
		} else {
			got = append(got, fmt.Sprint(k.AtLeast, "?"))
		}
	}
	if err != nil || strings.Join(got, " ") != want || !strings.Contains(strings.Join(usage.Gaps, " "), strings.Join(gaps, " ")) {
		n.w.t.Errorf("%s month: got %s %q, %v; want %s %q", month, got, usage.Gaps, err, want, gaps)
	}
}

func closeAll(nodes []fullNode) {
	for _, n := range nodes {
		n.Close()
	}
}

// restartAt stops all nodes, and starts them from their disks on the second day of a month.
func (w *world) restartAt(month time.Month, nodes []fullNode) {
	closeAll(nodes)
	sleepUntil(month, 24*time.Hour)
	for i, n := range nodes {
		nodes[i] = w.startFull(Deps{Name: n.deps.Name, DataDir: n.deps.DataDir})
	}
	time.Sleep(5 * time.Second)
}

func TestLastMonthIsRestoredFromASnapshotUnderAnotherSecret(t *testing.T) {
	for _, takenAt := range []time.Duration{-time.Second, time.Second} {
		inWorld(t, func(w *world) {
			kinds := func(n fullNode) []durable.Kind { return []durable.Kind{n.SecretsKind(), n.CountsKind()} }
			nodes := w.lateInJanuary(10, false)
			sendAsCustomers(nodes)
			sleepUntil(time.February, takenAt)
			var chunks [2][][]byte
			for _, n := range nodes {
				for i, kind := range kinds(n) {
					for chunk := range kind.Export(w.t.Context(), durable.Scope{Owned: true}) {
						chunks[i] = append(chunks[i], chunk)
					}
				}
			}
			closeAll(nodes)
			sleepUntil(time.February, 20*24*time.Hour)
			n := w.bootstrap("new")[0]
			n.send("9", 2)
			for range 2 {
				for i, kind := range kinds(n) {
					for _, chunk := range chunks[i] {
						if err := kind.Merge(w.t.Context(), chunk); err != nil {
							t.Fatal(err)
						}
					}
				}
			}
			time.Sleep(time.Second)
			n.Close() // a restart ends the grace period in which a restored secret is kept without counts
			n = w.startFull(Deps{Name: "new", DataDir: n.deps.DataDir})
			time.Sleep(2 * time.Minute)
			n.expectUsage("last", customers, customers)
			n.expectUsage("this", "9", "2")
		})
	}
}

func TestLeasedTokensAreNotBilled(t *testing.T) {
	inWorld(t, func(w *world) {
		nodes := w.lateInJanuary(1_000_000, false)
		sleepUntil(time.February, -500*time.Millisecond)
		var clients sync.WaitGroup
		for i := range 12 {
			clients.Go(func() { nodes[i%3].send("k", 50) })
		}
		clients.Wait()
		sleepUntil(time.February, -100*time.Millisecond)
		nodes[0].expectUsage("this", "k", "600")
		k, err := nodes[0].manager.Show(w.t.Context(), api.KeyRequest{Name: "api", Key: "k"})
		if a := k.Amounts[0]; err != nil || *a.Used != 600 || a.Most-a.Left <= 600 {
			t.Errorf("want 600 used, and more leased: %d, %+v, %v", *a.Used, a, err)
		}
		sleepUntil(time.February, time.Minute)
		nodes[0].expectUsage("last", "k", "600")
		nodes[0].expectUsage("this", "k", "0")
	})
}

func TestUsageAfterAResetThatLosesAMergeIsBilled(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits[0].Default.Amounts = []policy.Amount{{Units: 10, Calendar: calendar.Month}}
		nodes := w.bootstrap("a", "b", "c")
		nodes[0].send("k", 2)
		time.Sleep(time.Second)
		nodes[2].cut.Store(true)
		time.Sleep(5 * time.Second)
		nodes[0].change(api.KeyReset, api.KeyRequest{Key: "k"})
		nodes[0].send("k", 3)
		time.Sleep(time.Second)
		nodes[2].change(api.KeyReset, api.KeyRequest{Key: "k"})
		nodes[2].cut.Store(false)
		time.Sleep(time.Minute)
		nodes[1].expectUsage("this", "k", "5")
	})
}

func countsDropped(nodes []fullNode) (dropped int64) {
	for _, n := range nodes {
		s, _ := n.Status()
		dropped += s.Evicted + s.Uncounted
	}
	return dropped
}
