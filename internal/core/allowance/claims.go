package allowance

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/subak-io/subak/internal/base/decode"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Claim is the most that one node spends in a window. Of two claims of a node, the one
// with the higher version counts, and then the one with more units.
//
// Everything else that a table must remember is written as a claim too, under a number that
// is no node's. So versions that know only claims keep it, pass it on and add it up.
type Claim struct {
	Node    uint64 `json:"node"` // hash of the name
	Version uint64 `json:"version"`
	Units   int64  `json:"units"`
	// Lineage is the root of the lineage that a foreign claim was made in (counts.go). It is
	// 0 if the claim came through a version that does not know this field.
	Lineage uint64 `json:"lineage,omitempty"`
}

// The claims that belong to no node. facts.go has one more, the origin.
const (
	floorID   = 1 + iota // no claim below its version is confirmed any more (fold.go)
	foldID               // the sum of the claims below its version
	addedID              // the units that operators have added, also in its version (correct.go)
	removedID            // the units that they have removed, in its version only
)

const (
	// foreignBit is set in the version of a claim that was made in another lineage.
	foreignBit = 1 << 61
	// claimsMax bounds the claims of one window. Beyond it tables cannot become equal,
	// and no claim rises.
	claimsMax = 1 << 14
	// unitsMax bounds a claim with its debts, and the sum of claims.
	unitsMax = 2 * epoch.MaxAllowance
)

func (c Claim) foreign() bool { return c.Version&foreignBit != 0 }

func (c Claim) correction() bool { return c.Node == addedID || c.Node == removedID }

// ofNode reports whether a node of this lineage made the claim for itself.
func (c Claim) ofNode() bool { return c.Node > removedID && !c.foreign() }

// append writes the short form, which all versions read and hash.
func (c Claim) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, c.Node)
	return binary.AppendUvarint(binary.AppendUvarint(dst, c.Version), uint64(c.Units))
}

// appendWithLineage adds the lineage of a foreign claim.
func (c Claim) appendWithLineage(dst []byte) []byte {
	if dst = c.append(dst); c.foreign() {
		dst = binary.BigEndian.AppendUint64(dst, c.Lineage)
	}
	return dst
}

// readClaims reads a number and that many claims into the room of claims.
func readClaims(r *decode.VarintReader, claims []Claim, withLineage bool) []Claim {
	claims = claims[:0]
	for n := r.Uint(claimsMax); n > 0 && !r.Failed; n-- {
		c := Claim{Node: r.Fixed(8), Version: r.Uint(1<<62 - 1), Units: int64(r.Uint(unitsMax))}
		if withLineage && c.foreign() {
			c.Lineage = r.Fixed(8)
		}
		claims = append(claims, c)
	}
	return claims
}

func byNode(a, b Claim) int { return cmp.Compare(a.Node, b.Node) }

func (t *table) find(node uint64) (int, bool) {
	return slices.BinarySearchFunc(t.Claims, node, func(c Claim, node uint64) int { return cmp.Compare(c.Node, node) })
}

func (t *table) claimOf(node uint64) Claim {
	if i, ok := t.find(node); ok {
		return t.Claims[i]
	}
	return Claim{Node: node}
}

// merge keeps the newer of two claims of a node, and reports whether the table has changed.
func (t *table) merge(c Claim) bool {
	i, ok := t.find(c.Node)
	if !ok && len(t.Claims) >= claimsMax {
		return false
	}
	if !ok {
		t.Claims = slices.Insert(t.Claims, i, c)
	} else {
		old := t.Claims[i]
		lineage := cmp.Or(old.Lineage, c.Lineage)
		if cmp.Or(cmp.Compare(c.Version, old.Version), cmp.Compare(c.Units, old.Units)) <= 0 {
			c = old
		}
		if c.Lineage = lineage; c == old {
			return false
		}
		t.Claims[i] = c
	}
	t.totals = totals{}
	return true
}

// totals is what is computed from all claims of a table. It is zero after a change.
type totals struct {
	known                bool
	claimed              int64
	digest, digestRoster uint64
}

// free returns the units that no node claims. It is negative while claims conflict.
func (t *table) free() int64 {
	if !t.totals.known {
		t.totals.known = true
		for _, c := range t.Claims {
			t.totals.claimed = min(t.totals.claimed+c.Units, unitsMax)
		}
	}
	return t.Amount - t.corrected(t.totals.claimed)
}
