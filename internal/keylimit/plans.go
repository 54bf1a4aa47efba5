package keylimit

import (
	"slices"
	"strings"
	"sync/atomic"
)

// PlanNamed returns the configured spelling of the plan that a request names, or "" if there is no
// such plan. The match is case-insensitive unless two plans differ only in case.
func (e *Entry) PlanNamed(requested string) (name string) {
	if e.plans[requested] != nil {
		return requested
	}
	for plan := range e.plans {
		if strings.EqualFold(plan, requested) {
			if name != "" {
				return ""
			}
			name = plan
		}
	}
	return name
}

// RecordPlan increments the limit's counter of unknown plans if a request named a plan (a customer
// tier) that the limit does not define.
func (e *Entry) RecordPlan(requested string) {
	if requested != "" && e.PlanNamed(requested) == "" {
		e.unknownPlans.add(requested)
	}
}

// Clients may control the names of unknown plans, so only a few names are stored, and they are
// truncated.
const (
	unknownPlansKept = 5
	unknownPlanBytes = 32
)

// UnknownPlans counts the requests that named a plan (a customer tier) which one limit does not
// define. It is safe for concurrent use.
type UnknownPlans struct {
	requests atomic.Int64
	names    atomic.Pointer[[]string] // copy-on-write
}

func (u *UnknownPlans) add(name string) {
	u.requests.Add(1)
	name = name[:min(len(name), unknownPlanBytes)]
	if _, names := u.Read(); !slices.Contains(names, name) {
		// If a concurrent update overwrites this one, the next request with the name adds it again.
		u.names.Store(new(append([]string{strings.Clone(name)}, names[:min(len(names), unknownPlansKept-1)]...)))
	}
}

// Read returns the number of requests and the latest names, which the caller must not change.
func (u *UnknownPlans) Read() (requests int64, names []string) {
	if p := u.names.Load(); p != nil {
		names = *p
	}
	return u.requests.Load(), names
}

// UnknownPlans returns the unknown-plan counter of a limit. A nil Registry returns a new counter on
// each call.
func (r *Registry) UnknownPlans(limit string) *UnknownPlans {
	if r == nil {
		return &UnknownPlans{}
	}
	u, _ := r.unknownPlans.LoadOrStore(limit, &UnknownPlans{})
	return u.(*UnknownPlans)
}
