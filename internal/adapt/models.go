package adapt

import (
	"math/bits"
	"time"
)

// A provider of language models keeps a quota for each model, but a budget has one rate. A rate that
// was lowered for one model would refuse the calls for the others. Those calls would then never reach
// the origin, so no response could correct the rate.
//
// The nodes therefore record the models that are requested, whether or not the calls are admitted.
// Refusals and rate limit headers lower the rate only while they may come from one quota for all of
// these models.

const (
	// modelsRemembered is how long a request or a response counts. It is the period of the providers' quotas.
	modelsRemembered = time.Minute
	// A member of a hashSet has one bit in each of setLanes lanes. Two values thus coincide once in
	// 4,913 times, and a set stays below maxField.
	setLanes, laneBits = 3, 17
)

// hashSet is a Bloom filter, so the union of the nodes' sets is a bitwise or.
type hashSet = int64

func hasSeveral(s hashSet) bool { return bits.OnesCount64(uint64(s)) > setLanes }

// recentSet is a hashSet whose members expire. It holds the time of expiry for each bit, or 0.
type recentSet [setLanes * laneBits]int64

func (r *recentSet) add(now int64, hash uint64) {
	for lane := range uint64(setLanes) {
		r[lane*laneBits+hash%laneBits] = now + int64(modelsRemembered)
		hash /= laneBits
	}
}

func (r *recentSet) at(now int64) (s hashSet) {
	for bit, expiry := range r {
		if expiry != 0 && now < expiry {
			s |= 1 << bit
		}
	}
	return s
}

// modelSets describes the models of the last modelsRemembered, at one node or at all.
type modelSets struct {
	requested hashSet
	// limited has the models for which the origin has refused a call, or stated a quota that was at least
	// half used. The rule for rate limit headers keeps a quota that it follows that low.
	limited hashSet
	// limits has the sizes of the stated quotas.
	limits hashSet
}

func (m *modelSets) merge(other modelSets) {
	m.requested |= other.requested
	m.limited |= other.limited
	m.limits |= other.limits
}

// separateQuotas reports whether the origin's limits may leave capacity for one of the requested models
// while they are exhausted for another.
func (m *modelSets) separateQuotas() bool {
	return hasSeveral(m.requested) && (m.requested&^m.limited != 0 || hasSeveral(m.limits))
}

// recentModels collects the modelSets of one node.
type recentModels struct{ requested, limited, limits recentSet }

func (r *recentModels) request(now int64, model string) { r.requested.add(now, uint64(hash(0, model))) }

// respond records an outcome, and the quota that its headers state for the budget.
func (r *recentModels) respond(now int64, out *Outcome, q Quota) {
	if out.Verdict == Throttled || q.Known && q.Remaining <= q.Limit/2 {
		r.limited.add(now, uint64(out.Scope[byModel]))
	}
	if q.Limit > 0 {
		r.limits.add(now, uint64(q.Limit))
	}
}

// at returns empty sets if no model is requested, which keeps the reports of other budgets short.
func (r *recentModels) at(now int64) modelSets {
	requested := r.requested.at(now)
	if requested == 0 {
		return modelSets{}
	}
	return modelSets{requested, r.limited.at(now), r.limits.at(now)}
}

// SeparateQuotas reports whether the nodes' newest reports show that the origin's limits concern only
// some of the requested models.
func (f *Follower) SeparateQuotas() bool {
	var all modelSets
	for s := range f.sources {
		all.merge(s.to.models)
	}
	return all.separateQuotas()
}

// followsQuota reports whether the rate is lowered by anything other than a queue or a load report.
// Those two describe a server, which delays all models alike.
func (e *Estimator) followsQuota() bool {
	reason := Reason(e.reason)
	describesServer := reason == Queueing || reason == Loaded
	return e.pause > 0 || e.cut > 0 && !describesServer
}

// quotaRules returns the proposals from refusals and from rate limit headers.
func (e *Estimator) quotaRules(s *step) (refusals, headers proposal) {
	if s.separateQuotas {
		e.throttleState = throttleState{}
		e.headerState = headerState{}
		return proposal{}, proposal{}
	}
	return e.throttlingRule(s), e.headerRule(s)
}
