package scenarios

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/internal/model/epoch"
)

// client sends requests to one host until it is stopped.
type client struct {
	sent, served int
	stopped      bool
	onServed     func() // may be nil
}

// send starts a client. If r.Client is set, the client repeats the same request and ignores
// Retry-After. Otherwise every request counts as a new one.
func (h *host) send(perSecond float64, r enforce.Request) *client {
	c, w := &client{}, h.w
	r.Cost = 1
	gap := float64(time.Second) / perSecond
	var next func()
	next = func() {
		if c.stopped {
			return
		}
		c.sent++
		if h.Core.Budgets()[0].Limiter.DecideRequest(h.Reading(), &r, nil).OK {
			c.served++
			if c.onServed != nil {
				c.onServed()
			}
		}
		if w.poisson {
			w.after(time.Duration(gap*w.rng.ExpFloat64()), next)
		} else {
			w.after(time.Duration(gap), next)
		}
	}
	w.after(time.Duration(gap*w.rng.Float64()), next)
	return c
}

func (h *host) hammer(class int) *client {
	return h.send(5000, enforce.Request{Class: class, Client: 7})
}

// measure runs for the given seconds, and sets the clients' counters to their rates per second.
func (w *world) measure(seconds int, clients ...*client) {
	for _, c := range clients {
		c.sent, c.served = 0, 0
	}
	w.run(time.Duration(seconds) * time.Second)
	for _, c := range clients {
		c.sent, c.served = c.sent/seconds, c.served/seconds
		w.t.Logf("%d/s of %d/s served", c.served, c.sent)
	}
}

func oneClass(d *epoch.Document) *epoch.Document {
	s := &d.Budgets[0].Spec
	s.Classes = s.Classes[:1]
	s.Classes[0].Reservation = s.Budget
	return d
}

// eachClass runs a test on three nodes that share 500/s, for each kind of class.
func eachClass(t *testing.T, tenantPPM int64, test func(t *testing.T, w *world, class int)) {
	for _, c := range []struct {
		name           string
		class          int
		one, revocable bool
	}{{"the only class", 0, true, true}, {"high", 0, false, true}, {"low", 1, false, true}, {"not revocable", 1, false, false}} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 5, func() *epoch.Document {
				d := testDocument(500, 1, 1, 1)
				b := &d.Budgets[0]
				b.Revocable = c.revocable
				if tenantPPM > 0 {
					b.Tenants = []epoch.Tenants{{Class: b.Spec.Classes[c.class].Name, SharePPM: tenantPPM, Keys: 10}}
				}
				if c.one {
					return oneClass(d)
				}
				return d
			})
			w.poisson = true
			w.start()
			test(t, w, c.class)
		})
	}
}

func TestRepeatsAtOneNodeGetTheWholeLimitAndGiveItBack(t *testing.T) {
	t.Parallel()
	eachClass(t, 0, func(t *testing.T, w *world, class int) {
		c := w.hosts[0].hammer(class)
		w.run(time.Second)
		for range 4 {
			w.measure(1, c)
			if c.served < 480 {
				t.Errorf("%d/s served, want 480", c.served)
			}
		}
		if peer := w.hosts[1]; !peer.Core.Agrees(peer.Reading(), peer.Core.Epoch().Roster[0].ID) {
			t.Error("the nodes disagree")
		}
		if !w.hosts[1].Core.Budgets()[0].Limiter.Decide(w.hosts[1].Reading(), class, 1).OK {
			t.Error("the first request at an idle node is refused")
		}
		c.stopped = true
		w.run(time.Second)
		if h := w.hosts[1]; h.share() < h.base()*95/100 {
			t.Errorf("a second later an idle node has %d of its base of %d", h.share(), h.base())
		}
	})
}

func TestExplainAccountsForRepeats(t *testing.T) {
	t.Parallel()
	eachClass(t, 0, func(t *testing.T, w *world, class int) {
		w.hosts[0].hammer(class)
		w.run(2 * time.Second)
		for _, c := range []struct {
			asked, class, about int
			want                string
		}{
			{0, class, 0, "is not new requests"},
			{0, class, 0, "those retries count as demand"},
			{1, class, 0, "includes repeats"},
			{1, class, 0, "repeats get only what new requests leave"},
			{0, 0, 1, "of headroom to repeats"},
		} {
			h := w.hosts[c.asked]
			b := h.Core.Budgets()[0]
			want := b.Target[c.class*3+c.about]
			e, err := h.Core.Explain(h.Reading(), b, c.class, c.about)
			sum := e.Kept + e.InClass + e.Headroom + e.ForRepeats
			for _, f := range e.Borrowed {
				sum += f.Amount
			}
			words := strings.Join(e.Words(func(r allocator.Rate) string { return fmt.Sprint(r) }), "\n")
			if err != nil || sum != want || e.Target != want || !strings.Contains(words, c.want) {
				t.Errorf("parts add up to %d (%v), want %d and %q in:\n%s", sum, err, want, c.want, words)
			}
		}
	})
}

// The busy node spends its entire share on new requests, and its early retries get no capacity. A
// burst at another node, and the refusal that ends it, cost the busy node about what a central
// limiter would take from it: the tokens that the burst spent.
func TestABurstTakesOnlyItsTokensFromNewRequestsElsewhere(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 5, func() *epoch.Document { return oneClass(testDocument(900, 1, 1, 1)) })
	w.start()
	busy, quiet := w.hosts[0], w.hosts[1]
	fresh := busy.send(850, enforce.Request{})
	busy.send(200, enforce.Request{Client: 7})
	quiet.send(100, enforce.Request{})
	w.run(10 * time.Second)
	served := func() int {
		fresh.served = 0
		w.run(8 * time.Second)
		return fresh.served
	}
	drain := func() (burst int) {
		for l := quiet.Core.Budgets()[0].Limiter; l.Decide(quiet.Reading(), 0, 1).OK; {
			burst++
		}
		return burst
	}
	// The busy node has fetched from the quiet one. After a first burst, the quiet node's bucket is at the
	// level to which it returns, so that a fuller bucket does not count as a loss.
	drain()
	w.run(8 * time.Second)
	before := served()
	burst := drain()
	if lost := before - served(); burst < 100 || lost > burst*3/2 {
		t.Errorf("a burst of %d requests cost the busy node %d", burst, lost)
	}
}
