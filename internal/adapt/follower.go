package adapt

import (
	"math"
	"time"
)

const (
	// A peer that stops reporting is assumed to continue at its last rates until lateAfter, and is
	// evicted after evictAfter.
	lateAfter, evictAfter = 3 * time.Second, time.Minute
	// A node waits authorGrace before it computes the estimator's next step, unless it computed the
	// last step itself. So two nodes rarely compute the same step.
	authorGrace = 700 * time.Millisecond
	// minLatencyWindow is the minimum time for which a node's lowest latency stays in its report.
	minLatencyWindow = 400 * time.Millisecond
	// stepMask makes step numbers wrap around, so that every number has a successor.
	stepMask = 1<<28 - 1
)

// Follower runs the shared estimation of an origin's rate at one node.
//
// Every node adds up all reports since the last step. The first node at which the next step is due
// computes it, and the others adopt the result from its report, or from any node that has adopted
// it. There is no election: if that node stops, another computes the step a moment later. The sides
// of a partition continue independently, and when they reconnect, the side with more steps wins.
type Follower struct {
	observer *Observer
	started  int64
	self     source
	peers    map[uint64]*source

	decision     decision
	decided      int64 // when the decision was made
	opened       int64 // when this node began counting for the next step
	minLatencies [2]time.Duration
	turned       int64 // when the window of minLatencies[0] began

	closure closure
	closed  bool // the origin was closed at some tick of this step
}

// source holds two reports of one node: the newest (to), and the one at the start of the current
// step (from).
type source struct {
	from, to Report
	// before is the report at which the previous step began (the previous value of from). It stands
	// in for from until a newer report arrives.
	before     Report
	receivedAt int64
	// tracked holds the counts at the last tick, and refused whether the node's latest responses were
	// all refusals with Retry-After.
	tracked counts
	refused bool
}

// NewFollower returns a follower at factor One. incarnation must differ between nodes, and between
// runs of one node; a random number will do.
func NewFollower(now int64, incarnation uint64, o *Observer) *Follower {
	f := &Follower{observer: o, started: now, decided: now, opened: now, turned: now, peers: map[uint64]*source{}}
	f.self.to.incarnation = int64(incarnation%math.MaxInt32) + 1
	o.read(now, &f.self.to)
	f.self.from, f.self.before = f.self.to, f.self.to
	f.self.tracked = f.self.to.counts
	return f
}

// Receive records a peer's report. Duplicate and reordered reports are harmless.
func (f *Follower) Receive(now int64, peer uint64, r Report) {
	switch s := f.peers[peer]; {
	case s == nil || s.to.incarnation != r.incarnation:
		f.peers[peer] = &source{from: r, to: r, before: r, receivedAt: now, tracked: r.counts}
	case r.clock > s.to.clock:
		if r.counts[served] != s.to.counts[served] && r.minLatency > 0 { // a response came after the previous report
			f.observer.peerServed(s.receivedAt - int64(latencyAt(r.minLatency)))
		}
		s.to, s.receivedAt = r, now
	default:
		return
	}
	if r.decision.supersedes(&f.decision) {
		if r.decision.step != f.decision.step {
			f.open(now)
		}
		f.decision, f.decided = r.decision, now-int64(millis(r.age))
	}
}

// take computes the estimator's next step. If that step is urgent, or begins to drain the origin's
// queue, the step number advances by four instead of one. Nodes adopt the decision with the highest
// step number, so this one overrides the steps that they compute before they receive it.
func (d *decision) take(sums *Sums, set Settings, author int64) {
	e, steps := &d.estimator, int64(1)
	wasCalm, urgent := e.phase == calm, e.urgent(sums.closedFor, sums.separateQuotas)
	e.Step(sums, set)
	if urgent || wasCalm && e.phase == draining {
		steps = 4
	}
	d.step = (d.step + steps) & stepMask
	d.responses = min(sums.responses(), maxField)
	d.author = author
}

func (d *decision) supersedes(old *decision) bool {
	switch ahead := (d.step - old.step) & stepMask; {
	case d.author == 0 || old.author == 0:
		return d.author != 0
	case d.step&stepMask != old.step&stepMask && ahead != stepMask/2+1:
		return ahead <= stepMask/2
	case d.responses != old.responses:
		return d.responses > old.responses
	}
	return d.author > old.author
}

