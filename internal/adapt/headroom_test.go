package adapt

import (
	"testing"
	"time"
)

// stepAt runs one step of a second, in which the given number of requests is sent.
func stepAt(e *Estimator, sent, refused int64, preferred preferredCounts) (rate int64) {
	set := Settings{Limit: 400 * One}
	sums := Sums{length: time.Second, sent: sent * One, served: (sent - refused) * One, throttled: refused * One, preferred: preferred}
	sums.counts[begun] = sent
	sums.counts[served] = sent - refused
	sums.counts[throttled] = refused
	sums.counts[servedCost] = sent - refused
	e.Step(&sums, set)
	return Scale(400, e.factor(set))
}

func TestOnlyAThrottledBurstCausesHeadroom(t *testing.T) {
	for _, c := range []struct {
		name      string
		preferred preferredCounts
		want      int64
	}{
		{"one class", preferredCounts{}, 201},
		{"steady traffic loses its half", preferredCounts{responses: 60, throttled: 33}, 201},
		{"a burst loses nearly all", preferredCounts{responses: 60, throttled: 55}, 172},
	} {
		if got := stepAt(&Estimator{}, 400, 200, c.preferred); got < c.want-1 || got > c.want {
			t.Errorf("%s: got %d/s, want %d/s", c.name, got, c.want)
		}
	}
}

func TestRareRefusalsDoNotProlongTheHeadroom(t *testing.T) {
	var e Estimator
	rate := stepAt(&e, 400, 200, preferredCounts{responses: 60, throttled: 55})
	for range headroomLasts/time.Second + 2 {
		rate = stepAt(&e, rate, 1, preferredCounts{})
	}
	if e.headroomFor > 0 || rate < 190 {
		t.Errorf("the rate is %d/s, and the headroom lasts for another %s", rate, duration(e.headroomFor))
	}
}

func TestTheHeadroomFollowsTheFieldsOfOlderReleases(t *testing.T) {
	r := Report{partial: 1, preferred: preferredCounts{responses: 2, throttled: 3}}
	r.decision.estimator.headroomState = headroomState{headroomFor: 4, burstsFor: 5}
	if got, _, ok := Parse(r.Append(nil)); !ok || got != r {
		t.Errorf("got %+v, want %+v", got, r)
	}
	const olderFields = 77
	fields := r.fields(new([counters]int64), nil)
	if fields[olderFields-1] != &r.partial {
		t.Error("the last field of older releases has moved")
	}
}
