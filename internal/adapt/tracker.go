package adapt

import "time"

const (
	// While a queue seems to begin, a tracker takes a step as soon as it has hurryResponses.
	hurryResponses = 8
	// trackTrialDelay lets traffic move away from a slow link before its latency is tried.
	trackTrialDelay = 10 * time.Second
	// trackGrowth is the most that a step adds. Traffic follows a backend's rate only loosely.
	trackGrowth = 5 * percent
	// A tracker reports for reportFor after the last sign of a queue.
	reportFor = 2 * time.Second
)

// Tracker is a [Follower] for one of several backends. It is fed once a tick, and needs no report
// while the backend is well: each node then takes its own steps, which nobody has to adopt.
//
// It takes no refusal into account. Those of one backend should move traffic, and not lower what
// all are allowed.
type Tracker struct {
	follower    *Follower
	inFlight    int64 // millionths
	reportUntil int64 // until when
	// all and heard add up the loads of the open step.
	all, reported, opened int64
}

// NewTracker returns a tracker at factor One. life is as for [NewFollower].
func NewTracker(now int64, incarnation uint64) *Tracker {
	return &Tracker{follower: NewFollower(now, incarnation, NewObserver(false)), reportUntil: now}
}

// Tally is what a node saw of a backend in one tick.
type Tally struct {
	Length time.Duration
	// Timed counts the successful answers, and Least and Sum are of their latencies.
	Sent, Answered, Timed int64
	Least, Sum            time.Duration
	// Load is the rate from all nodes, and Heard that from this one and those whose reports count.
	Load, Reported int64
	// Slack is the delay that the backend may have below its capacity.
	Slack time.Duration
}

// Receive takes in a peer's report. It returns whether the peer's traffic is now in the sums, which
// takes two reports in a row.
func (t *Tracker) Receive(now int64, peer uint64, r Report) (counts bool) {
	s := t.follower.peers[peer]
	if counts = s != nil && time.Duration(now-s.receivedAt) < lateAfter; !counts {
		delete(t.follower.peers, peer)
	}
	t.follower.Receive(now, peer, r)
	return counts
}

// Tick takes in a tick's traffic, and takes a step if one is due.
func (t *Tracker) Tick(now int64, y Tally, set Settings) {
	f, e := t.follower, &t.follower.decision.estimator
	t.count(y)
	if t.opened != f.opened {
		t.all, t.reported, t.opened = 0, 0, f.opened
	}
	t.all, t.reported = min(t.all+y.Load, maxValue), min(t.reported+y.Reported, maxValue)
	set.slack, set.trialDelay, set.weight = max(y.Slack, 1), trackTrialDelay, ratio(t.all, t.reported)
	delay := y.Least - duration(e.floor)
	set.hurry = y.Timed > 0 && e.phase == calm && e.baseline > 0 && delay > y.Slack/2 && e.highSteps <= 2*risingSteps

	step := f.decision.step
	if f.Tick(now, set); e.phase != calm || e.highSteps > 0 || e.cut > 0 {
		t.reportUntil = now + int64(reportFor)
	} else if !t.Busy(now) {
		f.decision.step, f.self.to.decision.step = step, step
	}
}

func (t *Tracker) count(y Tally) {
	o := t.follower.observer
	o.mu.Lock()
	defer o.mu.Unlock()
	// Little's law gives the requests in flight, without a count that every abandoned one would spoil.
	t.inFlight += (ratio(int64(y.Sum), int64(y.Length)) - t.inFlight) / 3
	o.inFlight = t.inFlight / One
	o.counts[begun] += uint64(y.Sent)
	o.counts[untimed] += uint64(max(0, y.Answered-y.Timed))
	if y.Timed == 0 {
		return
	}
	// The fastest of a few answers lies about two deviations below their mean.
	mean := level(y.Sum / time.Duration(y.Timed))
	deviation := (mean - level(y.Least)) / 2
	o.counts[served] += uint64(y.Timed)
	o.counts[servedCost] += uint64(y.Timed)
	o.counts[levels] += uint64(y.Timed * mean)
	o.counts[levelSquares] += uint64(y.Timed * (mean*mean + deviation*deviation))
	if o.minLatency == 0 || y.Least < o.minLatency {
		o.minLatency = max(y.Least, 1)
	}
}

// Factor returns the part of the limit that the backend should get at most.
func (t *Tracker) Factor(set Settings) int64 { return t.follower.decision.estimator.factor(set) }

// Busy reports whether the peers need this node's report.
func (t *Tracker) Busy(now int64) bool { return now < t.reportUntil }

// Report returns what to tell the peers.
func (t *Tracker) Report() Report { return t.follower.Report() }
