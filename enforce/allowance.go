package enforce

import (
	"time"

	"github.com/subak-io/subak/enforce/internal/bucket"
)

// Allowance bounds what a limiter admits in long windows, such as a day and a month, on
// top of its rate. A request is paid from one purse of each window, and a control loop
// fills the purses. The zero value refuses everything, and a nil Allowance nothing. It is
// safe for concurrent use.
type Allowance bucket.Allowance

// Window is the present window of one length and the one that follows it. Decisions
// move from the first to the second by themselves.
type Window [2]struct {
	Purse *Purse
	Until int64
}

// Set puts windows in force.
func (a *Allowance) Set(windows []Window) {
	(*bucket.Allowance)(a).Set(convert(windows, func(w Window) bucket.Window {
		return bucket.Window{{Purse: w[0].Purse.inner(), Until: w[0].Until}, {Purse: w[1].Purse.inner(), Until: w[1].Until}}
	}))
}

// Spent reports whether the allowance admits nothing more until a window ends.
func (a *Allowance) Spent(now int64) bool { return (*bucket.Allowance)(a).Spent(now) }

// Purse is the whole units of one window that a node may spend without asking anybody.
// It is safe for concurrent use.
type Purse bucket.Purse

func (p *Purse) inner() *bucket.Purse { return (*bucket.Purse)(p) }

// Left returns the content, which is negative in debt.
func (p *Purse) Left() int64 { return p.inner().Left() }

// Add changes the content.
func (p *Purse) Add(units int64) { p.inner().Add(units) }

// Take removes cost if the purse contains that much.
func (p *Purse) Take(cost int64) bool { return p.inner().Take(cost) }

// Trim removes the content above keep and returns it.
func (p *Purse) Trim(keep int64) (removed int64) { return p.inner().Trim(keep) }

// Denied returns the units refused since the last call, and the last refused cost.
func (p *Purse) Denied() (units, last int64) { return p.inner().Denied() }

// SetFinal says whether the purse will get nothing more, so that refused clients should
// wait for the next window.
func (p *Purse) SetFinal(final bool) { p.inner().SetFinal(final) }

// Whole is the allowance that a purse is a part of, for what clients are told.
type Whole struct {
	Per    string // day or month
	Amount int64
	Length time.Duration // of the window
	// Outside is the units that no node has spent and that are not in this purse.
	Outside int64
	// Sure says that no more than that can come, because every node has reported.
	Sure bool
}

// SetWhole describes the purse's allowance. Call it after each change of the content but Take.
func (p *Purse) SetWhole(w Whole) { p.inner().SetWhole(bucket.Whole(w)) }
