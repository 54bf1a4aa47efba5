package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

// An absent node shows in the status as a member that is not live, as missing capacity of every
// budget, and as an alarm at every peer. This file makes one problem of all that.

// absences has the problems of the nodes that do not contribute their part of the limits.
type absences struct {
	problems []problem
	nodes    map[string]bool // those that the problems name
}

func absencesOf(in Input) absences {
	a := absences{nodes: map[string]bool{}}
	a.addMissingCapacity(in)
	a.addIdleParts(in.Status)
	a.addOtherMembers(in.Status)
	for _, alarm := range in.Status.Alarms {
		if alarm.Kind == api.AlarmUnreachable && len(alarm.Losses) > 0 && len(a.problems) > 0 {
			a.problems[0].Words += " Some counts may be only there, so exports are lower bounds for now, but nothing is lost if those nodes return."
		}
	}
	return a
}

// addMissingCapacity adds a problem for each cause. It gives the figures of the first budget.
func (a *absences) addMissingCapacity(in Input) {
	s, frozen := in.Status, frozenNodes(in)
	seen := map[api.Cause]bool{}
	for i := range s.Budgets {
		b := &s.Budgets[i]
		for _, idle := range b.Idle {
			onlyFrozen := idle.Cause == api.CauseWithheld && !slices.ContainsFunc(idle.Nodes, func(node string) bool { return !slices.Contains(frozen, node) })
			if onlyFrozen { // they have a problem of their own
				continue
			}
			if !seen[idle.Cause] {
				a.problems = append(a.problems, missingCapacity(in, b, idle))
			}
			seen[idle.Cause] = true
			for _, node := range idle.Nodes {
				a.nodes[node] = true
			}
		}
	}
}

func missingCapacity(in Input, b *api.Budget, idle api.Idle) problem {
	words := fmt.Sprintf("%s since %s, so %s of the %s of budget %s is %s", idle.Clause(), api.TimeWords(idle.Since, in.Status.Time),
		api.RateWords(idle.Rate, b.ShownUnit()), api.RateWords(b.Limit, b.ShownUnit()), b.ShownName(), idle.Effect)
	if others := summaryOf(in.Status).Idle.Count - 1; others > 0 {
		words += ", as is a part of " + countWords(others, "other budget")
	}
	title := idle.Clause()
	if len(idle.Nodes) > namesShown {
		title = countWords(len(idle.Nodes), "node") + " are " + idle.State
	}
	p := newProblem("idle", api.LevelWarn, title, words, unlessRetiring(in.Status, idle.Nodes, idle.Remedy))
	if idle.Cause.MayBeInUse() {
		p.Kind = "missing"
	}
	if !slices.Contains([]api.Cause{api.CauseStopping, api.CauseStopped, api.CauseStarting, api.CauseChange}, idle.Cause) {
		p.Level = api.LevelBad
	}
	// A node that answers knows better than its peers what it waits for.
	for i := range in.Reports {
		if r := &in.Reports[i]; r.Health.Unready != "" && idle.Cause != api.CauseStopping && slices.Contains(idle.Nodes, r.Node) {
			why := r.Health.Readiness
			p.ifGone, why.IfGone = why.IfGone, ""
			p.Words += fmt.Sprintf(" %s is not ready: %s", r.Node, sentence(why.String()))
			break
		}
	}
	return p
}

// idlePartsOf returns nil while the conserved key limits are whole.
func idlePartsOf(s *api.Status) *api.IdleParts {
	if s.Keys == nil {
		return nil
	}
	return s.Keys.Conserved
}

