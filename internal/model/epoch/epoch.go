// Package epoch encodes, validates and compares config epochs: the numbered versions of a cluster's
// nodes, budgets and key limits.
//
// Package config produces a [Document] from a file. This package turns it into the ledger's Epoch,
// and decodes epochs received from peers or loaded from disk. See epoch.go for documents, record.go
// for epochs and their ancestry, body.go and extension.go for the encoding, diff.go for change
// plans, sources.go for who has declared each limit, agreement.go for the file that the members have, journal.go for the history that operators see,
// effects.go for whether a change can refuse more, pin.go and pin_end.go for pinned values, and reconcile.go for
// changes that competed.
//
// # Model
//
// A [Document] is the configuration content. A [Record] is one epoch: a document, its ancestry
// (version, parent, the parent's members, hashes of earlier documents), the nodes declared dead,
// and the canary node. An epoch's ID is its version plus a hash of the record. A node can therefore
// rebuild an epoch from its body alone, nodes with the same ID compute identical base shares, and
// applying the same change to the same epoch gives the same ID on every node.
//
// # Encoding
//
// A body is one format byte followed by the record as DEFLATE-compressed JSON. The JSON is
// canonical: decoding and re-encoding must give the same bytes. The ID hashes the JSON, so it does
// not depend on the compressor. A body with an unknown field is rejected, because all nodes must
// interpret an epoch identically. A later format is rejected with [ErrNewer]. The budgets' [Sizes]
// follow in an extension, which may have unknown fields.
//
// All functions are pure. Bodies are untrusted: their size is bounded, and no input causes a panic.
package epoch

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Document is the content of a config epoch, in canonical order.
type Document struct {
	Cluster string   `json:"cluster"`
	Nodes   []Node   `json:"nodes"`
	Budgets []Budget `json:"budgets"`
	// Auto is nil if the operator lists the nodes. It is never modified in place.
	Auto *Auto `json:"auto,omitempty"`
	// Calendar defines when days and months begin.
	Calendar calendar.Spec `json:"calendar,omitzero"`
	// KeyLimits are sorted by name, and never modified in place.
	KeyLimits []policy.Limit `json:"key_limits,omitempty"`
	// Pins are sorted by limit, and never modified in place. The budgets and key limits have their values (see pin.go).
	Pins []Pin `json:"pins,omitempty"`
	// Sizes has the settings that size the token buckets, or is nil if each node takes them from
	// its own file. It is encoded in the extension, and excluded from the content hash.
	Sizes Sizes `json:"-"`
	// Notes are encoded like Sizes.
	Notes Notes `json:"-"`
	// Journal is only shown to operators, and is no part of the epoch's ID.
	Journal Journal `json:"-"`
}

// Node is one member of the roster.
type Node struct {
	Name   string `json:"name"`
	Weight int64  `json:"weight"`
}

// Budget holds the settings of a budget that all nodes must agree on: the allocation, and the
// burst, which affects how much can be admitted.
type Budget struct {
	Name      string        `json:"name"`
	Unit      string        `json:"unit"`
	Burst     time.Duration `json:"burst_ns"`
	Revocable bool          `json:"revocable"`
	Shadow    bool          `json:"shadow"`
	// Spec's Mode does not distinguish pool-first from class-first. Allocate by [Budget.SpecWith].
	Spec allocator.Spec `json:"spec"`
	// Tenants configures the tenants of some classes, in the classes' order.
	Tenants []Tenants `json:"tenants,omitempty"`
	// TakeoverPPM is the part of each node's base that peers may take over, in parts per million;
	// nil disables handovers too (see unset_takeover.go). Copies of a document share the pointer.
	TakeoverPPM *int64 `json:"takeover_ppm,omitempty"`
	// Allowances holds at most one daily allowance, followed by at most one monthly allowance.
	Allowances []Allowance `json:"allowances,omitempty"`
	Tenant     *TenantOf   `json:"tenant,omitempty"`
	// Credits is how long lending between classes is tracked for repayment; 0 disables it.
	Credits time.Duration `json:"credits_ns,omitempty"`
}

// Canonical sorts budgets by name and nodes by name, moving weights, floors and
// caps of each budget along with their nodes. Empty bounds become nil, and
// the mode ClassFirst gets its stored value.
func (d *Document) Canonical() {
	order := make([]int, len(d.Nodes))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return cmp.Compare(d.Nodes[a].Name, d.Nodes[b].Name) })
	d.Nodes = permute(d.Nodes, order)
	for b := range d.Budgets {
		s := &d.Budgets[b].Spec
		if hasUnstoredMode(d.Budgets[b]) {
			s.Mode = allocator.PoolFirst
		}
		s.Weights = permute(s.Weights, order)
		for k := range s.Floors {
			s.Floors[k] = permute(s.Floors[k], order)
		}
		for k := range s.Caps {
			s.Caps[k] = permute(s.Caps[k], order)
		}
		s.Floors = normalized(s.Floors, func(r allocator.Rate) bool { return r == 0 }, 0)
		s.Caps = normalized(s.Caps, func(r allocator.Rate) bool { return r < 0 }, -1)
	}
	slices.SortFunc(d.Budgets, func(a, b Budget) int { return cmp.Compare(a.Name, b.Name) })
	d.Sizes = d.WithSizes(d.Sizes).Sizes
}

func permute[T any](in []T, order []int) []T {
	if len(in) != len(order) {
		return in
	}
	out := make([]T, len(in))
	for to, from := range order {
		out[to] = in[from]
	}
	return out
}

