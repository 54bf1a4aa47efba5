package overview

import (
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

// OfStatus returns the overview that one node's status allows. It has that node's problems, and only
// names the budgets that refuse.
func OfStatus(s *api.Status) api.Overview {
	s = withParts(*s)
	problems := problemsOf(Input{Status: s, Reports: []Report{{Node: s.Node, Health: HealthOf(s)}}})
	o := api.Overview{
		Level: levelOf(problems), Limits: limitsOf(s), Problems: listed(problems), Refusals: []api.Refusal{},
		Headline: problemsTitle(problems, "This node reports no fault."),
		Totals:   "This is only the view of " + s.Node + ", which gave no overview of the cluster.",
	}
	if refusing := summaryOf(s).Refusing; refusing.Count > 0 {
		o.Level = worse(o.Level, api.LevelWarn)
		o.Headline += " Requests are refused in " + refusing.String() + "."
	}
	return o
}

// withParts returns a status with the fields that its JSON omits. A text that has lost its parts is shown whole.
func withParts(s api.Status) *api.Status {
	s.Alarms, s.Budgets, s.Members = slices.Clone(s.Alarms), slices.Clone(s.Budgets), slices.Clone(s.Members)
	for i := range s.Alarms {
		if a := &s.Alarms[i]; a.Fault.IsZero() {
			a.Fault.What = a.Words
		}
	}
	for i := range s.Budgets {
		b := &s.Budgets[i]
		b.Idle = slices.Clone(b.Idle)
		for k := range b.Idle {
			describeIdle(&b.Idle[k], b.ShownUnit(), &s)
		}
	}
	for i := range s.Members {
		if m := &s.Members[i]; m.State == "" {
			m.State, _, _ = strings.Cut(m.Note, ", and taken over")
		}
	}
	if s.Reload.Faults == nil {
		s.Reload.Faults = wholeFaults(s.Reload.Problems)
	}
	if m := s.Membership; m != nil && len(m.Words) > 1 && m.Faults == nil {
		s.Membership = new(*m)
		s.Membership.Faults = wholeFaults(m.Words[1:])
	}
	return &s
}

func describeIdle(idle *api.Idle, unit string, s *api.Status) {
	if idle.State != "" {
		return
	}
	fix := idle.Fix
	idle.Describe(unit, s.Time)
	if idle.Fix != fix { // the node knows better advice than the usual one for this cause
		idle.SetRemedy(api.Remedy{Advice: fix})
	}
}

func wholeFaults(texts []string) (faults []fault.Fault) {
	for _, text := range texts {
		faults = append(faults, fault.Fault{What: text})
	}
	return faults
}
