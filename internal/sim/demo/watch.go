package demo

import (
	"context"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/rig"
)

// statusClient is the part of [api.Client] that a watcher needs.
type statusClient interface {
	Status(ctx context.Context) (api.Status, error)
}

// watcher polls the nodes and the origin, for the verdict and the live view.
type watcher struct {
	plan          *plan
	statusClients []statusClient
	origin        *origin.Client
	start         time.Time

	mu       sync.Mutex // guards all below
	phase    int        // -1 before the first
	nodes    []nodeWatch
	polls    []poll
	arrivals origin.Report // the origin's latest report
	half     FirstHalf     // the origin's counts for the first half of the phase in which it throttles
	backAt   time.Duration // when the restarted node was ready; 0 until then
	baseAt   time.Duration // when the restarted node regained its base share; 0 until then
}

// nodeWatch is the watcher's latest information about one node.
type nodeWatch struct {
	up       bool // responded to the last poll
	down     bool // was killed and has not responded since
	killed   bool
	starting bool // was restarted and has not responded since
	status   api.Status
	earlier  uint64 // admissions counted before the node's last restart
	admitted uint64 // admissions counted by the node's current process
	recent   []point
}

type point struct {
	at    time.Duration
	total uint64
}

// poll is one round of status requests. It is complete if every node responded or is known to be
// dead, so that the sums cover all enforcing nodes.
type poll struct {
	begin, end time.Duration // all status snapshots of the poll were taken between begin and end
	phase      int
	complete   bool
	shares     float64 // sum of enforced shares, requests/s
	admitted   uint64  // total admissions that the nodes have counted since they started
}

const (
	pollEvery   = 200 * time.Millisecond
	pollTimeout = time.Second
	pollsMax    = 36_000 // two hours
	// snapshotAge is the maximum age of the cached status snapshot that a node returns.
	snapshotAge = 1200 * time.Millisecond
)

func newWatcher(p *plan, statusClients []statusClient, o *origin.Client, start time.Time) *watcher {
	return &watcher{plan: p, statusClients: statusClients, origin: o, start: start, phase: -1, nodes: make([]nodeWatch, len(statusClients))}
}

// pollOnce polls the nodes and the origin concurrently and records the responses.
func (w *watcher) pollOnce(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	begin := time.Since(w.start)
	responses := make([]*api.Status, len(w.statusClients))
	var wg sync.WaitGroup
	for i, a := range w.statusClients {
		wg.Go(func() {
			if s, err := a.Status(ctx); err == nil {
				responses[i] = &s
			}
		})
	}
	if w.origin != nil {
		wg.Go(func() {
			if r, err := w.origin.Report(ctx); err == nil {
				w.mu.Lock()
				w.arrivals = r
				w.recordFirstHalfLocked(r, time.Since(w.start))
				w.mu.Unlock()
			}
		})
	}
	wg.Wait()
	w.recordPoll(begin, time.Since(w.start), responses)
}

// recordPoll records one round of responses. A nil entry means that the node did not respond.
func (w *watcher) recordPoll(begin, end time.Duration, responses []*api.Status) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := poll{begin: begin, end: end, phase: w.phase, complete: true}
	var total api.ShareTotal
	for i, s := range responses {
		n := &w.nodes[i]
		if n.down && !n.starting {
			s = nil // ignore a response that was sent just before the kill
		}
		n.up = s != nil
		if s != nil {
			taken := w.snapshotTime(s, begin, end)
			w.recordStatusLocked(n, s, taken, end)
			p.begin = min(p.begin, taken)
			total.Add(rig.Budget(s))
		} else if !n.down {
			p.complete = false
		}
		p.admitted += n.earlier + n.admitted
	}
	p.shares = total.Sum()
	if len(w.polls) < pollsMax {
		w.polls = append(w.polls, p)
	}
}

// snapshotTime returns when a status snapshot was taken, by the wall clock that all processes
// share. If the snapshot's timestamp is implausible, it returns the earliest possible time.
func (w *watcher) snapshotTime(s *api.Status, begin, end time.Duration) time.Duration {
	at := s.Time.Sub(w.start)
	if at < begin-snapshotAge || at > end {
		return begin - snapshotAge
	}
	return at
}

// recordStatusLocked records a status snapshot, given when it was taken and when it was received.
func (w *watcher) recordStatusLocked(n *nodeWatch, s *api.Status, taken, at time.Duration) {
	b := rig.Budget(s)
	var admitted uint64
	for _, c := range b.Classes {
		admitted += c.Admitted
	}
	if s.Uptime < n.status.Uptime || admitted < n.admitted { // the node has restarted
		n.earlier += n.admitted
	}
	n.admitted = admitted
	n.status = *s
	n.down = false
	n.starting = false
	if k := len(n.recent); k == 0 || n.recent[k-1].at < taken { // a new snapshot
		n.recent = append(n.recent, point{taken, n.earlier + n.admitted})
		n.recent = n.recent[max(0, len(n.recent)-5):]
	}
	if n.killed && s.Ready && w.backAt == 0 {
		w.backAt = at
	}
	if n.killed && w.baseAt == 0 && b.Base > 0 && b.Ceiling >= 0.99*b.Base {
		w.baseAt = at
	}
}

func (w *watcher) enter(phase int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.phase = phase
}

// killedNode records that node i was killed on purpose.
func (w *watcher) killedNode(i int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[i].down = true
	w.nodes[i].killed = true
	w.nodes[i].up = false
}

// startedNode records that node i was restarted.
func (w *watcher) startedNode(i int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[i].starting = true
}

// rate is what the node admitted over the last second or so, in requests/s.
func (n *nodeWatch) rate() float64 {
	if len(n.recent) < 2 {
		return 0
	}
	a, b := n.recent[0], n.recent[len(n.recent)-1]
	return float64(b.total-a.total) / (b.at - a.at).Seconds()
}

// steadyPolls is the number of consecutive polls over which a sum of the nodes' shares must persist
// to be reported as steady. The nodes' snapshots are up to 250 ms apart, so a single poll may
// miscount capacity that is moving between nodes.
const steadyPolls = 3

// summary aggregates the status polls by phase.
//
// A node's snapshot is taken between the begin and the end of a poll. The requests counted between
// two polls were therefore admitted between the first poll's begin and the second poll's end, and
// are checked against the bound of exactly that window. A killed node's last admissions are not
// counted.
func (w *watcher) summary() (phases []Polled, backAt, baseAt time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	phases = make([]Polled, len(w.plan.phases))
	for i, ph := range w.plan.phases {
		if ph.throttleAbove > 0 {
			phases[i].FirstHalf = w.half
		}
	}
	var complete []poll
	for _, p := range w.polls {
		if p.phase < 0 {
			continue
		}
		ph := &phases[p.phase]
		ph.Polls++
		if !p.complete {
			continue
		}
		complete = append(complete, p)
		ph.PollsFull++
		ph.SharesPeak, ph.SharesLast = max(ph.SharesPeak, p.shares), p.shares
		if n := len(complete); n >= steadyPolls {
			least := p.shares
			for _, q := range complete[n-steadyPolls:] {
				least = min(least, q.shares)
			}
			ph.SharesSteady = max(ph.SharesSteady, least)
		}
	}
	for j, b := range complete {
		ph := &phases[b.phase]
		for _, a := range complete[:j] {
			length, n := b.end-a.begin, int(b.admitted-a.admitted)
			if between := (WindowResult{length, n, n, w.plan.bound(length, 0)}); between.used() > ph.Counters.used() {
				ph.Counters = between
			}
		}
	}
	return phases, w.backAt, w.baseAt
}
