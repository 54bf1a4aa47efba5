package keyadmin

import (
	"context"
	"slices"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/overrides"
)

// An override that was created under a former hash secret is moved to its key's current hash as
// soon as a request or an operator supplies the key. After that, the fingerprints in subak top and
// the access log refer to the override, nodes of v0.3.0 apply it, and it does not depend on the
// former secret.

// movesMax is the capacity of the queue of moves. If the queue is full, the key's next request
// schedules the move again.
const movesMax = 256

// move identifies an override to move, by the key's current and former hashes.
type move struct {
	current uint64
	scope   uint32
	former  []uint64
}

func moveOf(e *keylimit.Entry, key keylimit.Key) move {
	return move{key.ID, e.Scope(), e.FormerHashes(key)}
}

// Stamps implements keylimit.OverrideHistory.
func (d *Manager) Stamps(hash uint64) (limits, reset int64) { return d.set.Stamps(hash) }

// Move implements keylimit.OverrideHistory.
func (d *Manager) Move(e *keylimit.Entry, key keylimit.Key) {
	select {
	case d.moves <- moveOf(e, key):
	default:
	}
}

// UsesSecret reports whether any override was created under the given hash secret.
func (d *Manager) UsesSecret(s keylimit.Secret) bool { return d.set.HasScope(s.Scope) }

func (d *Manager) moveLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-d.moves:
			batch := []move{m}
			for range len(d.moves) {
				batch = append(batch, <-d.moves)
			}
			d.move(ctx, batch...)
		}
	}
}

// move copies overrides to their current hashes. It removes the old records only after the peers
// have confirmed the copies, so that a block never lapses on any node.
func (d *Manager) move(ctx context.Context, moves ...move) {
	if !d.inRoster(d.deps.Name) { // members ignore records from a node outside the roster
		return
	}
	var copies []*overrides.Push
	d.withLock(func() {
		for _, m := range moves {
			if r := d.set.CopyToCurrent(m.current, m.scope, m.former); r != nil && d.node != nil {
				copies = append(copies, d.node.Merge(d.now(), r))
			}
		}
	})
	d.await(ctx, confirmTimeout, func() bool {
		return !slices.ContainsFunc(copies, func(p *overrides.Push) bool { return p != nil && len(p.Missing) > 0 })
	})
	d.withLock(func() {
		for i := 0; i < len(moves) && d.node != nil; i++ {
			for _, r := range d.set.Superseded(d.now().Wall, moves[i].current, moves[i].former) {
				d.node.Merge(d.now(), &r)
			}
		}
	})
}
