package adapt

import (
	"math"
	"time"
)

const (
	// A silent peer is taken to go on as before until lateAfter, and is forgotten after evictAfter.
	lateAfter, evictAfter = 3 * time.Second, time.Minute
	// A node leaves a step to the author of the last one for patience, so that steps are seldom
	// taken twice.
	authorGrace = 700 * time.Millisecond
	// minLatencyWindow is how long a node's least latency stays in its report, at least.
	minLatencyWindow = 400 * time.Millisecond
	// stepMask makes the numbers of steps wrap, so that no number is the last.
	stepMask = 1<<28 - 1
)

// Follower is one node's part in finding an origin's rate.
//
// Every node adds up all reports since the last step. The first for which the next step is due
// takes it, and the others adopt the result from its report, or from anybody who has. Nothing is
// elected: if that node stops, another takes the step a moment later. The sides of a partition go
// on by themselves, and the side with more steps is followed when they meet.
type Follower struct {
	observer *Observer
	started  int64
	self     source
	peers    map[uint64]*source

	decision     decision
	decided      int64 // when the decision was made
	opened       int64 // when this node began to count for the next
	minLatencies [2]time.Duration
	turned       int64 // when leasts[0] began
}

// source is one node's reports: the newest, and the one from which the open step counts.
type source struct {
	from, to Report
	// before is from of the step before. It stands in while nothing newer than from has arrived.
	before     Report
	receivedAt int64
}

// NewFollower returns a follower at factor One. life must differ between nodes, and between the
// runs of one node: a random number will do.
func NewFollower(now int64, incarnation uint64, o *Observer) *Follower {
	f := &Follower{observer: o, started: now, decided: now, opened: now, turned: now, peers: map[uint64]*source{}}
	f.self.to.incarnation = int64(incarnation%math.MaxInt32) + 1
	o.read(now, &f.self.to)
	f.self.from, f.self.before = f.self.to, f.self.to
	return f
}

// Receive takes in a peer's report. Repeated and overtaken reports do no harm.
func (f *Follower) Receive(now int64, peer uint64, r Report) {
	switch s := f.peers[peer]; {
	case s == nil || s.to.incarnation != r.incarnation:
		f.peers[peer] = &source{from: r, to: r, before: r, receivedAt: now}
	case r.clock > s.to.clock:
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

// take takes the next step. The start of a drain counts as several, so that the steps which others
// take before they hear of it do not undo it.
func (d *decision) take(sums *Sums, set Settings, author int64) {
	e, steps := &d.estimator, int64(1)
	wasCalm := e.phase == calm
	if e.Step(sums, set); wasCalm && e.phase == draining {
		steps = 4
	}
	d.step, d.responses, d.author = (d.step+steps)&stepMask, min(sums.responses(), maxField), author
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

// Tick reads the observer, takes a step if one is due, and returns what to enforce. Call it
// several times a second, after Hear.
func (f *Follower) Tick(now int64, set Settings) State {
	f.observe(now, set)
	wait := time.Duration(0)
	switch {
	case f.decision.author == f.self.to.incarnation:
	case f.decision.author == 0 && len(f.peers) == 0:
		wait = 2 * authorGrace // a new node must not outvote peers that it has yet to hear
	default:
		wait = authorGrace
	}
	if age := time.Duration(now - f.opened); age >= shortestStep+wait || set.hurry {
		sums := f.sums(now)
		if e := &f.decision.estimator; e.Due(&sums, wait) || set.hurry && sums.counts[served] >= hurryResponses {
			f.decision.take(&sums, set, f.self.to.incarnation)
			f.decided = now
			f.open(now)
		}
	}
	f.self.to.decision, f.self.to.age = f.decision, time.Duration(now-f.decided).Milliseconds()
	return f.State(now, set)
}

// State returns what to enforce, without taking a step.
func (f *Follower) State(now int64, set Settings) State {
	s := f.decision.estimator.State(now, f.decided, set)
	if f.decision.responses == 0 { // the estimator remembers an older one
		s.Latency = 0
	}
	return s
}

// Report returns what to tell the peers, as of the last Tick.
func (f *Follower) Report() Report { return f.self.to }

// Busy reports whether peers need this node's report every tick.
func (f *Follower) Busy() bool {
	return f.self.to.counts != f.self.before.counts || f.decision.estimator.cut > 0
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

func (f *Follower) sums(now int64) Sums {
	sums := Sums{length: time.Duration(now - f.opened)}
	sums.add(&f.self.from, &f.self.to)
	for _, s := range f.peers {
		if s.to.clock > s.from.clock {
			sums.add(&s.from, &s.to)
		} else if time.Duration(now-s.receivedAt) < lateAfter {
			counts := sums.counts // its rates go on, but its answers were judged already
			sums.add(&s.before, &s.to)
			sums.counts = counts
		}
	}
	return sums
}

// open begins to count for the next step.
func (f *Follower) open(now int64) {
	f.opened = now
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
