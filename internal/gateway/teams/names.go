package teams

import (
	"maps"
	"slices"
)

// Names returns the teams that have a key, sorted.
func (l *List) Names() []string { return slices.Sorted(maps.Keys(l.keysOf)) }

// List returns the current list, or nil.
func (k *Keys) List() *List { return k.list.Load() }
