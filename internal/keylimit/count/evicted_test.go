package count

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/table"
)

// A stored shard has a random tag, which must not look like that of a shard which was opened after an eviction.
func TestAnEvictionAddsNothingToAKeyThatStillHasItsCount(t *testing.T) {
	for _, tag := range []uint32{2, 1 << 30, 0x7ff00000} {
		c, r := New(100, true, rand.Uint64), Rule{Limit: 100, Period: time.Hour}
		c.Merge(second, Copy{ID: 1, Tag: tag, Used: 10, TTL: time.Hour}, false)
		evicted := table.Shard{ID: 1, Tag: 4}
		evicted.SetEnd(second + int64(time.Hour))
		evicted.SetUsed(40)
		evicted.SetLevel(table.HalfLevel - 1)
		c.noteEviction(second, &evicted)
		k := open(c, second, r)
		k.AssumeEvicted()
		if k.Remaining != 90 {
			t.Errorf("tag %#x: %d units remain, want 90", tag, k.Remaining)
		}
	}
}
