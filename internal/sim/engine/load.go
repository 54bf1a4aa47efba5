package engine

import (
	"time"

	"github.com/subak-io/subak/internal/sim/bound"
)

// chunks is the number of requests into which Offer splits the units offered at one time. It makes
// more if a request would otherwise cost more than MaxCost.
const chunks = 8

// backlogMax caps the load that queues up while a process is paused: at most the requests that
// arrive in this time.
const backlogMax = time.Second

// Offer decides requests for n units of one class of budget b.
func (h *Host) Offer(b, class int, n int64) {
	w := h.w
	if !h.Up || n == 0 {
		return
	}
	if w.Setup.SingleRequest {
		h.Decide(h.Reading(), b, class, n)
		return
	}
	now := h.Reading()
	for cost := min(max(1, n/chunks), w.Setup.MaxCost); n > 0; n -= cost {
		h.Decide(now, b, class, min(cost, n))
	}
}

// Decide submits one request to the limiter of budget b at the given clock reading, and reports
// whether it was admitted.
func (h *Host) Decide(reading int64, b, class int, cost int64) bool {
	if h.admitAtProxy(b, class, cost) {
		return true
	}
	w := h.w
	s := w.Budgets[b]
	x := h.Budget(s.Name)
	if x == nil || class >= x.Classes() {
		return false
	}
	s.Offered[class] += cost
	if !x.Limiter.Decide(reading, class, cost).OK {
		return false
	}
	w.admitted(b, class, cost)
	return true
}

// admitted records an admission for the statistics and for the check of the window bound.
func (w *World) admitted(b, class int, cost int64) {
	s := w.Budgets[b]
	s.Admitted[class] += cost
	if w.Setup.CountTokens {
		w.chargeCentral(s, cost)
	}
	if s.bound != nil {
		if err := s.bound.Add(bound.Admission{At: w.Now, Cost: cost}); err != nil {
			panic(err)
		}
	}
}

// Feed offers the requests that h.Load has generated since the previous call.
func (h *Host) Feed() {
	w := h.w
	span := w.Now - h.fedAt
	h.fedAt = w.Now
	for b := range h.Load {
		for k, load := range h.Load[b] {
			if load == 0 && h.pendingLoad[b][k] == 0 {
				continue
			}
			// milli-units/s x ns gives 10^-12 units, and pendingLoad is in 10^-9 units.
			h.pendingLoad[b][k] = min(h.pendingLoad[b][k]+load*(span/1000), load*int64(backlogMax/1000))
			if !h.Up {
				h.pendingLoad[b][k] = 0
			}
			if h.Paused > 0 {
				continue
			}
			n := h.pendingLoad[b][k] / nano
			h.pendingLoad[b][k] -= n * nano
			h.Offer(b, k, n)
		}
	}
}

// nano is one unit in nano-units, the scale of Host.pendingLoad.
const nano = int64(1_000_000_000)
