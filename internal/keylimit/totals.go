package keylimit

import (
	"fmt"
	"hash/crc32"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file adds what the node charges to a monthly amount to the limit's total, which
// replication/archive_totals.go stores.

// totalNumber returns the [count.Rule.Total] of a limit. It changes whenever the IDs of the limit's counts
// do, except with the secret. It determines IDs on disk, so the function must not change.
func totalNumber(l *policy.Limit, c policy.Counting) int64 {
	return 1 + int64(crc32.ChecksumIEEE(fmt.Appendf(nil, "%q %q %t %t", l.Name, l.Unit, c.Strict, c.CountsStatus)))
}

// TotalIDs returns the IDs of the counts whose difference is the usage of all keys in a month.
// There is one pair for the limit's present counting, and one for each former one.
func (e *Entry) TotalIDs() (charged, refunded []uint64) {
	add := func(c policy.Counting) {
		plus, minus := replication.TotalIDs(totalNumber(&e.Limit, c))
		charged, refunded = append(charged, plus), append(refunded, minus)
	}
	add(e.Counting())
	for _, f := range e.countings {
		add(f.Counting)
	}
	return charged, refunded
}

func (c *Counter) addTotalLocked(r *count.Rule, units int64) {
	if r.Total() != 0 {
		c.core.AddToTotal(c.last, r, units)
	}
}

// addCommandLocked adds the effect of a successful command to the totals. A refund that found less than
// its cost in the count makes the total too low, which never suggests usage that does not exist.
func (c *Counter) addCommandLocked(m *wire.Command) {
	for i := range m.Parts {
		switch p := &m.Parts[i]; {
		case m.Op == wire.Take && !p.Rule.Strict: // a strict charge is paid by a token request
			c.addTotalLocked(&p.Rule, p.Cost)
		case m.Op == wire.Settle:
			c.addTotalLocked(&p.Rule, p.Actual-p.Cost)
		case m.Op == wire.Refund:
			c.addTotalLocked(&p.Rule, -p.Cost)
		}
	}
}
