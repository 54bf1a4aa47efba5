package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

const problemsMax = 10

type problem struct {
	api.Problem
	title string // for the headline
	// ifGone is advice on unreachable nodes. It follows Words unless an earlier problem has it.
	ifGone string
	// isCause is set for a problem that explains why nodes are absent.
	isCause bool
}

func newProblem(kind string, level api.Level, title, words string, remedy api.Remedy) problem {
	if remedy.Command == "" {
		remedy.Advice = sentence(remedy.Advice)
	}
	return problem{Problem: api.Problem{Kind: kind, Level: level, Words: sentence(words), Remedy: remedy}, title: title}
}

// problemsOf returns the problems of all nodes: the worst first, and causes before their symptoms.
func problemsOf(in Input) []problem {
	absent := absencesOf(in)
	alarms := alarmProblems(in)
	// The asking node's network comes first, because its peers may be well.
	if own := in.Reports[0].Health.Alarms; len(own) > 0 && own[0].Kind == api.AlarmNetwork {
		alarms[0].isCause = true
	}
	eachAlarm(in, func(_ string, a *Alarm) {
		for i := range absent.problems {
			p := &absent.problems[i]
			if a.Fault.Fix == api.FixGossipKey { // such a node runs, and must not be forgotten
				p.Remedy, p.ifGone = api.Remedy{Advice: "First correct the gossip key."}, ""
			}
		}
	})
	causes := slices.DeleteFunc(slices.Clone(alarms), func(p problem) bool { return !p.isCause })
	alarms = slices.DeleteFunc(alarms, func(p problem) bool { return p.isCause })
	all := slices.Concat(brokenProblems(in.Status), causes, absent.problems, reloadProblems(in), alarms, cutOffProblems(in, absent),
		rosterProblems(in.Status), unreadyProblems(in, absent), frozenProblems(in), loweredProblems(in.Status), pausedProblems(in),
		proxyProblems(in), emptyKeyProblems(in), restartProblems(in))
	var said []api.Problem
	for i := range all {
		p := &all[i]
		if p.ifGone != "" && !HasAdvice(append(said, p.Problem), p.ifGone) {
			p.Words += " " + fault.Repair + sentence(p.ifGone)
		}
		said = append(said, p.Problem)
	}
	isWarning := func(p problem) bool { return p.Level != api.LevelBad }
	return slices.Concat(slices.DeleteFunc(slices.Clone(all), isWarning), slices.DeleteFunc(all, func(p problem) bool { return !isWarning(p) }))
}

// HasAdvice reports whether one of the problems gives a piece of advice. That on unreachable nodes can take
// five lines, and is shown only once.
func HasAdvice(problems []api.Problem, advice string) bool {
	return slices.ContainsFunc(problems, func(p api.Problem) bool { return strings.Contains(p.Words+" "+p.Line(), advice) })
}

func levelOf(problems []problem) api.Level {
	if len(problems) == 0 {
		return api.LevelOK
	}
	return problems[0].Level
}

func listed(problems []problem) []api.Problem {
	list := []api.Problem{}
	for _, p := range problems[:min(len(problems), problemsMax)] {
		list = append(list, p.Problem)
	}
	if rest := problems[len(list):]; len(rest) > 0 {
		var titles []string
		for _, p := range rest {
			titles = append(titles, p.title)
		}
		list = append(list, api.Problem{Kind: "more", Level: rest[0].Level, Words: sentence(strings.Join(api.Abbreviate(titles, namesShown), "; ")),
			Remedy: api.Remedy{Advice: "Each node lists its own problems first:", Command: "subak status"}})
	}
	return list
}

// group is the nodes that report one problem, and the fault of the first.
type group[ID comparable] struct {
	id    ID
	nodes []string
	fault fault.Fault
}

type groups[ID comparable] []group[ID]

