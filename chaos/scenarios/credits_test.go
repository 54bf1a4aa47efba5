// These tests run on one goroutine, so the race detector would only slow them down.
//go:build slow && !race

package scenarios

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

func tenantCredits(span time.Duration) func(*epoch.Document) {
	return func(d *epoch.Document) { d.Budgets[0].Tenants[0].Fair.Credits = span }
}

// The tenant "lender" pauses for 10 s out of every 50 s, and resumes at a different node. Credits
// for its unused share must repay it there.
func TestATenantIsPaidBackAtAnyNode(t *testing.T) {
	for _, nodes := range []int{1, 4} {
		for _, span := range []time.Duration{0, 5 * time.Minute} {
			want := map[time.Duration]float64{0: 80, 5 * time.Minute: 100}[span]
			w := newTenantWorld(t, nodes, 200, tenantCredits(span))
			w.send("busy", 400, 0)
			w.sendTo("lender", 400, func() int {
				if s := int(w.Now / 1e9); s%50 < 40 {
					return (1 + s/50) % nodes
				}
				return -1
			})
			w.count(90)
			t.Log("nodes:", nodes, "credits:", span)
			w.expect(100, 0.04, map[string]float64{"lender": want, "busy": 200 - want})
			t.Attr("row", fmt.Sprintf("Tenants | %d | %.0f min | %.0f/s | %.0f/s", nodes, span.Minutes(), w.got["lender"]/100, w.got["busy"]/100))
		}
	}
}

func TestANewTenantHasNoCredits(t *testing.T) {
	w := newTenantWorld(t, 3, 200, tenantCredits(time.Hour))
	w.send("busy", 400, 0)
	w.count(30)
	w.send("new", 400, 1)
	w.expect(20, 0.03, map[string]float64{"new": 100, "busy": 100})
}

func TestNodesThatDisagreeAboutATenantsCreditsUseTheWholeClassSteadily(t *testing.T) {
	w := newTenantWorld(t, 3, 300, tenantCredits(time.Hour))
	w.send("busy", 300, 0, 1)
	w.send("lender", 1, 2)
	w.count(40)
	w.send("lender", 300, 1, 2)
	w.count(8)
	w.expect(10, 0.03, map[string]float64{"lender": 200, "busy": 100})
	w.Hosts[1].Kill()
	w.Hosts[1].Start(false)
	w.count(12)
	for range 6 {
		w.expect(4, 0.05, map[string]float64{"lender": 180, "busy": 120})
	}
}

// classWorld returns a cluster of four nodes whose limit of 600/s is reserved equally for the given
// number of classes.
func classWorld(t *testing.T, classes int, protect allocator.PPM, span time.Duration) *tenantWorld {
	return newTenantWorld(t, 4, 600, func(d *epoch.Document) {
		b := &d.Budgets[0]
		b.Tenants = nil
		b.Credits = span
		b.Spec.Classes = slices.Repeat(b.Spec.Classes, classes)
		for k := range b.Spec.Classes {
			c := &b.Spec.Classes[k]
			c.Name = fmt.Sprint("c", k)
			c.Reservation = b.Spec.Budget / allocator.Rate(classes)
			c.Protect = protect
		}
	})
}

// sendClass sends 800 requests/s of class k to the given nodes, during the seconds for which on
// returns true.
func (w *tenantWorld) sendClass(k int, on func(second int64) bool, nodes ...int) {
	name := fmt.Sprint("c", k)
	w.every(800, func() {
		h := w.Hosts[nodes[w.random.IntN(len(nodes))]]
		if on(w.Now/1e9) && h.Up && h.Budget("b0").Limiter.DecideRequest(h.Reading(), &enforce.Request{Class: k, Cost: 1}, nil).OK {
			w.got[name]++
		}
	})
}

func everySecond(int64) bool { return true }

// Class c1 pauses for 10 s out of every 40 s. With credits, it regains the unused capacity from the
// unprotected part of c0's reservation.
func TestAClassIsPaidBackFromWhatIsNotProtected(t *testing.T) {
	for _, span := range []time.Duration{0, 5 * time.Minute} {
		want := map[time.Duration]float64{0: 225, 5 * time.Minute: 300}[span]
		w := classWorld(t, 2, allocator.Whole/2, span)
		w.sendClass(0, everySecond, 0, 1, 2, 3)
		w.sendClass(1, func(s int64) bool { return s%40 >= 10 }, 0, 1, 2, 3)
		w.count(40)
		t.Log("credits:", span)
		w.expect(80, 0.03, map[string]float64{"c0": 600 - want, "c1": want})
		t.Attr("row", fmt.Sprintf("Half-protected classes | %d | %.0f min | %.0f/s | %.0f/s", len(w.Hosts), span.Minutes(), w.got["c1"]/80, w.got["c0"]/80))
	}
}

