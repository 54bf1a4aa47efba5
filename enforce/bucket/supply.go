package bucket

import (
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/queue"
)

// This file computes upper bounds on future admissions. The wait queue uses them to refuse requests
// that cannot be admitted before their deadline.

// AppendRateSupply appends an upper bound on a class's future admissions. The node's share may rise
// at any time, so the bound uses the cluster-wide rate, if there is a cluster.
// elsewhere is the micro-units that peers could send.
func (v View) AppendRateSupply(to []queue.Supply, class int, elsewhere int64, why cause.Cause) []queue.Supply {
	w := v.g.written.Load()
	if w == nil {
		w = &Written{Limit: v.Rate(Budget)}
	}
	rate, tokens := w.Limit, v.Tokens(Budget)
	if v.g.borrows == nil || !v.g.borrows[class] {
		tokens = min(tokens, v.Tokens(class))
		if class < len(w.Most) {
			rate = min(rate, w.Most[class])
		}
	}
	return appendEvenSupply(to, satAdd(max(tokens, 0), elsewhere), rate, why)
}

// AppendSupply appends an upper bound on the future admissions of a tenant whose bucket holds level
// micro-units. A percentage limit has no such bound, because its rate may rise at any time.
func (p *TenantRate) AppendSupply(to []queue.Supply, level int64) []queue.Supply {
	return appendEvenSupply(to, max(level, 0), p.cfg.Rate, cause.Each)
}

func appendEvenSupply(to []queue.Supply, micro int64, rate allocator.Rate, why cause.Cause) []queue.Supply {
	if rate <= 0 {
		return to
	}
	const every = time.Duration(allocator.Unit) * time.Second // in this time, a rate of n micro-units per second earns n units
	first := wide.MulDiv(Unit-micro%Unit, int64(every)/Unit, int64(rate), int64(every))
	return append(to, queue.Supply{Units: micro / Unit, First: time.Duration(first), Step: int64(rate), Every: every, Even: true, Cause: uint8(why)})
}

// AppendAllowanceSupplies appends an upper bound on future admissions for each allowance window
// whose remaining units are known for certain.
func (v View) AppendAllowanceSupplies(to []queue.Supply, why cause.Cause) []queue.Supply {
	if v.g.allowance == nil {
		return to
	}
	for _, w := range v.g.allowance.load() {
		p, until := w.purse(v.now)
		l := p.limit(time.Duration(until - v.now))
		if !l.Exists() || l.Quota <= 0 {
			continue
		}
		// The remainder is certain if the purse gets no more refills, or the cluster's total is known.
		if p.final.Load() || p.whole.Load().Sure {
			to = append(to, queue.Supply{Units: l.Remaining, First: l.Reset, Step: l.Quota, Every: l.Window, Cause: uint8(why)})
		}
	}
	return to
}
