package keylimit

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dchest/siphash"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// The methods in this file change a key's counts at its owner, with one round trip. They take the
// undecided charges from Entry.AppendCharges, and set their verdicts as Inspect would afterwards.

// MaxBlock is the longest ban or block.
const MaxBlock = count.MaxPeriod

// The errors of operations at a key's owner.
var (
	ErrUnreachable  = errors.New("the node that counts this key did not respond in time; fix: try again")
	ErrTableFull    = errors.New("the table of keys is full; fix: raise node.key_table")
	ErrStrict       = errors.New("callers cannot reset, refund or block a key of a strict limit; fix: use subak key, or remove strict")
	ErrNotBlockable = errors.New("this limit does not check for timed blocks; fix: give it a ban, or use subak key block")
)

// Reset sets a key's counts to 0, so that its next request opens a new window, and ends its ban or
// block. Its slots stay taken.
func (c *Counter) Reset(ctx context.Context, charges []Charge) error { return c.Set(ctx, charges, 0) }

// Set is Reset, but then counts each charge's cost in a window that ends after ttl, if that is
// positive. It is meant for fixed windows that do not follow the calendar.
func (c *Counter) Set(ctx context.Context, charges []Charge, ttl time.Duration) error {
	if hasStrict(charges) {
		return ErrStrict
	}
	var former []*command
	for _, ch := range charges {
		for i := 0; ch.former != nil && i < len(ch.former.ids); i++ {
			if !ch.former.isStrict(i) {
				former = c.appendPart(former, wire.Reset, wire.Part{ID: ch.former.ids[i], Rule: ch.Rule})
			}
		}
	}
	if _, err := c.runAll(ctx, former); err != nil {
		return err
	}
	if err := c.adjust(ctx, wire.Reset, charges, func(m *command) { m.Span = ttl }); err != nil {
		return err
	}
	if slices.ContainsFunc(charges, func(ch Charge) bool { return ch.former != nil && ch.former.strict != 0 && ch.former.used > 0 }) {
		return wasStrictError{}
	}
	return nil
}

// wasStrictError is an ErrStrict with another text.
type wasStrictError struct{}

func (wasStrictError) Error() string {
	return "callers cannot reset what a key used in this day or month while its limit was strict; fix: use subak key reset"
}

func (wasStrictError) Unwrap() error { return ErrStrict }

func hasStrict(charges []Charge) bool {
	return slices.ContainsFunc(charges, func(ch Charge) bool { return ch.Rule.Strict })
}

// RefundOnce lowers each count by its charge's cost, but not below 0. Another call for the same counts
// with the same id changes nothing for replication.ReceiptTTL. An empty id matches no other.
func (c *Counter) RefundOnce(ctx context.Context, charges []Charge, id string) error {
	return c.adjust(ctx, wire.Refund, charges, func(m *command) {
		m.Receipt = rand.Uint64()
		if id != "" {
			m.Receipt = siphash.Hash(m.Key, m.Parts[0].ID, []byte(id))
		}
	})
}

// Block refuses a key for ttl, in place of any earlier ban or block. Its counts are unchanged.
func (c *Counter) Block(ctx context.Context, charges []Charge, ttl time.Duration) error {
	if slices.ContainsFunc(charges, func(ch Charge) bool { return !ch.Rule.Strict && (ch.direct == nil || ch.direct.banID == 0) }) {
		return ErrNotBlockable
	}
	return c.adjust(ctx, wire.Block, charges, func(m *command) { m.Span = min(ttl, MaxBlock) })
}

func (c *Counter) adjust(ctx context.Context, op wire.Op, charges []Charge, prepare func(*command)) error {
	if hasStrict(charges) {
		return ErrStrict
	}
	commands := c.commandsFor(op, charges, func(*Charge) bool { return true })
	if op != wire.Block {
		commands = append(commands, c.commandsFor(op, failureCharges(charges), func(*Charge) bool { return true })...)
	}
	for _, m := range commands {
		prepare(m)
	}
	ok, err := c.runAll(ctx, commands)
	for _, m := range commands {
		for i, ch := range m.charges {
			ch.Verdict = m.verdict(i)
		}
	}
	if err == nil && !ok {
		return ErrTableFull
	}
	if err == nil && op != wire.Refund { // only now, so that a key that is blocked anew never passes
		err = c.endFormerBans(ctx, charges)
	}
	if err == nil && hasFormerCounts(charges) {
		c.Inspect(ctx, charges)
	}
	return err
}
