package change

import (
	"errors"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// The process that started a canary trial is its evaluator: it promotes or abandons the change. If
// that process is gone, any member abandons the trial. The epoch has no deadline. Instead,
// during a trial, each gossip row states whether its node
// is the evaluator.

// TrialMax is the maximum duration of a canary trial.
const TrialMax = time.Hour

const (
	// A canary trial is abandoned once every member has reported, for orphanTerms loan terms, that
	// it is not the process that evaluates the trial.
	orphanTerms = 2
	// trialDeadline is the age at which a canary trial is abandoned in any case. It is needed if
	// the process that evaluates the trial is unreachable.
	trialDeadline = TrialMax + 5*time.Minute
)

// During a canary trial, each node gossips one of these roles, which say whether it is the process
// that evaluates the trial.
const (
	bystander = 1 + iota
	evaluator
)

// trialWatch holds a member's timers for the trial in progress.
type trialWatch struct {
	trial                  ledger.EpochID
	since, evaluatorSeenAt int64 // when the trial was first seen, and when it last may have had an evaluator
}

func (c *Tracker) appendRole(_ int64, dst []byte) []byte {
	switch r := c.onTrial(); {
	case r == nil:
		return dst
	case r.Epoch.ID == c.edited:
		return append(dst, evaluator)
	}
	return append(dst, bystander)
}

// endOrphanedTrial ends a canary trial that no process is evaluating, or that is past its deadline.
// After an error it tries again at the next tick.
func (c *Tracker) endOrphanedTrial(now int64) {
	top := c.lineage.top
	if top.Canary == "" {
		return
	}
	if c.onTrial() == nil { // the canary is the only member, so the trial is already in force; end it so that nodes can join
		_, _ = c.endTrial(now, top.Doc)
		return
	}
	if c.watch.trial != top.Epoch.ID {
		c.watch = trialWatch{top.Epoch.ID, now, now}
	}
	if c.mayHaveEvaluator(now) {
		c.watch.evaluatorSeenAt = now
	}
	if now-c.watch.evaluatorSeenAt >= orphanTerms*int64(c.node.Term) || now-c.watch.since >= int64(trialDeadline) {
		_, _ = c.Abandon(now)
	}
}

func (c *Tracker) mayHaveEvaluator(now int64) bool {
	trial := c.lineage.top.Epoch
	for _, id := range trial.ParentRoster {
		if id == c.node.ID {
			continue
		}
		if _, role := c.node.PeerPart(id, ledger.TagTrial); !c.node.Ledger.Live(now, id) || len(role) == 0 || role[0] != bystander {
			return true
		}
	}
	return c.edited == trial.ID
}

// ErrTrialUncounted rejects a trial that removes an allowance. The canary would admit uncounted
// requests, and abandoning the trial could not undo that.
var ErrTrialUncounted = errors.New("a canary cannot try the removal of an allowance; apply that without a canary")

func dropsAllowance(before, after *epoch.Document) bool {
	for _, b := range before.Budgets {
		i := slices.IndexFunc(after.Budgets, func(x epoch.Budget) bool { return x.Name == b.Name })
		for _, a := range b.Allowances {
			if i < 0 || !slices.ContainsFunc(after.Budgets[i].Allowances, func(x epoch.Allowance) bool { return x.Per == a.Per }) {
				return true
			}
		}
	}
	return false
}

// remoteEvaluator returns the name of the live peer that started the trial, or "".
func (c *Tracker) remoteEvaluator(now int64) string {
	for _, id := range c.lineage.top.Epoch.ParentRoster {
		if _, role := c.node.PeerPart(id, ledger.TagTrial); id != c.node.ID && c.node.Ledger.Live(now, id) && len(role) > 0 && role[0] == evaluator {
			return c.node.Dir.Name(id)
		}
	}
	return ""
}
