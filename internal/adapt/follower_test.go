package adapt

import (
	"testing"
	"time"
)

const testTick = 200 * time.Millisecond

// fleet is a set of nodes that share a limit of 100/s in front of a simple origin. chaos/adapt
// tests origins that queue, and reports that are late or lost.
type fleet struct {
	now       int64
	followers []*Follower
	states    []State
	set       Settings
	senders   int   // the number of nodes, from the first, that receive traffic
	demand    int64 // client demand, as a fraction of the limit
	owed      int64
	respond   func(nth int) Outcome
}

func newFleet(nodes int) *fleet {
	c := &fleet{set: Settings{Limit: 100 * One, Written: 100 * One}, senders: 1, demand: One}
	for range nodes {
		c.join()
	}
	return c
}

func (c *fleet) join() {
	c.followers = append(c.followers, NewFollower(c.now, uint64(len(c.followers)), NewObserver(false)))
	c.states = append(c.states, State{Factor: One})
}

// accepting makes the origin serve n requests per tick, and throttle the rest.
func (c *fleet) accepting(n int, refusal Signals) *fleet {
	c.respond = func(nth int) Outcome {
		if nth < n {
			return Outcome{Verdict: Served, Latency: 10 * time.Millisecond}
		}
		return Outcome{Verdict: Throttled, Signals: refusal}
	}
	return c
}

func (c *fleet) run(d time.Duration) []State {
	for range d / testTick {
		c.now += int64(testTick)
		c.owed += Scale(c.set.Limit, min(c.states[0].Factor, c.demand)) / int64(time.Second/testTick)
		for nth := 0; c.owed >= One; nth, c.owed = nth+1, c.owed-One {
			o := c.followers[nth%c.senders].observer
			o.Begin()
			o.End(c.respond(nth))
		}
		for i, f := range c.followers {
			for k, peer := range c.followers {
				if r, _, ok := Parse(peer.Report().Append(nil)); ok && k != i {
					f.Receive(c.now, uint64(peer.self.to.incarnation), r)
				}
			}
			c.states[i] = f.Tick(c.now, c.set)
		}
	}
	return c.states
}

func wantFactor(t *testing.T, what string, s State, low, high int64) {
	t.Helper()
	if s.Factor < low*percent || s.Factor > high*percent {
		t.Errorf("%s: %+v, want a factor from %d %% to %d %%", what, s, low, high)
	}
}

func TestNodesThatAreNewOrSeeNoResponsesFollowTheOthers(t *testing.T) {
	c := newFleet(2).accepting(8, Signals{})
	idle := c.run(10 * time.Second)[1]
	wantFactor(t, "an idle node", idle, 39, 43)
	c.join()
	fresh := c.run(testTick)[2]
	wantFactor(t, "a new node after one tick", fresh, 39, 43)
	if since := time.Duration(fresh.Since); fresh.Reason != Throttling || since < time.Second || since > 4*time.Second {
		t.Errorf("a new node says %v since %v, want throttling since the first steps", fresh.Reason, since)
	}
}

func TestAnotherNodeStepsWhenTheAuthorStops(t *testing.T) {
	c := newFleet(3).accepting(8, Signals{})
	c.run(10 * time.Second)
	for i, f := range c.followers {
		if f.decision.author == f.self.to.incarnation {
			c.followers, c.states = append(c.followers[:i], c.followers[i+1:]...), c.states[:2]
			break
		}
	}
	for _, s := range c.accepting(100, Signals{}).run(15 * time.Second) {
		wantFactor(t, "after the recovery", s, 100, 100)
	}
}

func TestALoweredRateOutlastsAChangeOfTheLimit(t *testing.T) {
	c := newFleet(1).accepting(8, Signals{})
	c.run(10 * time.Second)
	c.set.Limit, c.set.Written = 400*One, 400*One
	wantFactor(t, "of four times the limit", c.run(testTick)[0], 9, 11)
}

func TestARateThatIsNotUsedGrowsSlowlyAndNeverAboveTheLimit(t *testing.T) {
	c := newFleet(1).accepting(8, Signals{})
	c.run(10 * time.Second)
	c.demand = 10 * percent
	wantFactor(t, "after ten quiet seconds", c.run(10 * time.Second)[0], 42, 70)
	wantFactor(t, "after a quiet hour", c.run(time.Hour)[0], 100, 100)
}

func TestRetryAfterPausesAllNodesOnlyIfAllIsRefused(t *testing.T) {
	refusal := Signals{RetryAfter: 10 * time.Second}
	c := newFleet(2).accepting(8, refusal)
	wantFactor(t, "while some is served", c.run(10 * time.Second)[1], 39, 43)
	if s := c.accepting(0, refusal).run(6 * time.Second)[1]; s.Factor != 0 || s.Reason != Paused {
		t.Errorf("got %+v, want a pause", s)
	}
	wantFactor(t, "afterwards", c.accepting(100, refusal).run(30 * time.Second)[1], 100, 100)
}

