package route

import (
	"net/http"
	"time"

	"github.com/subak-io/subak/enforce/orca"
)

// Sample holds the measurements for one backend since the last [Table.Collect].
type Sample struct {
	Health
	// Sent counts the requests, Answered the responses, and Failed the responses with a
	// status of 500 or above together with the requests that got none.
	Sent, Answered, Failed int
	// Timed counts the successful responses; Least, Last and Sum are their minimum, latest and
	// total latency. Failed responses are excluded, so that a backend that fails quickly does not
	// appear fast.
	Timed            int
	Least, Last, Sum time.Duration
	// Probe is the latency of the last successful probe, or 0.
	Probe time.Duration
	// Report is the last load report.
	Report orca.Report
	// Looped is set if a request was routed back to this listener.
	Looped bool
}

// Health is the part of a sample that Collect does not reset.
type Health struct {
	// Down is the reason why the backend cannot be reached. A successful probe clears it.
	Down string
	// Failing is set while the proxy avoids the backend because of its error responses.
	Failing bool
}

// Usable reports whether requests may go to the backend.
func (h Health) Usable() bool { return h.Down == "" && !h.Failing }

func (t *Table) update(j int, f func(*Sample)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f(&t.routes[j].Sample)
}

// Answered records the status of a response and the time until its headers arrived.
func (t *Table) Answered(j, status int, latency time.Duration) {
	t.update(j, func(s *Sample) {
		s.Answered++
		switch {
		case status >= http.StatusInternalServerError:
			s.Failed++
			s.Looped = s.Looped || status == http.StatusLoopDetected
		case status < http.StatusBadRequest:
			if s.Timed++; s.Timed == 1 || latency < s.Least {
				s.Least = latency
			}
			s.Last, s.Sum = latency, s.Sum+latency
		}
	})
}

// Failed records a request that reached the backend and got no response.
func (t *Table) Failed(j int) { t.update(j, func(s *Sample) { s.Failed++ }) }

// Reported records a load report, if there is one.
func (t *Table) Reported(j int, r orca.Report) {
	if r != (orca.Report{}) {
		t.update(j, func(s *Sample) { s.Report = r })
	}
}

// Eject stops all requests to a backend until a probe succeeds.
func (t *Table) Eject(j int, cause string) { t.update(j, func(s *Sample) { s.Down = cause }) }

// Probed records a successful probe.
func (t *Table) Probed(j int, latency time.Duration) {
	t.update(j, func(s *Sample) { s.Down, s.Probe = "", max(latency, 1) })
}

// Health returns a backend's current health.
func (t *Table) Health(j int) (h Health) {
	t.update(j, func(s *Sample) { h = s.Health })
	return h
}

// Collect moves the samples into dst, and returns how many requests found no backend.
func (t *Table) Collect(dst []Sample) (refused int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for j := range t.routes {
		r := &t.routes[j]
		dst[j] = r.Sample
		r.Sample = Sample{Health: r.Health}
	}
	refused = t.refused
	t.refused = 0
	return refused
}
