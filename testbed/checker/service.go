package checker

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// describeRequests returns the class and the nodes of an expectation as text.
func (j *checker) describeRequests(c *scenario.Expectation) string {
	what := "requests"
	if c.Class != "" {
		what = c.Class
	}
	if len(c.Nodes) > 0 {
		what += " at " + j.list(j.nodes(c.Nodes))
	}
	return what
}

// served checks the fraction of the requests to running nodes that were admitted.
func served(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{j.describeRequests(c) + " served" + during(c.Phase), "at least " + part(c.Least)}
	offered, admitted := j.service(c.Nodes, c.Class, j.phase(c.Phase))
	if offered == 0 {
		return stmt.untested("nothing was offered")
	}
	got := admitted / offered
	return stmt.verdict(got >= fraction(c.Least), "%s of %s", percent(got), count(int64(offered)))
}

// service sums the requests that were offered to running nodes, and those that the nodes admitted.
func (j *checker) service(nodes []string, class string, w span) (offered, admitted float64) {
	classes := j.classes(class)
	for _, i := range j.nodes(nodes) {
		for b := w.from; b < w.to; b++ {
			if j.up(i, b) {
				offered += total(j.r.Series[i].Offered, classes, span{b, b + 1})
				admitted += total(j.r.Series[i].Admitted, classes, span{b, b + 1})
			}
		}
	}
	return offered, admitted
}

// idle checks the unused fraction of the limit, over the seconds in which demand reached the limit.
// Insurance (headroom for the first class) is unused on purpose and does not count.
//
// Usage is measured at the origin rather than at the load generator. The generator records an
// admission at the request's send time, which is too early if the request waited for a new node's
// first share.
func idle(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"unused capacity" + during(c.Phase) + " under overload", "at most " + part(c.Most)}
	insured := fraction(j.s.Budget.Insurance)
	if insured > 0 {
		stmt.bound += ", and the insurance"
	}
	w, second := j.phase(c.Phase), j.second()
	could, used := 0.0, 0.0
	for b := w.from; b+second <= w.to; b += second {
		offered, _ := j.service(nil, "", span{b, b + second})
		arrived := total(j.r.Origin.Arrivals, j.classes(""), span{b, b + second})
		first, _ := j.service(nil, j.r.Classes[0], span{b, b + second})
		most := 0.0
		for k := b; k < b+second; k++ {
			most += j.limit(k) * j.r.Bin.Seconds()
		}
		if offered >= most {
			most -= min(insured*first, max(0, most-first)) // insurance (headroom) is allocated only after all demand of its class
			could, used = could+most, used+min(arrived, most)
		}
	}
	if could == 0 {
		return stmt.untested("in no second more than the limit was offered")
	}
	got := 1 - used/could
	return stmt.verdict(got <= fraction(c.Most), "%s", percent(got))
}

// minRefusedForSilence is how many requests a node must refuse in a row for the period to count as
// an outage.
const minRefusedForSilence = 3

// silences returns the longest periods in which node i was running but admitted no request: one for
// normal operation, and one for periods that begin with a process start.
func (j *checker) silences(i int) (longest, afterStart time.Duration) {
	classes := j.classes("")
	run := 0
	asked := 0.0
	restart := false
	end := func() {
		worst := &longest
		if restart {
			worst = &afterStart
		}
		if asked >= minRefusedForSilence {
			*worst = max(*worst, time.Duration(run)*j.r.Bin)
		}
		run, asked = 0, 0
	}
	for b := 0; b < j.bins(); b++ {
		w := span{b, b + 1}
		if !j.serves(i, b) || total(j.r.Series[i].Admitted, classes, w) > 0 {
			end()
			continue
		}
		begins := j.begins(i, b)
		if begins {
			end() // ends the outage of the previous process
		}
		if run == 0 {
			startedInPreviousBin := b > 0 && (j.begins(i, b-1) || !j.serves(i, b-1))
			restart = begins || startedInPreviousBin
		}
		run++
		asked += total(j.r.Series[i].Offered, classes, w)
	}
	end()
	return longest, afterStart
}

