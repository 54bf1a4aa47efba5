package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
)

// scenarioSections shows the runs of one scenario.
func scenarioSections(g []evidence.Outcome) []report.Section {
	r := &g[0].Run
	head := report.Section{Title: r.Scenario + ": " + r.Title}
	paragraphs := []string{r.Why, fmt.Sprintf("Topology %s: %d nodes with round trips of up to %s share %s/s with a burst of %s. Tick %s, term %s, length %s, seed %d.",
		r.Topology, len(r.Nodes), report.Seconds(r.MaxRTT), count(r.Limit), report.Seconds(r.Burst),
		report.Seconds(r.Tick), report.Seconds(r.Term), report.Seconds(r.Length), r.Seed)}
	var details []report.Section
	for i := range g {
		variant := ""
		if len(g) > 1 {
			variant = string(g[i].Run.Variant) + ": "
		}
		for _, v := range g[i].Verdicts {
			v.Claim = variant + v.Claim
			head.Claims = append(head.Claims, v)
		}
		paragraphs = append(paragraphs, sentence(variant+"the machine was too slow for reliable timing:", g[i].Run.Busy))
		for k, s := range runSections(&g[i].Run) {
			s.Title = variant + s.Title
			s.Minor = true
			s.PageOnly = true
			s.Folded = i+k > 0
			details = append(details, s)
		}
	}
	all := []report.Section{head, {
		Note: note(append(paragraphs, "The bound is checked exactly, on every arrival, not on the plotted values. "+
			"Nodes are polled at different times, so the sum of their shares may be off by the capacity in transfer.")...),
		Plots: slices.Concat(originPlots(g), sharePlots(g), reactionPlots(g)), PageOnly: true,
	}}
	if len(g) > 1 {
		all = append(all, variantSection(g))
	}
	return append(all, details...)
}

// runSections returns the report sections with the details of one run.
func runSections(r *evidence.Run) []report.Section {
	var network []string
	for _, name := range slices.Sorted(maps.Keys(r.Network)) {
		network = append(network, strings.ReplaceAll(name, "_", " ")+" "+count(r.Network[name]))
	}
	slower := fmt.Sprintf("%s arrivals took longer to the origin than the %s that the bound allows for, and are left out.",
		count(r.Origin.Slower), report.Seconds(r.Origin.Spread))
	return []report.Section{
		{Title: "Every node", Plots: nodePlots(r), Note: "Areas: admitted by class, mean of 1 s. Dotted: offered, along the upper edge " +
			"where it is more than the axis shows. Strong line: the share. Grey: the node did not respond."},
		{Title: "Resource use per node", Table: footprint(r)},
		{Title: "The busiest windows", Table: windows(r), Note: slower},
		{Title: "Requests by phase", Table: phases(r), Note: note(sentence("Network:", network))},
		{Title: "Events and faults", Table: events(r), Left: []int{1, 2, 3}},
	}
}

func count[T int64 | uint64](n T) string { return report.Count(float64(n)) }

func percent[T int64 | uint64](part, whole T) string {
	return report.Percent(float64(part), float64(whole))
}

func footprint(r *evidence.Run) report.Table {
	t := report.Table{{"node", "gossip sent/s", "received/s", "peak memory", "CPU, of one core", "peak in 1 s"}}
	for i := range min(len(r.Series), len(r.Nodes)) {
		s := &r.Series[i]
		sent, _ := rate(s.GossipSent, s.Up, r)
		received, _ := rate(s.GossipReceived, s.Up, r)
		if mean, peak := rate(s.CPU, s.Up, r); mean >= 0 && len(s.RSS) > 0 {
			t.Add(r.Nodes[i], report.Size(sent), report.Size(received), report.Size(float64(slices.Max(s.RSS))), report.Percent(mean, 1e9), report.Percent(peak, 1e9))
		}
	}
	return t
}

func windows(r *evidence.Run) report.Table {
	b := r.Origin.Bound
	t := report.Table{{"window", "peak arrivals", "allowed", "margin"}}
	for _, w := range b.Results {
		t.Add("any "+report.Seconds(w.Window), count(w.Peak), count(w.Bound), count(w.Margin))
	}
	t.Add("any length, above the budget", count(b.Level), count(b.LevelMax), count(b.LevelMax-b.Level))
	return t
}

// loadOf sums one class over all nodes, without the requests for nodes that were down.
func loadOf(r *evidence.Run, class, phase int) load.Cell {
	sum := r.Load.Sum(class*len(r.Nodes), (class+1)*len(r.Nodes), phase)
	sum.Offered -= sum.Away
	return sum
}

func phases(r *evidence.Run) report.Table {
	t := report.Table{{"phase, class", "offered", "admitted", "refused", "failed", "served", "worst p99, admitted", "worst p99, refused"}}
	for p, phase := range r.Load.Phases {
		for k, class := range r.Classes {
			if s := loadOf(r, k, p); s.Offered > 0 {
				t.Add(phase+", "+class, count(s.Offered), count(s.Admitted), count(s.Refused), count(s.Failed()),
					percent(s.Admitted, s.Offered), report.Seconds(s.AdmittedLatency.P99), report.Seconds(s.RefusedLatency.P99))
			}
		}
	}
	return t
}

func events(r *evidence.Run) report.Table {
	names := func(nodes ...int) string {
		var some []string
		for i, name := range r.Nodes {
			if slices.Contains(nodes, i) {
				some = append(some, name)
			}
		}
		return strings.Join(some, " ")
	}
	all := slices.Clone(r.Events)
	for _, b := range r.Bands {
		all = append(all, evidence.Event{At: b.From, Node: -1, Kind: "fault: " + b.Kind,
			Text: fmt.Sprintf("%s, until %s: %s", b.Label, report.Seconds(b.To), cmp.Or(names(b.Nodes...), "all"))})
	}
	slices.SortStableFunc(all, func(a, b evidence.Event) int { return cmp.Compare(a.At, b.At) })
	t := report.Table{{"at", "node", "what", ""}}
	for _, e := range all {
		t.Add(report.Trimmed(e.At.Seconds(), 2)+" s", names(e.Node), e.Kind, e.Text)
	}
	return t
}
