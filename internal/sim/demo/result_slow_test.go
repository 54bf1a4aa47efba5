//go:build slow

package demo

import (
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
)

func TestEachFailureInTheEvidenceIsReported(t *testing.T) {
	for _, c := range []struct {
		name         string
		spoil        func(p *plan, e *evidence)
		broken, void string // substring of the only expected entry in Broken or Void
	}{
		{"too many in a window", func(_ *plan, e *evidence) { e.checked.Peaks[2][1] = 2015 },
			"flood: 2,015 requests reached the origin within 1s, the bound is 2,014", ""},
		{"exactly the bound", func(_ *plan, e *evidence) { e.checked.Peaks[2][1] = 2014 }, "", ""},
		{"too many only with the slow ones", func(_ *plan, e *evidence) { e.origin.Phases[2].Peaks[1] = 2015 }, "", ""},
		{"too many in some other window", func(_ *plan, e *evidence) { e.checked.Bound.LevelOK = false },
			"480 requests above limit * window", ""},
		{"too many by the counters", func(_ *plan, e *evidence) { e.watched[4].Counters.Peak = 2011 },
			"back: the nodes counted 2,011 admissions", ""},
		{"no flood", func(p *plan, e *evidence) {
			c := &e.load.Streams[len(p.nodes)*uncleared+floodAt].Cells[1]
			c.Offered = 10_550
			c.Refused = 2000
			c.Admitted = 8550
		}, "", "flood: only"},
		{"most refused for nothing", func(_ *plan, e *evidence) {
			for i := range e.load.Streams {
				c := &e.load.Streams[i].Cells[2]
				c.Refused += c.Admitted
				c.Admitted = 0
			}
		}, "", "crowd: only 0 of some"},
		{"requests lost", func(_ *plan, e *evidence) {
			c := &e.load.Streams[2].Cells[0]
			c.Errors["timeout"], c.Admitted = c.Admitted, 0
		}, "", "calm: 350 requests got lost with all nodes up (350 timeout)"},
		{"requests lost to the kill that follows", func(_ *plan, e *evidence) {
			c := &e.load.Streams[deadAt].Cells[2]
			c.Errors["connection lost"], c.Admitted = c.Admitted, 0
		}, "", ""},
		{"the killed node was not missed", func(_ *plan, e *evidence) {
			for i := range e.load.Streams {
				c := &e.load.Streams[i].Cells[3]
				c.Refused += c.Failed()
				c.Errors = nil
			}
		}, "", "kill: no request to the killed node failed"},
		{"it never came back", func(_ *plan, e *evidence) { e.backAt = 0 }, "", "never ready again"},
		{"a late generator", func(_ *plan, e *evidence) { e.load.Streams[5].Cells[2].Late = 20_000 }, "", "the generator was late"},
		{"a machine too busy", func(_ *plan, e *evidence) { e.checked.Expectation.Spread = 1100 * time.Millisecond }, "", "took 1.1s to the origin"},
		{"someone else answered", func(_ *plan, e *evidence) {
			e.origin.Phases[1].Arrivals[0] -= 1
		}, "", "reached the origin"},
		{"the origin dropped arrivals", func(_ *plan, e *evidence) { e.origin.Dropped = 3 }, "", "could not record 3"},
		{"nobody could be asked", func(_ *plan, e *evidence) { e.watched[0].PollsFull = 9 }, "", "calm: only 9 of 20 polls"},
		{"the origin missed a phase", func(_ *plan, e *evidence) {
			e.origin.Phases[4].Arrivals[0] += e.origin.Phases[5].Arrivals[0]
			e.origin.Phases = e.origin.Phases[:5]
		}, "", "back: the origin did not see"},
	} {
		p := script(1000, 1)
		e := goodEvidence(&p)
		c.spoil(&p, &e)
		r := conclude(&p, e)
		checkComplaint(t, c.name, "broken", r.Broken, c.broken)
		checkComplaint(t, c.name, "void", r.Void, c.void)
		want := "budget kept: "
		if c.void != "" {
			want = "no verdict: "
		}
		if c.broken != "" {
			want = "budget BROKEN: "
		}
		if !strings.HasPrefix(r.Verdict, want) {
			t.Errorf("%s: verdict %q, want %q", c.name, r.Verdict, want)
		}
		if n := len(r.Broken) + len(r.Void); strings.Count(table(&r), "\n! ") != n {
			t.Errorf("%s: the table does not name all %d complaints", c.name, n)
		}
	}
}

func TestTheDemoFailsIfClearlyFewerPagesArriveWholeThanAtTheCentralLimiter(t *testing.T) {
	const killed, ready, throttled = 36 * time.Second, 50 * time.Second, time.Minute
	for _, c := range []struct {
		name     string
		node     int
		from, to time.Duration // one request is spoiled in each page that begins in between
		outcome  load.Outcome
		ok, same bool // same: the pages are left out
	}{
		{"a few refusals", crowdAt, 22 * time.Second, 24 * time.Second, load.Refused, true, false},
		{"many refusals", crowdAt, 22 * time.Second, 30 * time.Second, load.Refused, false, false},
		{"failures at a running node", crowdAt, killed, ready, load.Failed, false, false},
		{"failures at the killed node", deadAt, killed, ready, load.Failed, true, true},
		{"refusals at the killed node once it is ready", deadAt, ready, 52 * time.Second, load.Refused, true, false},
		{"refusals while the origin's rate is unknown", floodAt, throttled, throttled + findingTakes, load.Refused, true, true},
		{"refusals once the origin's rate is known", floodAt, throttled + findingTakes, 2 * throttled, load.Refused, true, false},
	} {
		p := fullScript(1000, 1)
		e := goodEvidence(&p)
		e.backAt = ready
		for _, page := range e.load.Streams[c.node].Pages {
			if c.from <= page.Start() && page.Start() < c.to {
				page[0].Outcome = c.outcome
			}
		}
		r := conclude(&p, e)
		if r.OK() != c.ok || strings.Contains(r.Verdict, "\npages BROKEN: ") == c.ok || (r.Pages.Whole == r.Pages.Central) != c.same {
			t.Errorf("%s: got OK %t with the verdict %q", c.name, r.OK(), r.Verdict)
		}
	}
}

func checkComplaint(t *testing.T, name, kind string, got []string, want string) {
	t.Helper()
	if want == "" && len(got) == 0 {
		return
	}
	if want == "" || len(got) != 1 || !strings.Contains(got[0], want) {
		t.Errorf("%s: %s %q, want %q", name, kind, got, want)
	}
}
