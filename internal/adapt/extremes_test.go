package adapt

import (
	"testing"
	"time"
)

// A backend without a configured capacity or a budget has a maximum of a million requests per
// second, so one millionth of it, the resolution of the factor, is about one request per second.
func TestABackendFarBelowItsCeilingRecovers(t *testing.T) {
	set := Settings{Limit: 1e6 * One, Written: 1e6 * One, Min: 1}
	tracker := NewTracker(0, 1)
	tracker.follower.decision.estimator.cut = One - 10
	for now := testTick; now < 3*time.Minute; now += testTick {
		n := tracker.Factor(set) / int64(time.Second/testTick)
		tracker.Tick(int64(now), Tally{
			Length: testTick, Sent: n, Answered: n, Timed: n, Least: time.Millisecond, Sum: time.Duration(n) * time.Millisecond,
		}, set)
	}
	if got := tracker.Factor(set); got < 1000 {
		t.Errorf("a healthy backend went from 10/s to %d/s in three minutes", got)
	}
}

func TestAWindowOfRequestsCountsForABudgetInBytes(t *testing.T) {
	const cost = 1_000_000 // the limit is 100 requests of that size per second
	for perMinute, want := range map[int64]int64{60_000: 100, 2400: 39} {
		set := Settings{Limit: 100 * cost * One}
		o := NewObserver(false)
		f, state := NewFollower(0, 1, o), State{Factor: One}
		half := Quota{Known: true, Limit: perMinute, Remaining: perMinute / 2, Reset: 30 * time.Second, Fixed: true, Window: time.Minute}
		for now := testTick; now < 10*time.Second; now += testTick {
			for range Scale(20, state.Factor) {
				o.Begin()
				o.End(Outcome{Verdict: Served, Latency: time.Millisecond, Cost: cost, Signals: Signals{Requests: half}})
			}
			state = f.Tick(int64(now), set)
		}
		wantFactor(t, "with half of a window left", state, want, want+2)
	}
}

// The counters must not wrap between two readings, although a step may last 20 s and a peer's
// reports may be a minute apart.
func TestAmpleQuotaHeadersLowerNothingHoweverManyResponsesAStepHas(t *testing.T) {
	plenty := Quota{Known: true, Limit: 1e9, Remaining: 1e9 - 1, Reset: time.Second, Fixed: true}
	o := NewObserver(false)
	peer, f := NewFollower(0, 1, o), NewFollower(0, 2, NewObserver(false))
	set := Settings{Limit: 200_000 * One}
	for now := time.Duration(0); now <= 2*time.Second; now += 2 * time.Second {
		peer.Tick(int64(now), Settings{})
		r, _, ok := Parse(peer.Report().Append(nil))
		if !ok {
			t.Fatal("the report is refused")
		}
		r.decision = decision{} // so that f computes the step
		f.Receive(int64(now), 1, r)
		wantFactor(t, "with 100,000 responses in a step", f.Tick(int64(now), set), 100, 100)
		for range 100_000 {
			o.Begin()
			o.End(Outcome{Verdict: Served, Latency: time.Millisecond, Signals: Signals{Requests: plenty}})
		}
	}
}
