package keylimits

import (
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/gateway/objects"
	"github.com/subak-io/subak/internal/keylimit"
)

// tagState is what a node needs to give its gateways the keys for the IDs of objects.
type tagState struct {
	current objects.CurrentKeys // needs no lock
	keys    map[keylimit.Secret]*objects.Key
	strips  map[string]bool // whether a member can remove tags; absent until it has sent its secrets
}

// TagKeys returns the keys for the IDs of objects, which are derived from the hash secrets.
func (k *Keys) TagKeys() *objects.CurrentKeys { return &k.tags.current }

func (k *Keys) publishTagKeysLocked() {
	if !k.setting.Tags {
		k.tags.current.Store(nil)
		return
	}
	keys, bySecret := &objects.Keys{AllStrip: k.allStripLocked()}, map[keylimit.Secret]*objects.Key{}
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

// allStripLocked reports whether every member can remove tags. A silent member may run an older
// release. But if the cluster has issued tags before, it is taken to be down, so that a restart
// during its outage does not turn tags off.
func (k *Keys) allStripLocked() bool {
	maps.DeleteFunc(k.tags.strips, func(name string, _ bool) bool { return !slices.Contains(k.setting.Members, name) })
	mayNotStrip := func(name string) bool {
		if name == k.deps.Name {
			return false
		}
		if strips, heard := k.tags.strips[name]; heard {
			return !strips
		}
		return !k.hasTagsLocked()
	}
	return k.setting.Members != nil && !slices.ContainsFunc(k.setting.Members, mayNotStrip)
}

func (k *Keys) recordReleaseLocked(member string, strips bool) {
	if before, heard := k.tags.strips[member]; heard && before == strips {
		return
	}
	if k.tags.strips == nil {
		k.tags.strips = map[string]bool{}
	}
	k.tags.strips[member] = strips
	k.publishTagKeysLocked()
}

func (k *Keys) hasTags() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.hasTagsLocked()
}

func (k *Keys) hasTagsLocked() bool {
	return slices.ContainsFunc(k.secrets.list, func(h secretEntry) bool { return h.HasTags })
}