func (all *groups[ID]) add(id ID, node string, f fault.Fault) {
	at := slices.IndexFunc(*all, func(g group[ID]) bool { return g.id == id })
	if at < 0 {
		at, *all = len(*all), append(*all, group[ID]{id: id, fault: f})
	}
	if g := &(*all)[at]; !slices.Contains(g.nodes, node) {
		g.nodes = append(g.nodes, node)
	}
}

// groupsOf groups the nodes for which faultOf returns the same problem.
func groupsOf(in Input, faultOf func(*Report) fault.Fault) (all groups[string]) {
	for i := range in.Reports {
		r := &in.Reports[i]
		if f := faultOf(r); !f.IsZero() {
			all.add(identityOf(f), r.Node, f)
		}
	}
	return all
}

func (g *group[ID]) names() string { return listWords(slices.Sorted(slices.Values(g.nodes))) }

// located begins a node's words with the group's nodes, unless the cluster has no other node.
func (g *group[ID]) located(in Input, words string) string {
	if len(in.Status.Members) < 2 && len(in.Reports) < 2 {
		return words
	}
	return "At " + g.names() + ": " + words
}

// alarmProblems returns one problem for each cause. A node's disk or clock raises an alarm at every
// peer, and a node with a wrong clock blames all its peers in turn.
func alarmProblems(in Input) (list []problem) {
	type blame struct {
		kind api.AlarmKind
		node string
	}
	blamed := map[blame]int{}
	eachAlarm(in, func(_ string, a *Alarm) { blamed[blame{a.Kind, a.Peer}]++ })
	type cause struct {
		blame
		fault string // only for an alarm that blames no node
	}
	var all groups[cause]
	eachAlarm(in, func(node string, a *Alarm) {
		own := blamed[blame{a.Kind, node}]
		switch {
		case a.Kind == api.AlarmUnreachable, a.Peer != "" && own > blamed[blame{a.Kind, a.Peer}]:
		case a.Peer != "" || own > 0:
			all.add(cause{blame: blame{a.Kind, cmp.Or(a.Peer, node)}}, cmp.Or(a.Peer, node), a.Fault)
		default:
			all.add(cause{blame{kind: a.Kind}, identityOf(a.Fault)}, node, a.Fault)
		}
	})
	for _, g := range all {
		p := newProblem("alarm", api.LevelBad, fmt.Sprintf("Alarm %q at %s", g.id.kind, g.names()), g.located(in, g.fault.What), remedyOf(g.fault))
		if g.id.kind == api.AlarmUnstable { // its words begin with the node's name
			p.Words, p.isCause = sentence(g.fault.What), true
		}
		list = append(list, p)
	}
	return list
}

func eachAlarm(in Input, visit func(node string, a *Alarm)) {
	for i := range in.Reports {
		r := &in.Reports[i]
		for k := range r.Health.Alarms {
			visit(r.Node, &r.Health.Alarms[k])
		}
	}
}

func reloadProblems(in Input) (list []problem) {
	for _, g := range groupsOf(in, func(r *Report) fault.Fault { return r.Health.ReloadFault }) {
		remedy := remedyOf(g.fault)
		if remedy.Command == "" { // otherwise the node knows a better command
			remedy.Advice = strings.TrimSpace(remedy.Advice + " Correct the file at " + g.names() + ", and reload it with SIGHUP. To check it first:")
			remedy.Command = "subak config check FILE"
		}
		list = append(list, newProblem("reload", api.LevelBad, "The file is not in force at "+g.names(), g.located(in, g.fault.What), remedy))
	}
	return list
}

func restartProblems(in Input) (list []problem) {
	for _, g := range groupsOf(in, func(r *Report) fault.Fault { return fault.Fault{What: strings.Join(r.Health.NeedRestart, ", ")} }) {
		list = append(list, newProblem("restart", api.LevelWarn, "A restart is due at "+g.names(),
			g.located(in, "these changes need a restart: "+g.fault.What), api.Remedy{Advice: "Restart one node at a time."}))
	}
	return list
}

