package drill

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/sim/report"
)

// noticeable is the smallest difference from the central limiter that is worth a finding.
const noticeable = 0.05

// Finding is something that the operator should know about one limit.
type Finding struct {
	Limit  string   `json:"limit"`
	Phases []string `json:"phases"`
	// Text describes the first of the phases.
	Text string `json:"text"`
	// Setting is the field that changes the result. It is empty if the fault is in Subak.
	Setting string `json:"setting"`
	Broken  bool   `json:"broken"`
}

// findings returns one finding for each setting.
func (p *Plan) findings(l limit, results LimitReport) (all []Finding) {
	for i, r := range results.Results {
		f := Finding{Limit: results.Kind + " " + results.Name, Phases: []string{r.Phase}, Broken: r.broken()}
		if f.Broken {
			f.Text, f.Setting = p.blame(&p.Phases[i], r)
		} else {
			f.Text, f.Setting = l.advise(&p.Phases[i], r)
		}
		at := slices.IndexFunc(all, func(o Finding) bool { return o.Setting == f.Setting && o.Broken == f.Broken })
		switch {
		case f.Text == "":
		case at >= 0:
			all[at].Phases = append(all[at].Phases, r.Phase)
		default:
			all = append(all, f)
		}
	}
	return all
}

// blame explains a broken guarantee.
func (p *Plan) blame(ph *Phase, r Result) (text, setting string) {
	const bug = "No setting allows that, so please report it with this file"
	if !r.Exceeded {
		return fmt.Sprintf("%s, which is below its guarantee. %s", r.comparison(), bug), ""
	}
	w := r.Fullest
	text = fmt.Sprintf("within %.0f s the origin got %s of the bound", w.Seconds, report.Percent(float64(w.Units), float64(w.Bound)))
	if p.regroups() && ph.partitions() {
		return text + ", because with regroup a side of a partition takes the whole limit while the other still serves. With refuse, the limit holds", "membership.without_majority"
	}
	return text + ". " + bug, ""
}

func (r Result) served() string {
	return report.Percent(float64(r.FirstClass.Served), float64(r.FirstClass.Sent))
}

func (r Result) servedByCentral() string {
	return report.Percent(float64(r.FirstClass.Central), float64(r.FirstClass.Sent))
}

func (r Result) servesFewer() bool {
	s := r.FirstClass
	return float64(s.Central-s.Served) > max(noticeable*float64(s.Sent), shortfallRequests)
}

// countable reports whether the phase had enough requests that one of them makes no noticeable difference.
func (r Result) countable() bool { return noticeable*float64(r.requests) > shortfallRequests }

func (r Result) comparison() string {
	return fmt.Sprintf("the first class gets %s of its requests instead of %s", r.served(), r.servedByCentral())
}
