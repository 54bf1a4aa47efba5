package keylimit

import (
	"context"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// The ID of a ban or a timed block derives from the key's hash, so a ban under a former secret has
// another ID and another owner than the key's present counts. It is read with those former counts,
// refuses the key until it expires, and ends when a caller resets the key or blocks it anew.

func banIDOf(hash, reset uint64) uint64 { return countID(hash, scramble(banKind+reset)) }

// formerBanCommands returns one command for each ban that the charges' keys may have under a former
// secret.
func (c *Counter) formerBanCommands(op wire.Op, charges []Charge) (commands []*command) {
	for i := range charges {
		if charges[i].former == nil {
			continue
		}
		for _, id := range charges[i].former.banIDs {
			if !slices.ContainsFunc(commands, func(m *command) bool { return m.Key == id }) {
				// An owner reports a ban in the verdicts on the parts. This part names a count that never
				// exists, so only a ban refuses it.
				m := c.newCommand(op, id)
				m.Parts = append(m.Parts, wire.Part{ID: id, Rule: count.Rule{Unconserved: true, Limit: 1, Period: time.Second}})
				commands = append(commands, m)
			}
		}
	}
	return commands
}

// readFormerBans sets how long each charge's key is still banned under former secrets.
func (c *Counter) readFormerBans(ctx context.Context, charges []Charge, maxWait time.Duration) {
	commands := c.formerBanCommands(wire.Check, charges)
	if len(commands) == 0 {
		return
	}
	c.run(ctx, commands, maxWait)
	for i := range charges {
		f := charges[i].former
		if f == nil {
			continue
		}
		f.ban, f.banUnknown = 0, false
		for _, m := range commands {
			switch {
			case !slices.Contains(f.banIDs, m.Key):
			case m.result == nil:
				f.banUnknown = true
			case m.result.Parts[0].Cause == wire.Banned:
				f.ban = max(f.ban, m.result.Parts[0].Retry)
			}
		}
	}
}

// endFormerBans ends the bans that the charges' keys have under former secrets.
func (c *Counter) endFormerBans(ctx context.Context, charges []Charge) error {
	_, err := c.runAll(ctx, c.formerBanCommands(wire.Reset, charges))
	return err
}

// mayBeBanned reports whether a ban under a former secret refuses the charge. Like a ban under the
// current secret, one whose owner does not respond refuses too.
func (ch *Charge) mayBeBanned() bool {
	return ch.former != nil && (ch.former.ban > 0 || ch.former.banUnknown)
}

// addFormerBan changes a verdict as the key's owner would have if the ban were under the current
// secret.
func (ch *Charge) addFormerBan() {
	switch {
	case !ch.mayBeBanned():
	case ch.former.ban > 0:
		ch.OK = false
		ch.Cause = wire.Banned
		ch.Retry = max(ch.Retry, ch.former.ban)
	case ch.OK:
		ch.OK = false
		ch.Cause = wire.Unreachable
		ch.Retry = time.Second
	}
}
