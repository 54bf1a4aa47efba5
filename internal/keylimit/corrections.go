package keylimit

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// The node that corrects the estimate of a job has claimed the job's note, so no other node will. A
// correction therefore stays in the backlog from before its first attempt until it has a result (rule
// "repeat-correction"). Its receipt makes repetitions harmless, even those from an outdated disk.
// The correction of a strict count is given up after the limit's period, and a crash during its vote can lose it.

// briefWait bounds a client's wait for a correction that may have to wait for a partition to heal.
const briefWait = 500 * time.Millisecond

var errBacklogFull = errors.New("too many corrections are waiting for other nodes; fix: start the missing nodes, or repair the network")

// Correction is the correction of a job's estimate, in the form in which it is saved. It concerns one
// strict count, or any number of other counts.
type Correction struct {
	Receipt uint64    `json:"receipt,string"`
	Charges []byte    `json:"charges"` // as from [Limits.BookEstimates]
	Cost    int64     `json:"cost"`    // replaces the cost of each charge
	Booked  time.Time `json:"booked"`
	Until   time.Time `json:"until"` // no repetition starts later
}

// correction is a Correction that this process executes. It is immutable.
type correction struct {
	Correction
	limits *Limits
	parts  []heldPart
	vote   replication.Request // for a strict count
	since  int64               // by the counter's clock
}

// correctionID is the same for all calls that correct the same counts for the same job.
type correctionID struct{ receipt, count uint64 }

func (c *correction) id() correctionID { return correctionID{c.Receipt, c.parts[0].ID} }

func (l *Limits) newCorrection(receipt uint64, parts []heldPart, age time.Duration, cost int64) *correction {
	now := l.env.Wall()
	c := l.prepare(Correction{Receipt: receipt, Charges: Hold{parts}.encode(), Cost: cost, Booked: now.Add(-age)}, parts)
	c.Until = now.Add(c.usefulFor(age))
	return c
}

func (l *Limits) prepare(saved Correction, parts []heldPart) *correction {
	c := &correction{Correction: saved, limits: l, parts: parts, since: l.now()}
	if parts[0].Rule.Strict {
		c.vote = newVote(&parts[0].Part, saved.Receipt)
	}
	return c
}

// usefulFor returns for how long a repetition can have an effect, and cannot have a second one.
func (c *correction) usefulFor(age time.Duration) (d time.Duration) {
	for _, p := range c.parts {
		if c.Cost > p.Cost || p.Rule.Monthly() { // a refund still goes to the invoice of a month that has ended
			d = NoteTTL - age
			break
		}
		d = max(d, min(p.Rule.Lifetime(), NoteTTL)-age)
	}
	if c.parts[0].Rule.Strict {
		return min(d, c.vote.Rule.Period)
	}
	return d
}

// minReceiptTTL keeps the receipt of a late correction persistent, like the count that it protects.
const minReceiptTTL = time.Hour

// attempt reports whether the correction has a result.
func (c *correction) attempt(ctx context.Context) (done bool) {
	l := c.limits
	age := l.env.Wall().Sub(c.Booked)
	parts := c.partsAt(age)
	p := &parts[0]
	if !p.Rule.Strict {
		return l.correctByCommand(ctx, parts, c.Receipt, max(NoteTTL-age, minReceiptTTL))
	}
	if p.Actual == p.Cost {
		return true
	}
	result := l.vote(ctx, c.vote)
	if result == won {
		l.correctStrict(p)
	}
	return result != undecided
}

// partsAt returns the parts with their actual costs, when the estimate has the given age.
func (c *correction) partsAt(age time.Duration) []heldPart {
	parts := slices.Clone(c.parts)
	for i := range parts {
		p := &parts[i]
		p.Actual = c.Cost
		switch {
		case age < p.Rule.Lifetime():
			// The estimate may be spread over several shards, and the window is known to be the same.
			if p.calendar != "" && !p.Rule.Strict {
				p.Tag = count.AnyShard
			}
		case p.Tag == count.AnyShard: // the refund would go to a later window
			p.Cost = min(p.Cost, c.Cost)
		}
	}
	return parts
}

// correctOrRepeat makes the first attempts, and leaves the corrections without a result in the backlog.
func (l *Limits) correctOrRepeat(ctx context.Context, corrections []*correction) (err error) {
	var added []*correction
	for _, c := range corrections {
		if l.backlog.add(c) {
			added = append(added, c)
		}
	}
	for _, c := range added {
		done := c.firstAttempt(ctx)
		if !done && l.backlog.overflows() {
			done, err = true, errBacklogFull
		}
		l.backlog.endAttempt(c, done)
	}
	return err
}

func (c *correction) firstAttempt(ctx context.Context) (done bool) {
	if c.parts[0].Rule.Strict || !c.limits.mayLackCounts() {
		return c.attempt(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, briefWait) // the command is still delivered after that
	defer cancel()
	return c.attempt(ctx)
}

// ResumeCorrections repeats the corrections that an earlier process has saved. It skips invalid ones, and
// reports whether there were none.
func (l *Limits) ResumeCorrections(saved []Correction) (valid bool) {
	valid = true
	for _, s := range saved {
		h, ok := decodeHold(s.Charges)
		strict, _ := splitStrict(h.parts)
		strictIsNotAlone := len(strict) > 0 && len(h.parts) > 1 // a correction of a strict count concerns no other count
		if !ok || h.Empty() || strictIsNotAlone || s.Cost < 0 || s.Cost > count.MaxLimit {
			valid = false
		} else if c := l.prepare(s, h.parts); l.backlog.add(c) {
			l.backlog.endAttempt(c, false)
		}
	}
	return valid
}
