package keylimit

import (
	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A change of strict or count_status moves a key to other counts: their IDs differ, and a strict count is in
// another table. For a day or a month, the earlier counts are read like those under a former secret (see
// former_counts.go). So no count is moved or copied, and nodes that know nothing of the change use the same IDs.

// formerCountingsOf returns the countings that a limit had before its present one.
func formerCountingsOf(l *policy.Limit, all []policy.FormerCounting) (own []policy.FormerCounting) {
	for _, f := range all {
		if f.Limit == l.Name && f.Counting != l.Counting() {
			own = append(own, f)
		}
	}
	return own
}

// kindUnder returns the result of [Entry.rule] for a calendar amount under the given counting.
func (e *Entry) kindUnder(c policy.Counting, a *policy.Amount) uint64 {
	return e.rule(&count.Rule{}, &e.Default, a) - kindOf(e.Counting()) + kindOf(c)
}

// kindOf returns the part of a count's ID that depends on the counting.
func kindOf(c policy.Counting) (kind uint64) {
	if c.Strict {
		kind += strictKind
	}
	if c.CountsStatus {
		kind += statusKind
	}
	return kind
}

// addFormerCountings attaches to the charges for days and months their counts under former countings. hash is the
// key under one secret, and salt the sum of its reset and the limit's unit under that secret.
func (e *Entry) addFormerCountings(charges []Charge, allowed *policy.Allowed, hash, salt uint64) {
	for _, f := range e.countings {
		for k := range allowed.Amounts {
			if a := &allowed.Amounts[k]; a.Calendar != "" && e.window(a.Calendar, e.env.Wall()).start.Unix() < f.Until {
				charges[k].addFormerID(e.env.reader, countID(hash, scramble(e.kindUnder(f.Counting, a)+salt)), f.Strict)
			}
		}
	}
}

// HasFormerCounts reports whether the charge's usage is spread over several counts.
func (ch *Charge) HasFormerCounts() bool { return ch.former != nil }