func TestARefusalForTokensLeavesTheBudgetOfRequestsAlone(t *testing.T) {
	c := newFleet(1).accepting(8, Signals{Requests: bucket(500, 490, 0), Tokens: bucket(9000, 3, 0)})
	wantFactor(t, "requests", c.run(10 * time.Second)[0], 100, 100)
}

func TestAStepWithoutResponsesShowsNoLatency(t *testing.T) {
	c := newFleet(1).accepting(8, Signals{})
	before := c.run(5 * time.Second)[0]
	c.respond = func(int) Outcome { return Outcome{} }
	if after := c.run(3 * time.Second)[0]; before.Latency == 0 || after.Latency != 0 {
		t.Errorf("with responses %+v, and without %+v", before, after)
	}
}

func TestMinBoundsTheFactor(t *testing.T) {
	c := newFleet(1).accepting(0, Signals{})
	c.set.Min = 30 * percent
	wantFactor(t, "while all is refused", c.run(20 * time.Second)[0], 30, 30)
}

func TestAWatchRaisesAndClearsTheThrottlingAlarm(t *testing.T) {
	var w throttleWatch
	var now, admitted int64
	run := func(seconds, throttled int) (fraction int64) {
		for range seconds {
			for range throttled {
				w.Throttled(1)
			}
			now, admitted = now+int64(time.Second), admitted+100
			fraction, _ = w.Tick(now, admitted)
		}
		return fraction
	}
	if few, many, later := run(20, 2), run(20, 60), run(70, 0); few != 0 || many != 60*percent || later != 0 {
		t.Errorf("got %d, %d and %d, want 0, 60 %% and 0", few, many, later)
	}
}

func TestLevelsKeepLatenciesWithinAFewPercent(t *testing.T) {
	for d := shortest; d < longest; d += d / 7 {
		if got := latencyAt(level(d)); got > d || got < d-d/25 {
			t.Errorf("%v became %v", d, got)
		}
	}
}

// No report from a peer may have an effect that an origin's responses could not have.
func FuzzReport(f *testing.F) {
	c := newFleet(1).accepting(8, Signals{})
	c.run(5 * time.Second)
	f.Add(c.followers[0].Report().Append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		r, _, ok := Parse(data)
		if !ok {
			return
		}
		if again, rest, ok := Parse(r.Append(nil)); !ok || len(rest) > 0 || again.decision != r.decision || again.counts != r.counts {
			t.Fatalf("%+v became %+v", r, again)
		}
		c := newFleet(1).accepting(8, Signals{})
		c.followers[0].Receive(0, 7, Report{incarnation: r.incarnation})
		c.followers[0].Receive(0, 7, r)
		for range 20 {
			s := c.run(time.Second)[0]
			if s.Factor > One || s.Factor < DefaultMin && (s.Reason != Paused || time.Duration(s.Until-c.now) > MaxPause) {
				t.Fatalf("%+v", s)
			}
		}
	})
}

func TestHeadersCountOnlyWhereTheOriginsBucketDiffersFromOurs(t *testing.T) {
	for name, tc := range map[string]struct {
		quota Quota
		want  bool
	}{
		"our calls have drained it":     {bucket(6000, 400, 0), false},
		"somebody else drains it too":   {bucket(6000, 100, 0), true},
		"it is smaller than configured": {bucket(3000, 400, 0), true},
	} {
		o := NewObserver(true)
		o.End(Outcome{Verdict: Served, Began: o.Begin(), Signals: Signals{Tokens: tc.quota}, Mirrored: 6000})
		if got := !o.mirrors(tc.quota, &Outcome{Mirrored: 6000}); got != tc.want || !got && o.counts[gauged] > 0 {
			t.Errorf("%s: the headers count: %v, want %v", name, got, tc.want)
		}
	}
}

func TestTheBucketsAreTakenForEqualAgainFiveMinutesAfterTheyDiffered(t *testing.T) {
	o := NewObserver(true)
	respond := func(at time.Duration, remaining int64) (headersCount bool) {
		o.read(int64(at), new(Report))
		return !o.mirrors(bucket(6000, remaining, 0), &Outcome{Mirrored: 6000})
	}
	if !respond(time.Second, 100) || !respond(5*time.Minute, 400) || respond(6*time.Minute, 400) {
		t.Error("the headers do not count for just five minutes")
	}
}

func TestARefusalForOutputLeavesTheBudgetOfInputAlone(t *testing.T) {
	s := Signals{Requests: bucket(500, 490, 0), Tokens: bucket(900, 0, 0), Input: bucket(9000, 8000, 0), Output: bucket(900, 0, 0)}
	s.Select(s.Input, s.Output)
	o := NewObserver(true)
	o.End(Outcome{Verdict: Throttled, Began: o.Begin(), Signals: s})
	if o.counts[throttled] > 0 {
		t.Error("it counts as throttled")
	}
}
