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
	arrivals origin.Report // newest
	half     FirstHalf     // of the phase in which the origin throttles
	backAt   time.Duration // when the restarted node was ready; 0 not yet
	baseAt   time.Duration // when it had its own base again; 0 not yet
}

// nodeWatch is what is known of one node.
type nodeWatch struct {
	up       bool // answered the last poll
	down     bool // was killed and has not answered since
	killed   bool
	starting bool // was started again and has not answered since
	status   api.Status
	earlier  uint64 // admissions seen in previous lives
	admitted uint64 // in this life
	recent   []point
}

type point struct {
	at    time.Duration
	total uint64
}

// poll is one round of status requests. It is complete if every node answered or is known to be
// dead, so that the sums cover all enforcing nodes.
type poll struct {
	begin, end time.Duration // all snapshots were taken in this period
	phase      int
	complete   bool
	shares     float64 // sum of enforced shares, requests/s
	admitted   uint64  // by the nodes' counters, since they started
}

const (
	pollEvery   = 200 * time.Millisecond
	pollTimeout = time.Second
	pollsMax    = 36_000 // two hours
	// A node answers with a snapshot that is at most this old.
	snapshotAge = 1200 * time.Millisecond
)

func newWatcher(p *plan, statusClients []statusClient, o *origin.Client, start time.Time) *watcher {
	return &watcher{plan: p, statusClients: statusClients, origin: o, start: start, phase: -1, nodes: make([]nodeWatch, len(statusClients))}
}

// pollOnce polls the nodes and the origin concurrently and records the answers.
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

// recordPoll records one round of answers. A nil entry means that the node did not answer.
func (w *watcher) recordPoll(begin, end time.Duration, responses []*api.Status) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := poll{begin: begin, end: end, phase: w.phase, complete: true}
	var total api.ShareTotal
	for i, s := range responses {
		n := &w.nodes[i]
		if n.down && !n.starting {
			s = nil // it answered just before it was killed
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

// snapshotTime returns when a snapshot was taken, by the shared wall clock. If that time is
// implausible, it returns the earliest possible one.
func (w *watcher) snapshotTime(s *api.Status, begin, end time.Duration) time.Duration {
	at := s.Time.Sub(w.start)
	if at < begin-snapshotAge || at > end {
		return begin - snapshotAge
	}
	return at
}

// recordStatusLocked records a snapshot, given when it was taken and when it was received.
func (w *watcher) recordStatusLocked(n *nodeWatch, s *api.Status, taken, at time.Duration) {
	b := rig.Budget(s)
	var admitted uint64
	for _, c := range b.Classes {
		admitted += c.Admitted
	}
	if s.Uptime < n.status.Uptime || admitted < n.admitted { // a new life
		n.earlier += n.admitted
	}
	n.admitted, n.status, n.down, n.starting = admitted, *s, false, false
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
	w.nodes[i].down, w.nodes[i].killed, w.nodes[i].up = true, true, false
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

// steadyPolls is how many polls in a row must reach a sum of shares. Snapshots are up to 250
// ms apart, so one poll may miscount capacity that moves.
const steadyPolls = 3

// summary evaluates the polls, by phase.
//
// Snapshots are taken between a poll's begin and end. Requests counted between two polls were
// therefore admitted between the first one's begin and the second one's end, and that window's
// bound applies exactly. A killed node's last admissions are not counted.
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
