package keylimits

import (
	"slices"

	"github.com/subak-io/subak/internal/gateway/objects"
	"github.com/subak-io/subak/internal/keylimit"
)

// tagState is what a node needs to give its gateways the keys for the IDs of objects.
type tagState struct {
	current objects.CurrentKeys // needs no lock
	keys    map[keylimit.Secret]*objects.Key
}

// TagKeys returns the keys for the IDs of objects, which are derived from the hash secrets.
func (k *Keys) TagKeys() *objects.CurrentKeys { return &k.tags.current }

func (k *Keys) publishTagKeysLocked() {
	if !k.setting.Tags {
		k.tags.current.Store(nil)
		return
	}
	keys, bySecret := &objects.Keys{}, map[keylimit.Secret]*objects.Key{}
	for _, h := range k.secrets.list {
		key := k.tags.keys[h.Value]
		if key == nil {
			key = objects.NewKey(h.Value[:])
		}
		// During a restore, a valid ID must get "try again" instead of "not found".
		bySecret[h.Value] = key
		if h.settled() && !k.suspended {
			keys.List = append(keys.List, key)
		}
	}
	k.tags.keys = bySecret
	k.tags.current.Store(keys)
}

func (k *Keys) hasTags() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.ContainsFunc(k.secrets.list, func(h secretEntry) bool { return h.HasTags })
}