// addIdleParts adds the nodes whose parts of the conserved key limits are missing.
func (a *absences) addIdleParts(s *api.Status) {
	idle := idlePartsOf(s)
	if idle == nil {
		return
	}
	cost := fmt.Sprintf("%s of what each key has left under %s%s is out of reach",
		percentWords(idle.Part), byCount(len(idle.Limits), "key limit ", "the key limits "), listWords(idle.Limits))
	if !slices.ContainsFunc(idle.Nodes, func(node string) bool { return !a.nodes[node] }) {
		a.problems[0].Words += " Also, " + cost + "."
		return
	}
	names := listWords(idle.Nodes)
	title := names + byCount(len(idle.Nodes), " is ", " are ") + api.DownWords
	remedy := api.Remedy{Advice: "Start " + names + ", or check the network: a node that is only cut off still serves its own part, and must not be forgotten. " + idle.Remedy.Advice, Command: idle.Remedy.Command}
	stopped := stoppedNodes(s)
	switch {
	case !slices.ContainsFunc(idle.Nodes, func(node string) bool { return !slices.Contains(stopped, node) }):
		title = names + byCount(len(idle.Nodes), " is ", " are ") + string(api.CauseStopped)
		remedy.Advice = "Start " + names + " again. " + idle.Remedy.Advice
	case !slices.ContainsFunc(s.Members, func(m api.Member) bool { return !m.Live && !m.Self && slices.Contains(idle.Nodes, m.Name) }):
		title = names + byCount(len(idle.Nodes), " gossips but shares ", " gossip but share ") + "no key counts"
		remedy = api.Remedy{Advice: "Open UDP on the gossip port. To test it, run there:", Command: "subak doctor"}
	}
	remedy.Advice = strings.TrimSpace(remedy.Advice)
	a.problems = append(a.problems, newProblem("missing", api.LevelBad, title, title+", so "+cost, unlessRetiring(s, idle.Nodes, remedy)))
	for _, node := range idle.Nodes {
		a.nodes[node] = true
	}
}

// stoppedNodes returns the members that have shut down cleanly, even if their last message is still recent.
func stoppedNodes(s *api.Status) (names []string) {
	for i := range s.Members {
		if m := &s.Members[i]; m.Listed && m.Gossip == "left" {
			names = append(names, m.Name)
		}
	}
	return names
}

// addOtherMembers adds the absent members that cost no capacity, because it was taken over or because
// there are no budgets.
func (a *absences) addOtherMembers(s *api.Status) {
	if s.Provisional || s.Quarantine > 0 { // the peers' messages may not have arrived yet
		return
	}
	type absence struct {
		state    string
		retiring bool
	}
	var all groups[absence]
	for i := range s.Members {
		if m := &s.Members[i]; m.Listed && !m.Live && !m.Self && !a.nodes[m.Name] {
			all.add(absence{cmp.Or(m.State, m.Note), m.Retiring}, m.Name, fault.Fault{What: m.Note})
			a.nodes[m.Name] = true
		}
	}
	for _, g := range all {
		subject := g.names() + byCount(len(g.nodes), " is ", " are ")
		level := api.LevelBad
		if g.id.state == string(api.CauseStopped) || g.id.state == string(api.CauseStarting) {
			level = api.LevelWarn
		}
		remedy := api.Remedy{Advice: "Start " + g.names() + ", or check the network. To see what this node reaches:", Command: "subak members"}
		if g.id.state == string(api.CauseStopped) {
			remedy = api.Remedy{Advice: "Start " + g.names() + " again."}
		}
		a.problems = append(a.problems, newProblem("missing", level, subject+g.id.state, subject+g.fault.What, unlessRetiring(s, g.nodes, remedy)))
	}
}

// unlessRetiring returns the remedy for absent nodes, unless a deploy is about to remove all of them.
func unlessRetiring(s *api.Status, nodes []string, remedy api.Remedy) api.Remedy {
	isRetiring := func(node string) bool {
		return slices.ContainsFunc(s.Members, func(m api.Member) bool { return m.Name == node && m.Retiring })
	}
	if len(nodes) == 0 || slices.ContainsFunc(nodes, func(node string) bool { return !isRetiring(node) }) {
		return remedy
	}
	return api.Remedy{Advice: "This node's file removes " + listWords(nodes) + ". Finish its deploy or, if the file is outdated, replace it."}
}

// cutOffProblems reports the nodes that some peers cannot reach, although the judging node can.
func cutOffProblems(in Input, absent absences) (list []problem) {
	var all groups[string]
	eachAlarm(in, func(node string, a *Alarm) {
		if lost := slices.DeleteFunc(slices.Clone(a.Unreachable), func(name string) bool { return absent.nodes[name] }); len(lost) > 0 {
			all.add(strings.Join(lost, " "), node, fault.Fault{What: listWords(lost)})
		}
	})
	for _, g := range all {
		title := g.names() + " cannot reach " + g.fault.What
		list = append(list, newProblem("alarm", api.LevelBad, title, title+", so they do not share capacity",
			api.Remedy{Advice: "Repair the network (UDP and TCP on the gossip port). To test it, run there:", Command: "subak doctor"}))
	}
	return list
}
