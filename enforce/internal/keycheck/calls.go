package keycheck

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/internal/base/hostname"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// ErrUnknown means that the configuration has no key limit with a call's name.
var ErrUnknown = errors.New("no such key limit")

// Call is a request of a program that names the limit and the key itself. The limit's match
// conditions are ignored.
type Call struct {
	Limit string          // the name of a configured limit
	Entry *keylimit.Entry // a limit without per that the caller states; if it is set, Limit is ignored
	Plan  string
	// Cost is in the limit's unit. A cost of 0 reads the counts, and takes no hold.
	Cost int64
	// Estimate is set if the true cost will be reported later.
	Estimate bool
}

// AddCall adds a call. Calls are numbered from 0 in the order in which they are added. Two calls
// with the same key are both charged. An error never contains the key.
//
// key has one part for each source in the limit's per, or one part if it has none. It is not a field
// of Call, where it would escape to the heap together with the plan.
func (h *Check) AddCall(c Call, key []string) error {
	if h == nil {
		return ErrUnknown
	}
	versions := h.versionsOf(&c)
	if len(versions) == 0 {
		return ErrUnknown
	}
	if err := h.addCall(&versions[0], &c, key); err != nil {
		return err
	}
	if len(versions) > 1 {
		// Ignore an error: during a configuration change, the key's parts may fit only the new
		// version of the limit.
		_ = h.addCall(&versions[1], &c, key)
	}
	h.calls++
	return nil
}

// versionsOf returns a call's limit, followed by its old version while a change is pending.
func (ks *keySet) versionsOf(c *Call) []limit {
	if c.Entry != nil {
		l := ks.stated
		l.Entry = c.Entry
		return []limit{l}
	}
	switch at := slices.IndexFunc(ks.limits, func(l limit) bool { return l.Name == c.Limit }); {
	case at < 0:
		return nil
	case ks.limits[at].Outgoing != nil:
		return ks.limits[at : at+2]
	default:
		return ks.limits[at : at+1]
	}
}

func (ks *keySet) addCall(l *limit, c *Call, key []string) (err error) {
	if l.OnlyCallers() && len(key) > 1 {
		return fmt.Errorf("%s has no per, so its key is a single string; join the %d parts", l.Name, len(key))
	}
	if len(key) != len(l.per) {
		return fmt.Errorf("a key of %s is made of %s, but %d parts were given", l.Name, l.DescribeKey(), len(key))
	}
	it, from := item{limit: l, number: ks.calls, plan: c.Plan, cost: Cost{Units: c.Cost, Varies: c.Estimate}}, len(ks.text)
	if l.classes != nil { // a call has no request to match
		it.class = l.classes.last
	}
	for k, part := range key {
		var f match.Request
		isMissingHeader := part == "" && it.per[k].From != policy.Host // a header may be missing, but the request's host may not
		if it.per[k].From == policy.Client {
			if f.Client, err = netip.ParseAddr(part); err != nil {
				return fmt.Errorf("part %d of a key of %s must be an IP address", k+1, l.Name)
			}
			part = ""
		} else if it.per[k].IsHost() && !hostname.IsNormal(part) && !isMissingHeader {
			if part, err = policy.CanonicalHost(strings.Clone(part)); err != nil { // the copy keeps the key from escaping
				return fmt.Errorf("part %d of a key of %s: %w", k+1, l.Name, err)
			}
		}
		ks.appendPart(&it, k, &f, part, unambiguous)
	}
	ks.identify(&it, from)
	ks.items = append(ks.items, it)
	return nil
}

// EachFor is like [Outcome.Each] for one call. The charge is nil for a refusal that needed no count,
// such as that of a blocked key.
func (o Outcome) EachFor(call int, visit func(keyapi.Result, *keylimit.Charge)) {
	for i := range o.items {
		if it := &o.items[i]; !it.Shadow && it.number == call {
			o.each(it, visit)
		}
	}
}

// KeyOf returns the limit and the hashed key of a call.
func (ks *keySet) KeyOf(call int) (*keylimit.Entry, keylimit.Key) {
	it := ks.firstItemOf(call)
	return it.Entry, it.key
}

// BlockLeft returns the time until the block of a call's key ends, or 0 if it has no end.
func (ks *keySet) BlockLeft(call int) time.Duration {
	it := ks.firstItemOf(call)
	return it.Entry.BlockLeft(it.key, it.plan)
}

func (ks *keySet) firstItemOf(call int) *item {
	return &ks.items[slices.IndexFunc(ks.items, func(it item) bool { return it.number == call })]
}

// ChargesOf returns the charges of a call. Call it after Pay or Charges.
func (h *Check) ChargesOf(call int) []keylimit.Charge {
	end := len(h.charges)
	if call+1 < h.calls {
		end = h.firstItemOf(call + 1).chargeSpan.from
	}
	return h.charges[h.firstItemOf(call).chargeSpan.from:end]
}

// HoldOf returns the hold of an admitted call, and whether the call took one. Nothing renews it.
func (h *Check) HoldOf(call int) (keylimit.Hold, bool) {
	hold := keylimit.HoldOf(h.ChargesOf(call))
	return hold, !hold.Empty()
}

// Charges returns the unpaid charges of all calls, for operations such as a reset. Call it once,
// instead of Pay.
func (h *Check) Charges() []keylimit.Charge {
	for i := range h.items {
		h.addCharges(&h.items[i])
	}
	return h.charges
}
