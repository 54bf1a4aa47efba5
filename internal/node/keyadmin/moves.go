package keyadmin

import (
	"context"
	"slices"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/overrides"
)

// An override that was created under a former hash secret is moved to its key's current hash as
// soon as a request or an operator supplies the key. After that, the fingerprints in subak top and
// the access log refer to the override, and it does not depend on the former secret.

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
func (mgr *Manager) Stamps(hash uint64) (limits, reset int64) { return mgr.set.Stamps(hash) }

// Move implements keylimit.OverrideHistory.
func (mgr *Manager) Move(e *keylimit.Entry, key keylimit.Key) {
	select {
	case mgr.moves <- moveOf(e, key):
	default:
	}
}

// UsesSecret reports whether any override was created under the given hash secret.
func (mgr *Manager) UsesSecret(s keylimit.Secret) bool { return mgr.set.HasScope(s.Scope) }

func (mgr *Manager) moveLoop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-mgr.moves:
			batch := []move{m}
			for range len(mgr.moves) {
				batch = append(batch, <-mgr.moves)
			}
			mgr.move(ctx, batch...)
		}
	}
}

// move copies overrides to their current hashes. It removes the old records only after the peers
// have confirmed the copies, so that no removal overtakes its copy.
func (mgr *Manager) move(ctx context.Context, moves ...move) {
	if !mgr.inRoster(mgr.deps.Name) { // members ignore records from a node outside the roster
		return
	}
	var copies []*overrides.Push
	mgr.withLock(func() {
		for _, m := range moves {
			if r := mgr.set.CopyToCurrent(m.current, m.scope, m.former); r != nil && mgr.node != nil {
				copies = append(copies, mgr.node.Merge(mgr.now(), r))
			}
		}
	})
	mgr.await(ctx, confirmTimeout, func() bool {
		return !slices.ContainsFunc(copies, func(p *overrides.Push) bool { return p != nil && len(p.Missing) > 0 })
	})
	mgr.withLock(func() {
		for i := 0; i < len(moves) && mgr.node != nil; i++ {
			for _, r := range mgr.set.Superseded(mgr.now().Wall, moves[i].current, moves[i].former) {
				mgr.node.Merge(mgr.now(), &r)
			}
		}
	})
}