// Tick reads the observer, computes a step if one is due, and returns the state to enforce. Call it
// several times a second, after Receive.
func (f *Follower) Tick(now int64, set Settings) State {
	f.observe(now, set)
	f.trackClosure(now)
	closedFor, separate := f.closedFor(now), f.SeparateQuotas()
	f.closed = f.closed || closedFor > 0
	urgent := f.decision.estimator.urgent(closedFor, separate)
	wait := time.Duration(0)
	switch {
	case f.decision.author == f.self.to.incarnation:
	case f.decision.author == 0 && len(f.peers) == 0:
		wait = 2 * authorGrace // a new node must not override peers whose reports have not arrived yet
	default:
		wait = authorGrace
	}
	if age := time.Duration(now - f.opened); age >= shortestStep+wait || set.hurry || urgent {
		sums := f.sums(now)
		sums.closed, sums.closedFor = f.closed, closedFor
		sums.separateQuotas = separate
		hurried := set.hurry && sums.counts[served] >= hurryResponses // a queue seems to be forming
		if urgent || f.decision.estimator.Due(&sums, wait) || hurried {
			f.decision.take(&sums, set, f.self.to.incarnation)
			f.decided = now
			f.open(now)
		}
	}
	f.observer.setOverdue(f.decision.estimator.overdue(set))
	f.self.to.decision, f.self.to.age = f.decision, time.Duration(now-f.decided).Milliseconds()
	return f.State(now, set)
}

// State returns the state to enforce, without computing a step.
func (f *Follower) State(now int64, set Settings) State {
	s := f.decision.estimator.State(now, f.decided, set)
	if f.decision.responses == 0 { // the estimator still holds the latency of an older step
		s.Latency = 0
	}
	return s
}

// Report returns the report to gossip to peers, as of the last Tick.
func (f *Follower) Report() Report { return f.self.to }

// Busy reports whether peers need this node's report every tick.
func (f *Follower) Busy() bool {
	return f.self.to.counts != f.self.before.counts || f.decision.estimator.cut > 0 || f.decision.estimator.pause > 0
}

func (f *Follower) observe(now int64, set Settings) {
	r := &f.self.to
	r.clock = time.Duration(now - f.started).Milliseconds()
	if set.hurry || time.Duration(now-f.turned) >= max(minLatencyWindow, time.Duration(now-f.opened)/2, f.decision.estimator.lastLength()/3) {
		f.minLatencies, f.turned = [2]time.Duration{0, f.minLatencies[0]}, now
	}
	if minLatency := f.observer.read(now, r); minLatency > 0 && (f.minLatencies[0] == 0 || minLatency < f.minLatencies[0]) {
		f.minLatencies[0] = minLatency
	}
	r.minLatency = 0
	for _, d := range f.minLatencies {
		if d > 0 && (r.minLatency == 0 || level(d) < r.minLatency) {
			r.minLatency = level(d)
		}
	}
}

// sources yields the reports of this node and of its peers.
func (f *Follower) sources(yield func(*source) bool) {
	for _, s := range f.peers {
		if !yield(s) {
			return
		}
	}
	yield(&f.self)
}

func (f *Follower) sums(now int64) Sums {
	sums := Sums{length: time.Duration(now - f.opened)}
	sums.add(&f.self.from, &f.self.to)
	for _, s := range f.peers {
		if s.to.clock > s.from.clock {
			sums.add(&s.from, &s.to)
		} else if time.Duration(now-s.receivedAt) < lateAfter {
			counted := sums // extrapolate the peer's rates, but do not count its responses a second time
			sums.add(&s.before, &s.to)
			sums.counts, sums.preferred = counted.counts, counted.preferred
		}
	}
	return sums
}

// open starts a new step: later sums include only the responses from this time on.
func (f *Follower) open(now int64) {
	f.opened = now
	f.closed = false
	f.observer.fade()
	f.self.before, f.self.from = f.self.from, f.self.to
	for id, s := range f.peers {
		if time.Duration(now-s.receivedAt) > evictAfter {
			delete(f.peers, id)
		} else if s.to.clock > s.from.clock {
			s.before, s.from = s.from, s.to
		}
	}
}
