package judge

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// who describes the class and the nodes of a claim.
func (j *judge) who(c *scenario.Claim) string {
	what := "requests"
	if c.Class != "" {
		what = c.Class
	}
	if len(c.Nodes) > 0 {
		what += " at " + j.list(j.nodes(c.Nodes))
	}
	return what
}

// served judges what part of the requests to nodes that were up was admitted.
func (j *judge) served(c *scenario.Claim) report.Claim {
	claim := j.who(c) + " served" + during(c.Phase)
	limit := "at least " + part(c.Least)
	offered, admitted := j.service(c.Nodes, c.Class, j.phase(c.Phase))
	if offered == 0 {
		return untested(claim, limit, "nothing was offered")
	}
	got := admitted / offered
	return report.Claim{
		Claim: claim, Bound: limit, Kept: got >= fraction(c.Least),
		Measured: fmt.Sprintf("%s of %s", percent(got), count(int64(offered))),
	}
}

// service sums what was offered to nodes that were up, and what they admitted.
func (j *judge) service(nodes []string, class string, w span) (offered, admitted float64) {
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

// idle judges the unused part of the limit in seconds whose demand reached it. Insurance is
// unused on purpose and does not count.
func (j *judge) idle(c *scenario.Claim) report.Claim {
	claim := "part of the limit left unused" + during(c.Phase) + " while more was asked for"
	limit := "at most " + part(c.Most)
	insured := fraction(j.s.Budget.Insurance)
	if insured > 0 {
		limit += ", and the insurance"
	}
	w, second := j.phase(c.Phase), max(1, int(time.Second/j.r.Bin))
	could, used := 0.0, 0.0
	for b := w.from; b+second <= w.to; b += second {
		offered, admitted := j.service(nil, "", span{b, b + second})
		first, _ := j.service(nil, j.r.Classes[0], span{b, b + second})
		most := 0.0
		for k := b; k < b+second; k++ {
			most += j.limit(k) * j.r.Bin.Seconds()
		}
		if offered >= most {
			most -= min(insured*first, max(0, most-first)) // insurance is allocated after all demand of its class
			could, used = could+most, used+min(admitted, most)
		}
	}
	if could == 0 {
		return untested(claim, limit, "in no second more than the limit was offered")
	}
	got := 1 - used/could
	return report.Claim{Claim: claim, Bound: limit, Measured: percent(got), Kept: got <= fraction(c.Most)}
}

// quiet is a period in which a running node admitted none of its requests.
type quiet struct {
	node    int
	length  time.Duration
	restart bool // it began with the start of the process
}

// leastAsked is how many requests a node must refuse for a silence to count.
const leastAsked = 3

// silences returns the longest silence of node i in normal operation, and the longest that
// begins with a process start.
func (j *judge) silences(i int) (longest, afterStart quiet) {
	longest, afterStart = quiet{node: i}, quiet{node: i, restart: true}
	classes, run, asked := j.classes(""), 0, 0.0
	restart := false
	end := func() {
		worst := &longest
		if restart {
			worst = &afterStart
		}
		if length := time.Duration(run) * j.r.Bin; asked >= leastAsked && length > worst.length {
			worst.length = length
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
			end() // closes the previous life's silence
		}
		if run == 0 {
			restart = begins || b > 0 && (j.begins(i, b-1) || !j.serves(i, b-1))
		}
		run++
		asked += total(j.r.Series[i].Offered, classes, w)
	}
	end()
	return longest, afterStart
}

// begins reports whether node i was started in bin b. It reads the events, because the series
// misses a restart that takes less than a bin.
func (j *judge) begins(i, b int) bool {
	return slices.ContainsFunc(j.r.Events, func(e evidence.Event) bool {
		return e.Kind == "start" && e.Node == i && j.bin(e.At) == b
	})
}

// serves reports whether a node is up and expected to serve. A joining node is expected to
// serve once it has been ready.
func (j *judge) serves(i, b int) bool {
	if !j.up(i, b) {
		return false
	}
	if slices.Contains(j.s.Absent, j.r.Nodes[i]) {
		ready := slices.Index(j.r.Series[i].Ready, 1)
		return ready >= 0 && b >= ready
	}
	return true
}

// silenceMost is how long a node that was not restarted may admit nothing.
const silenceMost = time.Second

// silence judges how long any node was without service.
func (j *judge) silence(c *scenario.Claim) report.Claim {
	most := silenceMost
	if c.Within > 0 {
		most = c.Within
	}
	claim := "longest time in which a running node refused everything"
	limit := fmt.Sprintf("at most %s; %s after a start", duration(most), duration(j.comeback()))
	asked := false
	var worst, start quiet
	for _, i := range j.nodes(c.Nodes) {
		asked = asked || total(j.r.Series[i].Offered, j.classes(""), j.phase("")) > 0
		if a, s := j.silences(i); true {
			worst, start = longer(worst, a), longer(start, s)
		}
	}
	if !asked {
		return untested(claim, limit, "nothing was offered")
	}
	said := []string{fmt.Sprintf("%s at %s", duration(worst.length), j.r.Nodes[worst.node])}
	if start.length > 0 {
		said = append(said, fmt.Sprintf("%s after the start of %s", duration(start.length), j.r.Nodes[start.node]))
	}
	return report.Claim{
		Claim: claim, Bound: limit, Measured: strings.Join(said, "; "),
		Kept: worst.length <= most && start.length <= j.comeback(),
	}
}

func longer(a, b quiet) quiet {
	if b.length > a.length {
		return b
	}
	return a
}

// errors judges the requests that got no response or a status of 500 or above. A bin counts
// only if the node was also up in the bins before and after it.
func (j *judge) errors(c *scenario.Claim) report.Claim {
	claim := "requests to nodes that are up fail" + during(c.Phase)
	limit := "none"
	if c.Count > 0 {
		limit = "at most " + count(c.Count)
	}
	w, classes := j.phase(c.Phase), j.classes("")
	failed, offered := 0.0, 0.0
	by := map[int]float64{}
	for _, i := range j.nodes(c.Nodes) {
		leaving := j.goes(i)
		for b := w.from; b < w.to; b++ {
			if !j.up(i, b) || !j.up(i, b-1) && b > 0 || !j.up(i, b+1) && b+1 < j.bins() || leaving[b] {
				continue
			}
			offered += total(j.r.Series[i].Offered, classes, span{b, b + 1})
			by[i] += total(j.r.Series[i].Errors, classes, span{b, b + 1})
		}
		failed += by[i]
	}
	if offered == 0 {
		return untested(claim, limit, "nothing was offered")
	}
	v := report.Claim{Claim: claim, Bound: limit, Kept: failed <= float64(c.Count)}
	v.Measured = fmt.Sprintf("%s of %s", count(int64(failed)), count(int64(offered)))
	if worst := j.most(by); failed > 0 {
		v.Measured += ", most at " + j.r.Nodes[worst]
	}
	return v
}

// goes marks the bins in which the balancer avoids node i: from one bin before it stops until
// it is up again.
func (j *judge) goes(i int) []bool {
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

// most returns the node with the largest value, or the first of them in a tie.
func (j *judge) most(by map[int]float64) (worst int) {
	for i := range j.r.Nodes {
		if by[i] > by[worst] {
			worst = i
		}
	}
	return worst
}
