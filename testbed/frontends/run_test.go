//go:build linux && frontends

package frontends

import (
	"cmp"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// quiet is the time without traffic before each run, because buckets fill with time alone.
const quiet = 3 * time.Second

// tick is the resolution of steady traffic. It saves waking each process for every single request.
const tick = 25 * time.Millisecond

// run is a schedule of requests and faults. Requests start on time, whether or not earlier ones have ended.
type run struct {
	cluster  *cluster
	requests traffic
	faults   []fault // in order
}

// fault is something that happens to a machine. Its clients may then get errors.
type fault struct {
	due     time.Duration
	machine int
	apply   func(*machine, *testing.T)
}

// atOnce schedules n simultaneous requests.
func (r *run) atOnce(from caller, n int, due time.Duration) (added traffic) {
	for range n {
		req := r.cluster.origin.expect(from)
		req.due = due
		added = append(added, req)
	}
	r.requests = append(r.requests, added...)
	return added
}

// steady schedules evenly spaced requests, from the start of the run.
func (r *run) steady(from caller, perSecond int, length time.Duration) (added traffic) {
	for i := range perSecond * int(length.Seconds()) {
		due := time.Duration(i) * time.Second / time.Duration(perSecond)
		added = append(added, r.atOnce(from, 1, due.Truncate(tick))...)
	}
	return added
}

// play carries out the schedule, and checks what must hold in every run.
func (r *run) play(t *testing.T) {
	t.Helper()
	r.send(t)
	for _, req := range r.requests {
		req.arrivals = r.cluster.origin.arrivalsOf(req)
	}
	r.checkResponses(t)
	if !r.cluster.policy.shadow {
		r.checkBound(t)
	}
	for _, m := range r.cluster.machines {
		for _, p := range m.processes() {
			if ended, _ := p.Ended(); ended {
				t.Error(p.Failure())
			}
		}
	}
}

func (r *run) send(t *testing.T) {
	// The callers of one tick must not always arrive in the same order.
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(r.requests), reflect.Swapper(r.requests))
	slices.SortStableFunc(r.requests, func(a, b *request) int { return cmp.Compare(a.due, b.due) })
	rig.Sleep(t.Context(), quiet)
	length := r.requests[len(r.requests)-1].due + time.Second
	rate := int(float64(len(r.requests)) / length.Seconds())
	if r.cluster.policy.each > 0 { // a request also goes to the owner of its key
		rate *= 2
	}
	release := r.cluster.computer.reserve(rate * cmp.Or(r.cluster.frontend.cost, 1))
	defer release()

	start := time.Now()
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		for _, req := range r.requests {
			rig.Sleep(t.Context(), time.Until(start.Add(req.due)))
			sending.Go(func() { r.sendOne(req) })
		}
	})
	for _, f := range r.faults {
		rig.Sleep(t.Context(), time.Until(start.Add(f.due)))
		f.apply(r.cluster.machines[f.machine], t)
	}
}

func (r *run) sendOne(req *request) {
	c := r.cluster
	req.sent = time.Now()
	req.status = c.machines[req.machine].send(req)
	unavailable := req.status == noResponse || req.status == http.StatusServiceUnavailable
	if unavailable && r.disturbed(req) && c.frontend.withoutNode == failsOver {
		req.status = c.machines[(req.machine+1)%machines].send(req)
	}
	req.took = time.Since(req.sent)
}

func (r *run) disturbed(req *request) bool {
	return slices.ContainsFunc(r.faults, func(f fault) bool { return f.machine == req.machine })
}

// checkResponses checks that each client of a healthy machine got the origin's response or a refusal.
func (r *run) checkResponses(t *testing.T) {
	t.Helper()
	wrong := r.requests.where(func(req *request) bool {
		served := req.status == http.StatusOK && len(req.arrivals) == 1
		refused := req.status == http.StatusTooManyRequests && len(req.arrivals) == 0
		return !served && !refused && !r.disturbed(req)
	})
	if len(wrong) > 0 {
		t.Errorf("some requests got neither the origin's response nor 429: %s", wrong)
	}
}

func (r *run) checkBound(t *testing.T) {
	t.Helper()
	limit := r.cluster.policy.limit
	allowed := limit + len(r.cluster.machines)*r.cluster.frontend.quotaWorkers
	if most, window := excess(r.requests, limit); most > float64(allowed) {
		t.Errorf("the bound is broken: in %s the origin got %.0f requests beyond %d/s, and %d are allowed", window, most, limit, allowed)
	}
}
