package config

import (
	"cmp"
	"math"
	"strings"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
)

// Limit is a budget's rate together with the period in which it was written. 600/min and 10/s are
// the same rate, but have different default bursts.
type Limit struct {
	Amount
	Period  time.Duration // 0 means one second
	Written string        // the original text, if Period is set
}

// blocked is the keyword for a tenant or key limit of 0.
const blocked = "blocked"

// Blocked reports whether a tenant's limit admits nothing. l may be nil.
func (l *Limit) Blocked() bool { return l != nil && l.Rate == 0 }

// UnmarshalText is ParseAmount, but also accepts "blocked" for 0.
func (l *Limit) UnmarshalText(text []byte) error {
	if strings.EqualFold(strings.TrimSpace(string(text)), blocked) {
		*l = Limit{Written: blocked}
		return nil
	}
	amount, err := ParseAmount(string(text))
	*l = Limit{Amount: amount}
	_, per, _ := cutRate(string(text))
	if seconds, _ := periodSeconds(strings.TrimSpace(per)); err == nil && seconds > 1 {
		l.Period, l.Written = time.Duration(seconds)*time.Second, strings.TrimSpace(string(text))
	}
	return err
}

// String writes the limit so that it is read back with the same period.
func (l Limit) String() string { return cmp.Or(l.Written, l.Amount.String()) }

// MarshalText is String, for printing the configuration.
func (l Limit) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// BurstInForce returns the configured burst, or the default for the limit's period.
func (b *Budget) BurstInForce() time.Duration {
	return cmp.Or(b.Burst, enforce.DefaultBurstFor(b.Limit.Period))
}

// PageRequests is the size of the page that [Budget.BurstForPage] covers.
const PageRequests = 50

// BurstForPage returns the burst, in whole seconds, with which a node stores the tokens for a page, so
// that a frontend that cannot wait serves it. part is the node's part of all weights. It returns 0 if the
// burst in force is enough, if no valid burst is, or if the budget does not count requests.
func (b *Budget) BurstForPage(part float64) time.Duration {
	const kept = 0.75 // of its bucket, by a node that has lent all of its rate
	seconds := PageRequests / (kept * part * float64(b.Limit.Rate) / float64(allocator.Unit))
	if b.Limit.Unit != Requests || seconds <= b.BurstInForce().Seconds() || seconds > time.Hour.Seconds() {
		return 0
	}
	return time.Duration(math.Ceil(seconds)) * time.Second
}

// BurstInEpoch returns the burst that is stored in the cluster-wide configuration (the epoch). The
// default is stored as one second whatever the limit's period, so that every release computes the
// same epoch from a file.
func (b *Budget) BurstInEpoch() time.Duration { return cmp.Or(b.Burst, enforce.DefaultBurst) }
