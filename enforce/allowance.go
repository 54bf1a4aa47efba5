package enforce

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
)

// Allowance caps the units that a limiter admits in long windows, such as a day and a month, in
// addition to the rate limit. A request is charged to one [Purse] (a node-local balance) per
// window, and a control loop refills the purses. The zero value refuses all requests, and a nil
// Allowance refuses none. It is safe for concurrent use.
type Allowance bucket.Allowance

// Window holds two consecutive allowance periods of the same length, such as today and tomorrow.
// Decisions automatically switch to the second period at the first period's Until time.
type Window [2]struct {
	Purse *Purse
	Until int64
}

// Set replaces the allowance's windows.
func (a *Allowance) Set(windows []Window) {
	(*bucket.Allowance)(a).Set(convert(windows, func(w Window) bucket.Window {
		return bucket.Window{{Purse: w[0].Purse.inner(), Until: w[0].Until}, {Purse: w[1].Purse.inner(), Until: w[1].Until}}
	}))
}

// Spent reports whether the allowance admits nothing more until a window ends.
func (a *Allowance) Spent(now int64) bool { return (*bucket.Allowance)(a).Spent(now) }

// Purse is a node's local balance for one allowance window: the units that the node may spend
// without contacting its peers. It is safe for concurrent use.
type Purse bucket.Purse

func (p *Purse) inner() *bucket.Purse { return (*bucket.Purse)(p) }

// Left returns the balance in units. A negative balance is a debt.
func (p *Purse) Left() int64 { return p.inner().Left() }

// Add adds units, which may be negative, to the balance.
func (p *Purse) Add(units int64) { p.inner().Add(units) }

// Take subtracts cost from the balance if the balance covers it.
func (p *Purse) Take(cost int64) bool { return p.inner().Take(cost) }

// Trim lowers the balance to keep, and returns the units that it removed.
func (p *Purse) Trim(keep int64) (removed int64) { return p.inner().Trim(keep) }

// Denied returns the units refused since the last call, and the last refused cost.
func (p *Purse) Denied() (units, last int64) { return p.inner().Denied() }

// SetFinal marks the purse as receiving no further refills. Refused clients are then directed to
// wait for the next window.
func (p *Purse) SetFinal(final bool) { p.inner().SetFinal(final) }

// Whole describes the cluster-wide allowance that a purse belongs to, for use in responses to
// clients.
type Whole struct {
	Per    string // day or month
	Amount int64
	Length time.Duration // length of the window
	// Outside is the number of units that no node has spent and that are not in this purse.
	Outside int64
	// Sure means that Outside is an upper bound, because every node has reported its spending.
	Sure bool
}

// SetWhole describes the cluster-wide allowance that the purse belongs to. Call it after every
// change of the balance, except for changes made by Take.
func (p *Purse) SetWhole(w Whole) { p.inner().SetWhole(bucket.Whole(w)) }