// Class c2 is idle, and c1 pauses for 10 s out of every 40 s. Without credits (compensation for
// capacity that a class left unused earlier), c0 gets all spare capacity because of its priority,
// and c1 gets its reservation of 200/s while it sends.
func TestSpareCapacityGoesToTheClassWithMoreCredits(t *testing.T) {
	for _, span := range []time.Duration{0, 5 * time.Minute} {
		want := map[time.Duration]float64{0: 150, 5 * time.Minute: 295}[span]
		w := classWorld(t, 3, allocator.Whole, span)
		w.sendClass(0, everySecond, 0, 1)
		w.sendClass(1, func(s int64) bool { return s%40 >= 10 }, 2, 3)
		w.count(40)
		t.Log("credits:", span)
		w.expect(80, 0.03, map[string]float64{"c0": 600 - want, "c1": want})
		t.Attr("row", fmt.Sprintf("Protected classes | %d | %.0f min | %.0f/s | %.0f/s", len(w.Hosts), span.Minutes(), w.got["c1"]/80, w.got["c0"]/80))
	}
}

func TestCreditsOfClassesOutliveRestartsAndPartitionsAndEndSmoothly(t *testing.T) {
	w := classWorld(t, 2, allocator.Whole/2, time.Hour)
	w.sendClass(0, everySecond, 0, 1)
	w.sendClass(1, func(s int64) bool { return s >= 60 }, 1, 2)
	w.count(60)
	repaying := func() {
		w.count(8)
		w.expect(4, 0.03, map[string]float64{"c0": 150, "c1": 450})
	}
	for _, h := range w.Hosts {
		h.Kill()
		h.Start(false)
		repaying()
	}
	w.Net.Cut = func(from, to int) bool { return from/2 != to/2 }
	w.count(10)
	w.Net.Cut = nil
	repaying()
	h := w.Hosts[2]
	e, err := h.Core.Explain(h.Reading(), h.Budget("b0"), 1, 2)
	if words := strings.Join(e.Words(func(allocator.Rate) string { return "X" }), " "); err != nil || e.Headroom != 0 || !strings.Contains(words, "Credits added X") {
		t.Errorf("%v: %s", err, words)
	}
	w.Net.Cut = func(int, int) bool { return w.random.IntN(10) == 0 }
	for before := 450.0; w.Now < 220e9; before = w.got["c1"] / 3 {
		if sum := w.count(3) / 3; sum < 0.95*600 || w.got["c1"]/3 > 1.05*before || w.got["c1"]/3 < 0.95*300 {
			t.Errorf("at %d s, %.0f/s are used, and the lender goes from %.0f/s to %.0f/s", w.Now/1e9, sum, before, w.got["c1"]/3)
		}
	}
	w.expect(10, 0.02, map[string]float64{"c0": 300, "c1": 300})
}

func TestRowsAndEpochsHaveCreditsOnlyIfTheyAreConfigured(t *testing.T) {
	for _, span := range []time.Duration{0, time.Minute} {
		w := classWorld(t, 2, 0, span)
		w.sendClass(0, everySecond, 0)
		w.count(6)
		c := w.Hosts[1].Core
		doc, _ := json.Marshal(w.Setup.Document())
		if row := c.Ledger().PeerRow(c.Epoch().Roster[0].ID); (row.Tagged.Part(ledger.TagCredits) != nil) != (span > 0) || strings.Contains(string(doc), "credits") != (span > 0) {
			t.Errorf("credits of %v: parts %x, document %s", span, row.Tagged, doc)
		}
	}
}

func TestCreditsAreNotEarnedAgainAtEachNode(t *testing.T) {
	w := newTenantWorld(t, 5, 300, tenantCredits(time.Hour))
	w.send("still", 300, 0)
	w.send("spread", 100, 0, 1, 2, 3, 4)
	w.sendTo("moving", 300, func() int { return int(w.Now / 10e9 % 5) })
	w.count(50)
	w.expect(50, 0.05, map[string]float64{"still": 100, "spread": 100, "moving": 100})
}
