package overview

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

// v0.8.0 and earlier releases describe their problems and changes only in sentences. This file recovers
// the parts that later releases send, and is the only one here that parses messages. Those releases'
// wording is fixed, so it need not follow ours.

// withParts returns in with the parts of every node's faults.
func withParts(in Input) Input {
	if !slices.ContainsFunc(in.Reports, lacksParts) {
		return in
	}
	in.Reports = slices.Clone(in.Reports)
	ids := map[string]string{} // by gist, so that an older node's problem joins the same one of a newer node
	for i := range in.Reports {
		r := &in.Reports[i]
		eachFault(&r.Health, func(words string, f *fault.Fault) {
			if !f.IsZero() {
				ids[gist(r.Node, words)] = identityOf(*f)
			}
		})
	}
	for i := range in.Reports {
		r := &in.Reports[i]
		r.Health.Alarms = slices.Clone(r.Health.Alarms)
		eachFault(&r.Health, func(words string, f *fault.Fault) {
			if !f.IsZero() {
				return
			}
			g := gist(r.Node, words)
			*f = parseFault(words).WithID(cmp.Or(ids[g], g))
			if f == &r.Health.ReloadFault && f.Fix == "" {
				*f = parseOwnCommand(*f)
			}
		})
	}
	return in
}

func lacksParts(r Report) (lacks bool) {
	eachFault(&r.Health, func(_ string, f *fault.Fault) { lacks = lacks || f.IsZero() })
	return lacks
}

func eachFault(h *Health, visit func(words string, f *fault.Fault)) {
	for i := range h.Alarms {
		if a := &h.Alarms[i]; a.Words != "" {
			visit(a.Words, &a.Fault)
		}
	}
	if len(h.Reload) > 0 {
		visit(strings.Join(h.Reload, ". "), &h.ReloadFault)
	}
	if h.Unready != "" {
		visit(h.Unready, &h.Readiness)
	}
}

var digits = regexp.MustCompile(`\d+`)

// gist removes from a node's words what differs between nodes that have the same problem: the node's
// name, times and counts.
func gist(node, words string) string {
	name := regexp.MustCompile(`\b` + regexp.QuoteMeta(strings.ToValidUTF8(node, "")) + `\b`)
	return digits.ReplaceAllString(name.ReplaceAllString(words, ""), "")
}

// parseFault separates the advice at the end of a message. A message with several fixes stays whole.
func parseFault(words string) fault.Fault {
	const fixMark, repairMark = "; fix: ", " If they run, repair the network. "
	if what, ifGone, found := strings.Cut(words, repairMark); found {
		return fault.Fault{What: what, IfGone: ifGone}
	}
	if strings.Count(words, fixMark) != 1 {
		return fault.Fault{What: words}
	}
	what, fix, _ := strings.Cut(words, fixMark)
	return fault.Fault{What: what, Fix: fix}
}

// parseOwnCommand separates the last sentence of a failed reload, if it ends with a command.
func parseOwnCommand(f fault.Fault) fault.Fault {
	own := parseRemedy(f.What)
	if at := strings.LastIndex(own.Advice, ". "); at >= 0 && own.Command != "" {
		f.What, f.Fix, f.Command = own.Advice[:at], strings.TrimSuffix(own.Advice[at+2:], ":"), own.Command
	}
	return f
}

// parseRemedy separates the command with which a text of advice may end.
func parseRemedy(advice string) api.Remedy {
	if at := strings.LastIndex(advice, ": subak "); at >= 0 && !strings.Contains(advice[at:], ". ") && !strings.Contains(advice[at:], ", ") {
		return api.Remedy{Advice: advice[:at+1], Command: advice[at+2:]}
	}
	return api.Remedy{Advice: advice}
}

// ReadinessOf returns the parts of a node's reason for being ready or not.
func ReadinessOf(s *api.Status) fault.Fault {
	if !s.Readiness.IsZero() {
		return s.Readiness
	}
	if strings.HasPrefix(s.Reason, "quarantine") {
		return parseFault(s.Reason).WithID(api.InQuarantine)
	}
	return parseFault(s.Reason)
}

// statusWithParts returns the status of a node that gave no overview, with the parts that its JSON lacks.
func statusWithParts(s api.Status) *api.Status {
	s.Budgets, s.Members = slices.Clone(s.Budgets), slices.Clone(s.Members)
	for i := range s.Budgets {
		b := &s.Budgets[i]
		b.Idle = slices.Clone(b.Idle)
		for k := range b.Idle {
			if b.Idle[k].State == "" {
				parseIdle(&b.Idle[k], b.ShownUnit())
			}
		}
	}
	for i := range s.Members {
		if m := &s.Members[i]; m.State == "" {
			m.State, _, _ = strings.Cut(m.Note, ", and taken over")
		}
	}
	if s.Membership != nil && len(s.Membership.Words) > 1 && s.Membership.Faults == nil {
		s.Membership = new(*s.Membership)
		for _, words := range s.Membership.Words[1:] {
			s.Membership.Faults = append(s.Membership.Faults, parseFault(words))
		}
	}
	return &s
}

// parseIdle reads words such as "8/s out of reach: n3 is unreachable since 12:04 UTC".
func parseIdle(idle *api.Idle, unit string) {
	cost, clause, _ := strings.Cut(idle.Words, ": ")
	clause, _, _ = strings.Cut(clause, " since ")
	idle.Effect = strings.TrimPrefix(cost, api.RateWords(idle.Rate, unit)+" ")
	idle.State = strings.TrimPrefix(clause, idle.Clause())
	idle.Remedy = parseRemedy(idle.Fix)
}
