package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// dueFrom is the percentage of an account's requests that the reference must serve for the account
// to count as within what it is due.
const dueFrom = 99

// measure is a figure by which a cluster differs from the reference. Lower is better.
type measure int

const (
	lostWithin measure = iota
	waitWithin
	lostBeyond
	waitBeyond
	idle
	measures
)

func (m measure) String() string {
	return [...]string{
		lostWithin: "a class within its due: points of service lost",
		waitWithin: "a class within its due: p95 wait, ms",
		lostBeyond: "a class beyond its due: points of the limit lost",
		waitBeyond: "a class beyond its due: p95 wait, ms",
		idle:       "points of the limit idle while someone is refused",
	}[m]
}

// sample is one value of a measure, and the case that it comes from.
type sample struct {
	value float64
	from  string
}

// score is the result of one or more cases for one kind of caller.
type score struct {
	samples        [measures][]sample
	waited, failed int64 // the requests that waited, and those of them that were then refused
	details        string
}

// scoreOf runs a case for callers that wait for at most wait, and compares the result with want, the
// reference's.
func scoreOf(c *testCase, want tallies, wait time.Duration) (s score, err error) {
	got, err := c.runCluster(wait)
	if err != nil {
		return s, fmt.Errorf("%s: %w", c, err)
	}
	return c.compare(got, want), nil
}

func (c *testCase) compare(got, want tallies) (s score) {
	bursts := span.Seconds() + c.deadline.Seconds()/c.burst().Seconds() // in which the scored requests can be served
	add := func(m measure, value float64) { s.samples[m] = append(s.samples[m], sample{max(value, 0), c.name}) }
	ofLimit := func(units int64) float64 { return 100 * float64(units) / float64(c.limit) / bursts }
	var details strings.Builder
	var unused int64
	refused := false
	accounts := c.accounts()
	for i, a := range accounts {
		g, w := got[a], want[a]
		fmt.Fprintf(&details, "  %s: %.1f %% served, centrally %.1f %%; p95 wait %.0f ms; %d of %d waits in vain\n",
			c.flows[i], g.percent(), w.percent(), g.waitP95(), g.failed, g.waited)
		if slices.Index(accounts, a) < i || w.offered == 0 {
			continue
		}
		if w.percent() >= dueFrom {
			add(lostWithin, w.percent()-g.percent())
			add(waitWithin, g.waitP95())
		} else {
			add(lostBeyond, ofLimit(w.served-g.served))
			add(waitBeyond, g.waitP95())
		}
		unused += w.served - g.served
		refused = refused || g.served < g.offered || w.served < w.offered
		s.waited += g.waited
		s.failed += g.failed
	}
	if refused {
		add(idle, ofLimit(unused))
	}
	s.details = fmt.Sprintf("%s: %.1f points idle\n%s", c, ofLimit(unused), &details)
	return s
}

func (s *score) add(o *score) {
	for m := range measures {
		s.samples[m] = append(s.samples[m], o.samples[m]...)
	}
	s.waited += o.waited
	s.failed += o.failed
}

// percentile returns the sample that the given percentage of a measure's samples do not exceed.
func (s *score) percentile(m measure, percent int) sample {
	all := s.samples[m]
	if len(all) == 0 {
		return sample{}
	}
	slices.SortStableFunc(all, func(a, b sample) int { return cmp.Compare(a.value, b.value) })
	return all[(len(all)*percent+99)/100-1]
}

func (s *score) mean(m measure) (mean float64) {
	for _, x := range s.samples[m] {
		mean += x.value / float64(len(s.samples[m]))
	}
	return mean
}

// failedPercent returns how many of the requests that waited were then refused.
func (s *score) failedPercent() float64 { return 100 * float64(s.failed) / float64(max(s.waited, 1)) }
