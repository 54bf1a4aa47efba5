package keyadmin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/durable"
)

const voidGapPrefix = durable.Overrides + "-void-"

// IsVoidGap reports whether a gap stands for overrides that exist but have no effect.
func IsVoidGap(id string) bool { return strings.HasPrefix(id, voidGapPrefix) }

// voidOverrides keeps a gap open for each limit and cause while some overrides have no effect.
type voidOverrides struct {
	gaps durable.Gaps
	// seen has the gaps whose overrides this node has found, and whether it has in the present walk.
	seen map[string]bool
}

func (v *voidOverrides) found(limit, why string) {
	cause := fmt.Sprintf("some overrides of the key limit %s have no effect: %s", limit, why)
	id := fmt.Sprintf("%s%08x", voidGapPrefix, uint32(xxhash.Sum64String(cause)))
	if v.seen[id] {
		return
	}
	v.seen[id] = true
	// A second report would open a gap again that an operator has accepted.
	if !slices.ContainsFunc(v.gaps.List(durable.Overrides), func(g durable.Gap) bool { return g.ID == id }) {
		v.gaps.Report(durable.Gap{ID: id, Kind: durable.Overrides, Cause: cause, Expires: durable.Forever})
	}
}

// endWalk closes the gaps whose overrides work again or are gone. It leaves those alone that only other
// nodes have found, because a canary has other limits than this node.
func (v *voidOverrides) endWalk() {
	for id, again := range v.seen {
		if v.seen[id] = false; !again {
			delete(v.seen, id)
			v.gaps.Recover(id)
		}
	}
}
