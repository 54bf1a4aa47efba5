package keylimits

import (
	"time"

	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/keylimit"
)

// clearanceState is what a node needs to give its listeners the keys for clearance cookies.
type clearanceState struct {
	current clearance.CurrentKeys // needs no lock
	keys    map[keylimit.Secret]*clearance.Key
}

// ClearanceKeys returns the keys for clearance cookies, which are derived from the hash secrets.
func (k *Keys) ClearanceKeys() *clearance.CurrentKeys { return &k.clearance.current }

// publishClearanceKeysLocked also uses a secret that is only proposed. Nodes with the same gossip key
// propose the same secret. If another one is chosen, a few visitors must be cleared again, which is
// better than clearing nobody meanwhile.
func (k *Keys) publishClearanceKeysLocked() {
	if !k.setting.Clearance || len(k.secrets.list) == 0 {
		k.clearance.current.Store(nil)
		return
	}
	var keys clearance.Keys
	bySecret := map[keylimit.Secret]*clearance.Key{}
	for _, h := range k.secrets.list {
		key := k.clearance.keys[h.Value]
		if key == nil {
			key = clearance.NewKey(h.Value[:])
		}
		keys, bySecret[h.Value] = append(keys, key), key
	}
	k.clearance.keys = bySecret
	k.clearance.current.Store(&keys)
}

// keepForClearances keeps a secret until its clearances have expired. It records them as counts, which
// every release gossips and saves.
func (k *Keys) keepForClearances(h *secretEntry) {
	if until := time.Unix(k.clearance.keys[h.Value].NeededUntil(), 0); h.settled() && until.After(time.Now()) {
		h.extend(until.UnixMilli() + countsSlack)
	}
}
