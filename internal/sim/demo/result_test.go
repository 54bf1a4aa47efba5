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
