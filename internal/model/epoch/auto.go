package epoch

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// RemoveAfterMax bounds [Auto].RemoveAfter.
const RemoveAfterMax = time.Hour

// Auto holds the settings of automatic membership, in which the nodes update the membership list
// themselves.
type Auto struct {
	MaxNodes       int `json:"max_nodes"`
	JoinsPerSecond int `json:"joins_per_second"`
	// RemoveAfter is how long a node may be cut off from the majority before it is removed; 0 means
	// never.
	RemoveAfter time.Duration `json:"remove_after_ns"`
}

func (a *Auto) validate() error {
	if a == nil { // membership is not automatic
		return nil
	}
	if a.MaxNodes < 1 || a.MaxNodes > NodesMax ||
		a.JoinsPerSecond < 1 || a.JoinsPerSecond > ledger.GuestsMax ||
		a.RemoveAfter < 0 || a.RemoveAfter > RemoveAfterMax {
		return fmt.Errorf("epoch: the rules of membership are out of range: %+v", *a)
	}
	return nil
}

// Over returns the result of applying d to a cluster whose current document is present. With
// automatic membership, the current nodes are kept.
func (d *Document) Over(present *Document) *Document {
	if d.Auto == nil {
		return d
	}
	out := d.WithNodes(present.Nodes)
	out.Canonical()
	return out
}

// contentHash hashes the operator-written content, which excludes the node list under automatic
// membership.
func (d *Document) contentHash() (uint64, error) {
	if d.Auto != nil {
		d = d.WithNodes(nil)
	}
	plain, err := json.Marshal(d)
	if err != nil {
		return 0, fmt.Errorf("epoch: encode: %w", err)
	}
	return hashOf(plain), nil
}

func diffAuto(old, fresh *Auto) []Difference {
	switch {
	case old == nil && fresh == nil:
		return nil
	case old == nil:
		return []Difference{{Subject: "membership", What: "nodes", Before: "a list", After: "auto"}}
	case fresh == nil:
		return []Difference{{Subject: "membership", What: "nodes", Before: "auto", After: "a list"}}
	}
	c := comparison{subject: "membership"}
	c.note("max_nodes", strconv.Itoa(old.MaxNodes), strconv.Itoa(fresh.MaxNodes))
	c.note("joins_per_second", strconv.Itoa(old.JoinsPerSecond), strconv.Itoa(fresh.JoinsPerSecond))
	c.note("remove_after", old.RemoveAfter.String(), fresh.RemoveAfter.String())
	return c.out
}