func unreadyProblems(in Input, absent absences) (list []problem) {
	unexplained := func(r *Report) fault.Fault {
		if absent.nodes[r.Node] {
			return fault.Fault{}
		}
		return r.Health.Readiness
	}
	for _, g := range groupsOf(in, unexplained) {
		state, level, why := "not ready", api.LevelBad, g.fault.What
		if g.id == api.Stopping {
			state, level, why = "stopping", api.LevelWarn, "new requests should go to other nodes"
		}
		title := g.names() + byCount(len(g.nodes), " is ", " are ") + state
		p := newProblem("unready", level, title, title+": "+why, remedyOf(g.fault))
		p.ifGone = g.fault.IfGone
		list = append(list, p)
	}
	return list
}

func nodesWith(in Input, has func(*Health) bool) (nodes []string) {
	for i := range in.Reports {
		if has(&in.Reports[i].Health) {
			nodes = append(nodes, in.Reports[i].Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

func frozenNodes(in Input) []string { return nodesWith(in, func(h *Health) bool { return h.Frozen }) }

func frozenProblems(in Input) []problem {
	nodes := frozenNodes(in)
	if len(nodes) == 0 {
		return nil
	}
	title := listWords(nodes) + byCount(len(nodes), " is", " are") + " frozen"
	return []problem{newProblem("frozen", api.LevelWarn, title, title+". A frozen node uses only its own part of each limit, and neither lends nor borrows",
		api.Remedy{Advice: "To end that, run there:", Command: "subak unfreeze"})}
}

func pausedProblems(in Input) []problem {
	nodes := nodesWith(in, func(h *Health) bool { return h.Paused > 0 })
	if len(nodes) == 0 {
		return nil
	}
	var connections int64
	for i := range in.Reports {
		connections += in.Reports[i].Health.Paused
	}
	words := fmt.Sprintf("%s %s paused %s with too many refusals, so the flood is larger than its refusals show",
		listWords(nodes), byCount(len(nodes), "has", "have"), countWords(int(connections), "connection"))
	return []problem{newProblem("paused", api.LevelWarn, "Connections are paused at "+listWords(nodes), words, api.Remedy{})}
}

func summaryOf(s *api.Status) *api.Summary {
	if s.Summary != nil {
		return s.Summary
	}
	return s.Summarize()
}

// brokenProblems ignores a change in progress, during which the shares may exceed the new limit.
func brokenProblems(s *api.Status) []problem {
	over := summaryOf(s).Over
	if over.Count == 0 || !s.Epoch.Active {
		return nil
	}
	return []problem{newProblem("broken", api.LevelBad, "Over budget: "+over.String(), "The live nodes enforce more than the limit of "+over.String(),
		api.Remedy{Advice: "This is a bug; please report it. To confine each node to its own part, run there:", Command: "subak freeze"})}
}

func loweredProblems(s *api.Status) (list []problem) {
	const shown = 3
	for i := range s.Budgets {
		if b := &s.Budgets[i]; b.Lowered() && len(list) < shown {
			list = append(list, newProblem("lowered", api.LevelWarn, "The limit of "+b.ShownName()+" is lowered", b.ShownName()+": "+b.Adapt.Words,
				api.Remedy{Advice: "Repair the origin; the limit then recovers by itself."}))
		}
	}
	if more := summaryOf(s).Lowered.Count - len(list); more > 0 && len(list) > 0 {
		list[len(list)-1].Words += " The same holds for " + countWords(more, "other budget") + "."
	}
	return list
}

// rosterProblems reports why no node can join or leave.
func rosterProblems(s *api.Status) []problem {
	m := s.Membership
	if m == nil || len(m.Faults) == 0 {
		return nil
	}
	title := "The roster is stuck"
	if !m.Majority {
		title = s.Node + " does not reach a majority"
	}
	var sentences []string
	var ifGone string
	for _, f := range m.Faults {
		ifGone, f.IfGone = cmp.Or(ifGone, f.IfGone), ""
		sentences = append(sentences, sentence(f.String()))
	}
	p := newProblem("roster", api.LevelBad, title, strings.Join(sentences, " "), api.Remedy{})
	p.ifGone = ifGone
	return []problem{p}
}
