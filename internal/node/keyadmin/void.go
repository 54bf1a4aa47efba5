package keyadmin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/durable"
)

const voidGapPrefix = durable.Overrides + "-void-"

// IsVoidGap reports whether the ID of a gap (a record of possible data loss) stands for overrides
// that exist but have no effect.
func IsVoidGap(id string) bool { return strings.HasPrefix(id, voidGapPrefix) }

// voidOverrides reports overrides that have no effect, as one open gap (a loss alarm) for each
// limit and cause.
type voidOverrides struct {
	gaps durable.Gaps
	// seen has the IDs of the loss records (gaps) whose overrides this node has found to have no
	// effect. The value is true if it found them again in the current scan.
	seen map[string]bool
}

func (v *voidOverrides) found(limit, why string) {
	cause := fmt.Sprintf("some overrides of the key limit %s have no effect: %s", limit, why)
	id := fmt.Sprintf("%s%08x", voidGapPrefix, uint32(xxhash.Sum64String(cause)))
	if v.seen[id] {
		return
	}
	v.seen[id] = true
	// Report each loss only once. A second report would raise the alarm again after an operator has
	// accepted the loss.
	if !slices.ContainsFunc(v.gaps.List(durable.Overrides), func(g durable.Gap) bool { return g.ID == id }) {
		v.gaps.Report(durable.Gap{ID: id, Kind: durable.Overrides, Cause: cause, Expires: durable.Forever})
	}
}

// endWalk runs after each full scan of the overrides. It closes the loss records (gaps) whose
// overrides are effective again or have been removed. It ignores records that only other nodes have
// opened, because a node that tests a configuration change may have different limits than this
// node.
func (v *voidOverrides) endWalk() {
	for id, again := range v.seen {
		v.seen[id] = false
		if !again {
			delete(v.seen, id)
			v.gaps.Recover(id)
		}
	}
}
