package ledger

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// NodeID is the index of a node name in one process's [Directory]. It is never sent to peers: the
// wire codec translates it to and from a position in a config epoch's membership roster.
type NodeID int32

// Directory assigns each node name a small ID that stays the same while the process runs. Names are
// never removed, and come only from config epochs, which bounds the size. One goroutine owns the
// directory and the ledgers that use it.
type Directory struct {
	names []string
	ids   map[string]NodeID
}

// NewDirectory returns an empty directory.
func NewDirectory() *Directory { return &Directory{ids: map[string]NodeID{}} }

// Intern returns the ID of name, and assigns the next free ID if name is new.
func (d *Directory) Intern(name string) NodeID {
	if id, ok := d.ids[name]; ok {
		return id
	}
	id := NodeID(len(d.names))
	d.names = append(d.names, name)
	d.ids[name] = id
	return id
}

// Lookup returns the ID of name, if it has one.
func (d *Directory) Lookup(name string) (NodeID, bool) {
	id, ok := d.ids[name]
	return id, ok
}

// Name returns the name of id, which must have come from this directory.
func (d *Directory) Name(id NodeID) string {
	if int(id) < 0 || int(id) >= len(d.names) {
		panic(fmt.Sprintf("ledger: node id %d outside a directory of %d names", id, len(d.names)))
	}
	return d.names[id]
}

// Len returns the number of names; every NodeID is below it.
func (d *Directory) Len() int { return len(d.names) }

func (d *Directory) internAll(names []string) (set model.Set) {
	for _, name := range names {
		set.Add(int(d.Intern(name)))
	}
	return set
}

func (d *Directory) sortedNames(set model.Set) (names []string) {
	for k, in := range set {
		if in {
			names = append(names, d.names[k])
		}
	}
	slices.Sort(names)
	return names
}
