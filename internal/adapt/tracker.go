package adapt

import "time"

const (
	// While a queue seems to be forming, a tracker computes a step as soon as it has hurryResponses
	// responses.
	hurryResponses = 8
	// trackTrialDelay is how long a backend's latency must be high before its rate is lowered to
	// test for a queue. The delay gives steering time to move traffic away from a link that is
	// merely slow.
	trackTrialDelay = 10 * time.Second
	// trackGrowth is the largest fraction by which a backend's estimated capacity rises in one
	// step. It is small because traffic follows a backend's estimated rate only loosely.
	trackGrowth = 5 * percent
	// A tracker publishes reports for reportFor after the last sign of a queue.
	reportFor = 2 * time.Second
)

// Tracker is a [Follower] that estimates the capacity of one of several backends. It is updated
// once per tick. While the backend is healthy, no reports are needed: each node computes its own
// steps, which no other node has to adopt.
//
// A Tracker ignores rejections, because those of one backend should move traffic to other backends,
// not lower the total rate.
type Tracker struct {
	follower    *Follower
	inFlight    int64 // requests in flight, in millionths
	reportUntil int64 // reports are published until this time
	// all and reported are the sums of Tally.Load and Tally.Reported over the estimator's current
	// step. opened is the time when that step began.
	all, reported, opened int64
}

// NewTracker returns a tracker at factor One. incarnation is as for [NewFollower].
func NewTracker(now int64, incarnation uint64) *Tracker {
	return &Tracker{follower: NewFollower(now, incarnation, NewObserver(false)), reportUntil: now}
}

// Tally holds one node's observations of a backend during one tick.
type Tally struct {
	Length time.Duration
	// Sent counts requests, Answered all responses, and Timed the successful responses. Least and
	// Sum are the minimum and the sum of the latencies of the successful responses.
	Sent, Answered, Timed int64
	Least, Sum            time.Duration
	// Load is the request rate that all nodes send to the backend. Reported is the part of Load
	// that the estimator has responses for: from this node, and from the peers that send reports.
	Load, Reported int64
	// Slack is the queueing delay that is normal for the backend below its capacity.
	Slack time.Duration
}

// Receive records a peer's report. It returns whether the estimate now includes the peer's traffic.
// That requires two consecutive reports, because reports carry cumulative counts.
func (t *Tracker) Receive(now int64, peer uint64, r Report) (counts bool) {
	s := t.follower.peers[peer]
	if counts = s != nil && time.Duration(now-s.receivedAt) < lateAfter; !counts {
		delete(t.follower.peers, peer)
	}
	t.follower.Receive(now, peer, r)
	return counts
}

// Tick records one tick's traffic, and computes a step if one is due.
func (t *Tracker) Tick(now int64, y Tally, set Settings) {
	f, e := t.follower, &t.follower.decision.estimator
	t.count(y)
	if t.opened != f.opened {
		t.all = 0
		t.reported = 0
		t.opened = f.opened
	}
	t.all, t.reported = min(t.all+y.Load, maxValue), min(t.reported+y.Reported, maxValue)
	set.slack = max(y.Slack, 1)
	set.trialDelay = trackTrialDelay
	set.weight = ratio(t.all, t.reported)
	delay := y.Least - duration(e.floor)
	set.hurry = y.Timed > 0 && e.phase == calm && e.baseline > 0 && delay > y.Slack/2 && e.highSteps <= 2*risingSteps

	step := f.decision.step
	f.Tick(now, set)
	if e.phase != calm || e.highSteps > 0 || e.cut > 0 {
		t.reportUntil = now + int64(reportFor)
	} else if !t.Busy(now) {
		f.decision.step, f.self.to.decision.step = step, step
	}
}

func (t *Tracker) count(y Tally) {
	o := t.follower.observer
	o.mu.Lock()
	defer o.mu.Unlock()
	// Estimate the requests in flight by Little's law. An explicit count would drift with every
	// abandoned request.
	t.inFlight += (ratio(int64(y.Sum), int64(y.Length)) - t.inFlight) / 3
	o.inFlight = t.inFlight / One
	o.counts[begun] += uint64(y.Sent)
	o.counts[untimed] += uint64(max(0, y.Answered-y.Timed))
	if y.Timed == 0 {
		return
	}
	// The fastest of a few responses lies about two standard deviations below their mean.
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

// Factor returns the maximum fraction of the limit that the backend should receive.
func (t *Tracker) Factor(set Settings) int64 { return t.follower.decision.estimator.factor(set) }

// Busy reports whether the peers need this node's report.
func (t *Tracker) Busy(now int64) bool { return now < t.reportUntil }

// Report returns the report to gossip to peers.
func (t *Tracker) Report() Report { return t.follower.Report() }
