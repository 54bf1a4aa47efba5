package allowance

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/subak-io/subak/internal/base/varint"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Claim is the maximum that one node may spend in a window. Of two claims by the same node, the
// higher version wins, and then the higher number of units.
//
// All other replicated data of a table is also encoded as claims, under reserved node ids.
type Claim struct {
	Node    uint64 `json:"node"` // hash of the node's name
	Version uint64 `json:"version"`
	Units   int64  `json:"units"`
	// Lineage identifies the lineage (bootstrap of the cluster) in which the claim was made, if
	// that is not the current one; see counts.go. A stored claim may lack it.
	Lineage uint64 `json:"lineage,omitempty"`
}

// Reserved node ids, for claims that belong to no node. facts.go has one more, originID.
const (
	floorID   = 1 + iota // its Version is the floor: claims with a lower version are not confirmed (fold.go)
	foldID               // its Units are the sum of the compacted claims, which are those with a lower version
	addedID              // units added by operators, in both Units and Version (correct.go)
	removedID            // units removed by operators, in Version only
)

const (
	// foreignBit is set in Claim.Version if the claim was copied from another bootstrap of the
	// cluster (another lineage).
	foreignBit = 1 << 61
	// claimsMax bounds the size of a table: it holds at most this many claims (per-node
	// reservations of units), and ignores further ones. The bound must stay far above real use,
	// because nodes that ignore different claims never agree on a table, and so cannot reserve more
	// units.
	claimsMax = 1 << 14
	// unitsMax is the upper bound on Claim.Units and on the sum over all claims. It exceeds the
	// largest allowance because a claim also counts overspent units.
	unitsMax = 2 * epoch.MaxAllowance
)

func (c Claim) foreign() bool { return c.Version&foreignBit != 0 }

func (c Claim) correction() bool { return c.Node == addedID || c.Node == removedID }

// ofNode reports whether c is an ordinary claim: one that a node made for itself since the
// cluster's last bootstrap, rather than a bookkeeping entry or an imported count.
func (c Claim) ofNode() bool { return c.Node > removedID && !c.foreign() }

// append encodes the claim without its Lineage field, which is the form that all Subak releases
// read and hash.
func (c Claim) append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, c.Node)
	return binary.AppendUvarint(binary.AppendUvarint(dst, c.Version), uint64(c.Units))
}

// appendWithLineage is like append, but adds the Lineage field if the claim comes from another
// bootstrap of the cluster.
func (c Claim) appendWithLineage(dst []byte) []byte {
	dst = c.append(dst)
	if c.foreign() {
		dst = binary.BigEndian.AppendUint64(dst, c.Lineage)
	}
	return dst
}

// readClaims decodes a count and that many claims. It reuses the memory of claims.
func readClaims(r *varint.Reader, claims []Claim, withLineage bool) []Claim {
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

// merge adds c to the table, unless the table is full or already has a claim of the same node that
// is at least as new. It reports whether the table changed.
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
		c.Lineage = lineage
		if c == old {
			return false
		}
		t.Claims[i] = c
	}
	t.totals = totals{}
	return true
}

// totals caches values computed from all claims of a table. Any change of a claim resets it.
type totals struct {
	known                bool
	claimed              int64
	digest, digestRoster uint64
}

// free returns how many units of the allowance no node has reserved (claimed). The result is
// negative while concurrent claims exceed the allowance.
func (t *table) free() int64 {
	if !t.totals.known {
		t.totals.known = true
		for _, c := range t.Claims {
			t.totals.claimed = min(t.totals.claimed+c.Units, unitsMax)
		}
	}
	return t.Amount - t.corrected(t.totals.claimed)
}
