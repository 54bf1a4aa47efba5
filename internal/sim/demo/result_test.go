package demo

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
)

// goodEvidence returns the reports of a successful run of plan p, in bins of 100 ms.
func goodEvidence(p *plan) evidence {
	e := evidence{seed: 42, backAt: 46500 * time.Millisecond, baseAt: 48200 * time.Millisecond}
	e.load = load.Report{Bin: 100 * time.Millisecond}
	bins := int(p.length() / e.load.Bin)
	for k := range p.classes {
		for i := range p.nodes {
			s := load.StreamReport{Offered: make([]uint32, bins), Admitted: make([]uint32, bins), Refused: make([]uint32, bins)}
			var begin time.Duration
			for ph, plan := range p.phases {
				s.Cells = append(s.Cells, goodCell(plan, ph, k, i))
				c := &s.Cells[ph]
				each, decided := uint64(plan.length/e.load.Bin), c.Offered-c.Failed()
				for b := range each {
					s.Admitted[int(begin/e.load.Bin)+int(b)] = uint32(decided*(b+1)/each - decided*b/each)
				}
				if k == confirmed {
					s.Pages = append(s.Pages, goodPages(c, begin, plan.length)...)
				}
				begin += plan.length
			}
			e.load.Streams = append(e.load.Streams, s)
		}
	}
	e.origin = origin.Report{Windows: []time.Duration{100 * time.Millisecond, time.Second, 10 * time.Second}}
	e.checked = origin.CheckResult{Expectation: origin.Expectation{Spread: 4 * time.Millisecond}}
	for ph := range len(p.phases) + 1 {
		arrivals := uint64(0)
		if ph > 0 {
			for _, s := range e.load.Streams {
				arrivals += s.Cells[ph-1].Admitted
			}
			e.watched = append(e.watched, Polled{Polls: 20, PollsFull: 19, SharesSteady: 1000, SharesPeak: 1120, Counters: WindowResult{time.Second, 1400, 1400, 2010}})
		}
		e.origin.Phases = append(e.origin.Phases, origin.PhaseReport{Arrivals: []uint64{arrivals, 0}, Peaks: []int{151, 1361, 10_341}})
		e.checked.Peaks = append(e.checked.Peaks, []int{150, 1360, 10_340})
		e.checked.Slower = append(e.checked.Slower, 7)
	}
	e.checked.Bound = bound.Report{Level: 480, LevelMax: 1014, LevelOK: true}
	return e
}

// pageSize is the number of requests of each page in the evidence.
const pageSize = 10

// goodPages returns evenly spaced page loads that add up to the counts of c.
func goodPages(c *load.Cell, begin, length time.Duration) (pages []load.PageLoad) {
	outcome := load.Admitted
	if c.Failed() > 0 {
		outcome = load.Failed
	}
	n := time.Duration(c.Offered / pageSize)
	for j := range n {
		pages = append(pages, slices.Repeat(load.PageLoad{{At: begin + length*j/n, Took: 3 * time.Millisecond, Outcome: outcome}}, pageSize))
	}
	return pages
}

// goodCell returns load counts in which the class confirmed and two fifths of a flood of the class
// uncleared are admitted. All requests to a killed node fail.
func goodCell(plan phasePlan, ph, k, i int) load.Cell {
	c := load.Cell{Errors: map[string]uint64{}}
	c.Offered = uint64(plan.rates[k][i] * plan.length.Seconds())
	if k == confirmed {
		c.Offered -= c.Offered % pageSize
	}
	switch {
	case plan.kill == i:
		c.Errors["connection refused"] = c.Offered
	case ph == 0, k == confirmed:
		c.Admitted = c.Offered
	default:
		c.Admitted = c.Offered * 2 / 5
	}
	c.Refused = c.Offered - c.Admitted - c.Failed()
	c.AdmittedLatency.P99 = 3 * time.Millisecond
	return c
}

func TestAGoodRunIsKeptAndReadsWell(t *testing.T) {
	p := script(1000, 1)
	r := conclude(&p, goodEvidence(&p))
	if !r.OK() {
		t.Errorf("broken %q, void %q, pages %+v", r.Broken, r.Void, r.Pages)
	}
	text := table(&r) + "\n" + r.Verdict + "\n"
	for _, line := range strings.Split(table(&r), "\n") {
		if n := len([]rune(line)); n > 100 {
			t.Errorf("line of %d characters: %s", n, line)
		}
	}
	golden(t, "table.txt", text)
}

// golden compares got with testdata/name, which "go test . -args update" rewrites.
func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if slices.Contains(flag.Args(), "update") {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s differs; got:\n%s", file, got)
	}
}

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

func checkComplaint(t *testing.T, name, kind string, got []string, want string) {
	t.Helper()
	if want == "" && len(got) == 0 {
		return
	}
	if want == "" || len(got) != 1 || !strings.Contains(got[0], want) {
		t.Errorf("%s: %s %q, want %q", name, kind, got, want)
	}
}

func TestTheReferencesAreComputedPerPhase(t *testing.T) {
	p := script(1000, 1)
	r := conclude(&p, goodEvidence(&p))
	calm, crowd := r.Phases[0], r.Phases[2]
	for _, c := range calm.Classes {
		if c.Static < 99 || c.Ideal < 99 {
			t.Errorf("calm: %s: static %.1f, ideal %.1f, want all served", c.Name, c.Static, c.Ideal)
		}
	}
	// For the class confirmed, the node sin has a base share of 84/s and is offered 171/s. In 14 s the
	// static split serves that base and one burst at sin, plus the 129/s at the other nodes.
	if c := crowd.Classes[confirmed]; c.Static < 71 || c.Static > 75 || c.Ideal != 100 {
		t.Errorf("crowd: confirmed static %.1f, ideal %.1f; by hand 73 and 100", c.Static, c.Ideal)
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

func TestTheResultSurvivesJSON(t *testing.T) {
	p := script(1000, 1)
	r := conclude(&p, goodEvidence(&p))
	text, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	var back Result
	if err := json.Unmarshal(text, &back); err != nil || table(&back) != table(&r) {
		t.Errorf("the table of the JSON differs (%v)", err)
	}
}
