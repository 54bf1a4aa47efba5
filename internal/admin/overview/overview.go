// Package overview answers an operator's first questions about a cluster: who is refused, where, why,
// and what to do.
//
// Each node contributes a [Report], and [Judge] turns the reports into an [api.Overview]. All judging
// and all wording happen here, so the dashboard and the commands only print the result.
//
//	report.go     what a node contributes; health.go has its problems
//	limits.go     the limits in force
//	refusals.go   the table of refusals; reasons.go explains its rows
//	problems.go   the problems of all nodes, each cause once; absences.go has those of absent nodes
//	miscounts.go  the warnings that a limit counts other requests than were meant
//	change.go     the change that may have caused the refusals
//	chart.go      which limit the chart shows, and which part of its past is unknown
//	matches.go    the table of the requests that each limit and rule has matched
//	status.go     the overview that one node's status allows
//
// The functions are pure. Rates are per second.
package overview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// Span is the longest period over which a report averages. It is short, so that the overview is right
// soon after a flood has begun or ended.
const Span = 10 * time.Second

// Input is what an overview is made from.
type Input struct {
	// Status is that of the node that judges. It needs no figures for individual nodes.
	Status *api.Status
	// Reports begins with that node's own.
	Reports []Report
	// Missing lists the nodes that have no report.
	Missing []string
	History []api.PastChange
	// Presences has the peers that the judging node has seen running. Only the chart needs them.
	Presences []Presence
}

// Judge returns the overview, without a chart.
func Judge(in Input) api.Overview {
	o := api.Overview{Seconds: int(Span / time.Second), Nodes: len(in.Reports), Missing: someOf(in.Missing, namesMax)}
	for i := range in.Reports {
		o.Requests.Add(in.Reports[i].Requests)
	}

	t := newTable(in)
	problems := problemsOf(in)
	o.Limits = limitsOf(in.Status)
	o.Problems = listed(problems)
	o.Change = t.suspect.describe(in.Status.Time)
	o.Refusals, o.Omitted = t.listed()
	o.Level = worse(levelOf(problems), t.level())
	o.Headline = headline(problems, t, &o)
	o.Totals = totalsWords(in, t, &o)
	return o
}

func worse(a, b api.Level) api.Level {
	if a == api.LevelBad || b == api.LevelOK {
		return a
	}
	return b
}

// headline names the worst problem and the largest refusals. A problem that is only a warning gives
// way to refusals.
func headline(problems []problem, t *table, o *api.Overview) string {
	traffic := t.headline(o)
	if len(problems) == 0 || levelOf(problems) != api.LevelBad && t.level() != api.LevelOK {
		return traffic
	}
	return problemsTitle(problems, "") + " " + traffic
}

func problemsTitle(problems []problem, none string) string {
	switch len(problems) {
	case 0:
		return none
	case 1:
		return problems[0].title + "."
	}
	return fmt.Sprintf("%s, and %s.", problems[0].title, countWords(len(problems)-1, "more problem"))
}

func (t *table) headline(o *api.Overview) string {
	at := slices.IndexFunc(t.rows, func(r *row) bool { return !r.Shadow })
	if at < 0 && o.Requests.Refused == 0 {
		nothing := "Nothing is refused"
		if len(emptyKeysOf(t.in)) > 0 { // its warning outlasts the refusals
			nothing += " now"
		}
		if o.Missing.Count > 0 {
			nothing += " at the nodes that answer"
		}
		if len(t.rows) > 0 {
			return fmt.Sprintf("%s, but without shadow mode %s would be: %s.", nothing, t.rate(t.rows[0]), t.who(t.rows[0]))
		}
		return nothing + "."
	}
	total := rateWords(o.Requests.Refused, t.unit)
	part := fmt.Sprintf(" (%s)", percentWords(o.Requests.Refused/(o.Requests.Admitted+o.Requests.Refused)))
	if at < 0 {
		return total + " refused" + part + "."
	}
	if o.Requests.Refused == 0 { // only units other than requests were counted
		total, part = t.rate(t.rows[at]), ""
	}
	if slices.ContainsFunc(t.in.Reports, func(r Report) bool { return r.Health.Paused > 0 || r.ProxiesRepeat }) {
		total = "At least " + total
	}
	words := fmt.Sprintf("%s refused%s: %s", total, part, t.mainly(t.rows[at]))
	if t.suspect.isFresh(t.in.Status.Time) {
		words += ", after a recent change"
	}
	return words + "."
}

// mainly describes the refusals by their largest row, or by that row's limit if it has no large row.
func (t *table) mainly(first *row) string {
	const most, all = 0.75, 0.98
	var ofLimit row
	var sum float64
	var classes []string
	for _, r := range t.rows {
		if !r.Shadow {
			sum += r.weight
		}
		if !r.Shadow && r.Subject == first.Subject {
			ofLimit.add(r)
			classes = append(classes, r.Class)
		}
	}
	words, weight := t.who(first), first.weight
	if weight < most*ofLimit.weight {
		who := "several keys"
		if first.Kind != api.OfKeyLimit {
			who = "classes " + shorten(listWords(slices.Compact(slices.Sorted(slices.Values(classes)))), headlineNameLength)
		}
		words, weight = t.sentenceAbout(who, first.Subject, &ofLimit), ofLimit.weight
	}
	switch {
	case weight >= all*sum:
		return words
	case weight > sum/2:
		return "mostly " + words
	}
	return "among others " + words
}

func (t *table) who(r *row) string {
	return t.sentenceAbout(r.who(headlineNameLength, t.budget(r.Subject)), r.Subject, r)
}

func (t *table) sentenceAbout(who string, limit Subject, r *row) string {
	return fmt.Sprintf("%s of %s, at %s", who, shortenName(t.limitName(limit), headlineNameLength), t.whereBriefly(r))
}

func totalsWords(in Input, t *table, o *api.Overview) string {
	words := []string{fmt.Sprintf("In the last %d s, %s admitted %s and refused %s.",
		o.Seconds, nodesWords(o.Nodes, o.Missing.Count), rateWords(o.Requests.Admitted, t.unit), rateWords(o.Requests.Refused, t.unit))}
	if len(in.Missing) > 0 {
		words = append(words, "No figures from "+listWords(in.Missing)+".")
	}
	if slices.ContainsFunc(in.Reports, func(r Report) bool { return r.ProxiesRepeat }) {
		words = append(words, repeatsWords)
	}
	if latest, ago := latestRefusals(in.Reports); len(t.rows) == 0 && latest.Name != "" {
		words = append(words, fmt.Sprintf("The last refusals were %s, by %s.", agoWords(ago), t.limitName(latest)))
	}
	return strings.Join(words, " ")
}

// latestRefusals returns the limit that last refused at any node, and when.
func latestRefusals(reports []Report) (latest Subject, ago time.Duration) {
	for i := range reports {
		r := &reports[i]
		if since := time.Duration(r.LatestSeconds) * time.Second; r.Latest.Name != "" && (latest.Name == "" || since < ago) {
			latest, ago = r.Latest, since
		}
	}
	return latest, ago
}