// normalized returns the canonical form of a table of floors or caps. Every entry that sets no
// bound is replaced by the parameter none, and a row or table without any bound becomes nil.
func normalized(bounds [][]allocator.Rate, isNone func(allocator.Rate) bool, none allocator.Rate) [][]allocator.Rate {
	some := false
	for k, row := range bounds {
		empty := true
		for i := range row {
			if isNone(row[i]) {
				row[i] = none
			} else {
				empty = false
			}
		}
		if empty {
			bounds[k] = nil
		}
		some = some || !empty
	}
	if !some {
		return nil
	}
	return bounds
}

// Clone returns a document that shares nothing with d.
func (d *Document) Clone() *Document {
	c := *d
	c.Nodes = slices.Clone(d.Nodes)
	c.Budgets = slices.Clone(d.Budgets)
	for i := range c.Budgets {
		s := &c.Budgets[i].Spec
		s.Classes = slices.Clone(s.Classes)
		s.Weights = slices.Clone(s.Weights)
		s.Floors = cloneRows(s.Floors)
		s.Caps = cloneRows(s.Caps)
		c.Budgets[i].cloneLimits()
		c.Budgets[i].Tenants = cloneTenants(c.Budgets[i].Tenants)
	}
	return &c
}

func cloneRows(rows [][]allocator.Rate) [][]allocator.Rate {
	rows = slices.Clone(rows)
	for i := range rows {
		rows[i] = slices.Clone(rows[i])
	}
	return rows
}

// Without returns a copy of d without the nodes for which gone returns true. Their capacity goes to
// the remaining nodes by weight.
func (d *Document) Without(gone func(name string) bool) *Document {
	c := d.Clone()
	for i := len(c.Nodes) - 1; i >= 0; i-- {
		if !gone(c.Nodes[i].Name) {
			continue
		}
		c.Nodes = slices.Delete(c.Nodes, i, i+1)
		for b := range c.Budgets {
			s := &c.Budgets[b].Spec
			s.Weights = drop(s.Weights, i)
			for k := range s.Floors {
				s.Floors[k] = drop(s.Floors[k], i)
			}
			for k := range s.Caps {
				s.Caps[k] = drop(s.Caps[k], i)
			}
		}
	}
	return c
}

func drop[T any](list []T, i int) []T {
	if i < len(list) {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// Validate reports every problem in a document. It is needed because documents from peers bypass
// the validation in package config.
func (d *Document) Validate() error {
	errs := []error{d.Auto.validate(), d.validateSizes(), validateCalendar(d.Calendar), d.validateKeyLimits(), d.validatePins()}
	if len(d.Nodes) == 0 { // budgets are optional, because a frontend may bring its own limits
		errs = append(errs, errors.New("epoch: a document needs nodes; fix: keep a node"))
	}
	if !utf8.ValidString(d.Cluster) {
		errs = append(errs, errors.New("epoch: the name of the cluster is not UTF-8"))
	}
	for i, n := range d.Nodes {
		if !goodName(n.Name) || n.Weight <= 0 {
			errs = append(errs, fmt.Errorf("epoch: node %d (%q): needs a name of 1 to 64 bytes and a weight above 0", i, n.Name))
		}
		if i > 0 && d.Nodes[i-1].Name >= n.Name {
			errs = append(errs, fmt.Errorf("epoch: node %q is a duplicate or out of order", n.Name))
		}
	}
	for i := range d.Budgets {
		errs = append(errs, d.validateBudget(i))
	}
	return errors.Join(errs...)
}

func (d *Document) validateBudget(i int) error {
	b := &d.Budgets[i]
	switch {
	case !goodName(b.Name):
		return fmt.Errorf("epoch: budget %d: needs a name of 1 to 64 bytes", i)
	case i > 0 && d.Budgets[i-1].Name >= b.Name:
		return fmt.Errorf("epoch: budget %q is a duplicate or out of order", b.Name)
	case len(b.Spec.Weights) != len(d.Nodes):
		return fmt.Errorf("epoch: budget %q has %d weights for %d nodes", b.Name, len(b.Spec.Weights), len(d.Nodes))
	case len(b.Unit) > 16 || !utf8.ValidString(b.Unit):
		return fmt.Errorf("epoch: budget %q: unit %q", b.Name, b.Unit)
	case b.TakeoverPPM != nil && (*b.TakeoverPPM < 0 || *b.TakeoverPPM > allocator.Whole):
		return fmt.Errorf("epoch: budget %q: takeover of %d ppm is outside 0%% to 100%%", b.Name, *b.TakeoverPPM)
	case b.Burst <= 0 || b.Burst > time.Hour:
		return fmt.Errorf("epoch: budget %q: burst %s is outside (0, 1h]", b.Name, b.Burst)
	}
	for k, c := range b.Spec.Classes {
		if !goodName(c.Name) || slices.ContainsFunc(b.Spec.Classes[:k], func(o allocator.ClassSpec) bool { return o.Name == c.Name }) {
			return fmt.Errorf("epoch: budget %q: class %d (%q): needs a unique name of 1 to 64 bytes", b.Name, k, c.Name)
		}
	}
	if err := errors.Join(b.Spec.Validate(), b.validateTenants(), b.validateLimits()); err != nil {
		return fmt.Errorf("epoch: budget %q: %w", b.Name, err)
	}
	return nil
}

// goodName requires UTF-8, because JSON would alter anything else.
func goodName(s string) bool { return s != "" && len(s) <= 64 && utf8.ValidString(s) }
