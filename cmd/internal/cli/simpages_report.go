package cli

import (
	"fmt"
	"math"
	"time"

	"github.com/subak-io/subak/internal/sim/service"
	"github.com/subak-io/subak/internal/sim/visitors"
)

// pagesTolerance is the part of a class's pages by which two results may differ and still count as
// about the same.
const pagesTolerance = 0.02

// pagesReport is the output of subak sim pages.
type pagesReport struct {
	Budget          string       `json:"budget"`
	Limit           string       `json:"limit"`
	Mode            string       `json:"mode"`
	Nodes           []string     `json:"nodes"`
	RoundTripMillis int64        `json:"longest_round_trip_ms"`
	Traffic         string       `json:"traffic"`
	Flood           string       `json:"flood"`
	NoWait          bool         `json:"no_wait"`
	Seed            uint64       `json:"seed"`
	Seconds         float64      `json:"duration_seconds"`
	Classes         []pagesClass `json:"classes"` // those that have pages
	InUse           struct {
		Cluster float64 `json:"cluster"`
		Central float64 `json:"central"`
	} `json:"limit_in_use_percent"`
	Verdict string `json:"verdict"`
}

type pagesClass struct {
	Name     string       `json:"name"`
	Pages    int          `json:"pages"`
	Requests int          `json:"requests"`
	Cluster  pagesOutcome `json:"cluster"`
	Central  pagesOutcome `json:"central"`
}

type pagesOutcome struct {
	Whole      int   `json:"whole_pages"`
	Served     int   `json:"served_requests"`
	WaitMillis int64 `json:"p95_wait_ms"`
}

func (r *pagesReport) fill(t *service.Trial, classes []string, cluster, central service.Result) {
	outcome := func(t *visitors.Tally) pagesOutcome {
		return pagesOutcome{t.Whole, t.Served, t.Wait(95).Round(time.Millisecond).Milliseconds()}
	}
	for k, name := range classes {
		var many, one visitors.Tally
		for i, g := range t.Groups {
			if g.Class == k {
				many.Add(&cluster.Groups[i])
				one.Add(&central.Groups[i])
			}
		}
		if one.Pages > 0 {
			r.Classes = append(r.Classes, pagesClass{name, one.Pages, one.Requests, outcome(&many), outcome(&one)})
		}
	}
	r.InUse.Cluster, r.InUse.Central = math.Round(1000*cluster.Used)/10, math.Round(1000*central.Used)/10
	r.Verdict = pagesVerdict(r.Classes)
}

// pagesVerdict judges the class in which the cluster is furthest behind the central limiter or, if
// it is behind in none, the first class.
func pagesVerdict(classes []pagesClass) string {
	behind := func(c pagesClass) float64 { return float64(c.Central.Whole-c.Cluster.Whole) / float64(c.Pages) }
	c := classes[0]
	for _, other := range classes {
		if behind(other) > max(behind(c), pagesTolerance) {
			c = other
		}
	}
	pages := count(c.Pages, "page", "pages")
	if len(classes) > 1 {
		pages += " of class " + c.Name
	}
	switch broken := c.Pages - c.Central.Whole; {
	case behind(c) > pagesTolerance:
		return fmt.Sprintf("The cluster does worse than one central limiter: it breaks %d of %s, against %d.", c.Pages-c.Cluster.Whole, pages, broken)
	case behind(c) < -pagesTolerance:
		return fmt.Sprintf("The cluster does better than one central limiter: it breaks %d of %s, against %d.", c.Pages-c.Cluster.Whole, pages, broken)
	case float64(broken) > pagesTolerance*float64(c.Pages):
		return fmt.Sprintf("The budget is too small for this traffic: even one central limiter breaks %d of %s.", broken, pages)
	}
	return "The cluster serves about as many whole pages as one central limiter."
}

func (r *pagesReport) page() *page {
	p := &page{}
	p.labelled("budget", fmt.Sprintf("%s, %s over %s, round trips of up to %dms", r.Budget, r.Limit, count(len(r.Nodes), "node", "nodes"), r.RoundTripMillis))
	p.labelled("traffic", r.Traffic)
	p.labelled("flood", r.Flood)
	if r.NoWait {
		p.labelled("waiting", "off")
	}
	var rows [][]string
	for _, c := range r.Classes {
		row := func(what string, cell func(pagesOutcome) string) {
			rows = append(rows, []string{c.Name, what, cell(c.Cluster), cell(c.Central)})
			c.Name = ""
		}
		row(fmt.Sprintf("whole pages, of %d", c.Pages), func(o pagesOutcome) string { return percentDown(o.Whole, c.Pages) })
		row(fmt.Sprintf("requests served, of %d", c.Requests), func(o pagesOutcome) string { return percentDown(o.Served, c.Requests) })
		row("p95 wait", func(o pagesOutcome) string { return fmt.Sprintf("%dms", o.WaitMillis) })
	}
	rows = append(rows, []string{"all", "limit in use", percent(r.InUse.Cluster, 100), percent(r.InUse.Central, 100)})
	p.line("")
	p.table("  ", []string{"CLASS", "RESULT", ">CLUSTER", ">ONE CENTRAL LIMITER"}, rows)
	p.line("\n%s", r.Verdict)
	return p
}

// percentDown rounds down, so that 100.0% means all.
func percentDown(part, whole int) string { return percent(float64(1000*part/whole), 1000) }