// begins reports whether node i was started in bin b. It reads the events, because the series
// misses a restart that takes less than a bin.
func (j *checker) begins(i, b int) bool {
	return slices.ContainsFunc(j.r.Events, func(e evidence.Event) bool {
		return e.Kind == "start" && e.Node == i && j.bin(e.At) == b
	})
}

// serves reports whether a node is up and expected to serve. A joining node is expected to
// serve once it has been ready.
func (j *checker) serves(i, b int) bool {
	if !j.up(i, b) {
		return false
	}
	if slices.Contains(j.s.Absent, j.r.Nodes[i]) {
		ready := slices.Index(j.r.Series[i].Ready, 1)
		return ready >= 0 && b >= ready
	}
	return true
}

// maxSilence is how long a node that was not restarted may admit no request.
const maxSilence = time.Second

// silence checks the longest time for which any running node admitted no request.
func silence(j *checker, c *scenario.Expectation) report.Claim {
	most := cmp.Or(c.Within, maxSilence)
	stmt := statement{expectation: "longest period in which a running node admitted nothing"}
	stmt.bound = fmt.Sprintf("at most %s; %s after a start", duration(most), duration(j.restartTime()))
	asked := false
	longest, afterStart := map[int]time.Duration{}, map[int]time.Duration{}
	for _, i := range j.nodes(c.Nodes) {
		asked = asked || total(j.r.Series[i].Offered, j.classes(""), j.phase("")) > 0
		longest[i], afterStart[i] = j.silences(i)
	}
	if !asked {
		return stmt.untested("nothing was offered")
	}
	worst, _ := highest(j.nodes(c.Nodes), func(i int) float64 { return float64(longest[i]) })
	start, _ := highest(j.nodes(c.Nodes), func(i int) float64 { return float64(afterStart[i]) })
	v := stmt.verdict(longest[worst] <= most && afterStart[start] <= j.restartTime(), "%s at %s", duration(longest[worst]), j.r.Nodes[worst])
	if afterStart[start] > 0 {
		v.Measured += fmt.Sprintf("; %s after the start of %s", duration(afterStart[start]), j.r.Nodes[start])
	}
	return v
}

// failures checks the number of requests that got no response or a status of 500 or above. A bin
// counts only if the node was also up in the bins before and after it.
func failures(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"failed requests to running nodes" + during(c.Phase), "none"}
	if c.Count > 0 {
		stmt.bound = "at most " + count(c.Count)
	}
	w, classes := j.phase(c.Phase), j.classes("")
	failed, offered := 0.0, 0.0
	by := map[int]float64{}
	for _, i := range j.nodes(c.Nodes) {
		leaving := j.drainedBins(i)
		for b := w.from; b < w.to; b++ {
			upBefore := b <= 0 || j.up(i, b-1)
			upAfter := b+1 >= j.bins() || j.up(i, b+1)
			if !upBefore || !j.up(i, b) || !upAfter || leaving[b] {
				continue
			}
			offered += total(j.r.Series[i].Offered, classes, span{b, b + 1})
			by[i] += total(j.r.Series[i].Errors, classes, span{b, b + 1})
		}
		failed += by[i]
	}
	if offered == 0 {
		return stmt.untested("nothing was offered")
	}
	v := stmt.verdict(failed <= float64(c.Count), "%s of %s", count(int64(failed)), count(int64(offered)))
	if failed > 0 {
		worst, _ := highest(j.nodes(nil), func(i int) float64 { return by[i] })
		v.Measured += ", most at " + j.r.Nodes[worst]
	}
	return v
}

// drainedBins marks the bins in which a load balancer would avoid node i: from one bin before the
// node stops until it is up again.
func (j *checker) drainedBins(i int) []bool {
	out := make([]bool, j.bins()+1)
	for _, e := range j.events("", "stop", "kill") {
		if e.Node != i {
			continue
		}
		gone := false
		for b := max(0, j.bin(e.At)-1); b < len(out); b++ {
			if gone = gone || !j.up(i, b); gone && j.up(i, b) {
				break
			}
			out[b] = true
		}
	}
	return out
}
