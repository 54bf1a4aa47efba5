package change

import (
	"errors"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/epoch"
)

// The process that began a trial gives the verdict. If that process is gone, any member
// abandons the trial. The epoch cannot carry a deadline, because older versions refuse
// unknown fields. So during a trial each row says whether its node is the judge.

// TrialMax is the longest trial.
const TrialMax = time.Hour

const (
	// orphanTerms is for how many terms all members must say that they are not the judge.
	orphanTerms = 2
	// trialDeadline ends a trial whose judge may be silent, or of a version that does not say.
	trialDeadline = TrialMax + 5*time.Minute
)

// The part of a row during a trial.
const (
	bystander = 1 + iota
	evaluator
)

// trialWatch is what a member has seen of the trial under way.
type trialWatch struct {
	trial                  ledger.EpochID
	since, evaluatorSeenAt int64 // when it was first seen, and when it may last have had a judge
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

// endOrphanedTrial ends a trial that nobody else will end. An error is retried at the next tick.
func (c *Tracker) endOrphanedTrial(now int64) {
	top := c.lineage.top
	if top.Canary == "" {
		return
	}
	if c.onTrial() == nil { // in force, since the canary is the only member; but no node joins under it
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

// ErrTrialUncounted refuses a trial in which the canary would admit what no allowance
// counts. Abandoning it could not take that back.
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

// remoteEvaluator returns the live peer that began the trial, or "".
func (c *Tracker) remoteEvaluator(now int64) string {
	for _, id := range c.lineage.top.Epoch.ParentRoster {
		if _, role := c.node.PeerPart(id, ledger.TagTrial); id != c.node.ID && c.node.Ledger.Live(now, id) && len(role) > 0 && role[0] == evaluator {
			return c.node.Dir.Name(id)
		}
	}
	return ""
}
