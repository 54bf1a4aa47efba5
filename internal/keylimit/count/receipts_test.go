package count

import (
	"math/rand/v2"
	"testing"
	"time"
)

// An estimate of 10 was lowered by 9 at two owners. The second could refund only 1.
func TestTheLargerOfTwoEffectsOfACorrectionRemains(t *testing.T) {
	const id, now = 101, int64(time.Hour)
	for _, units := range [][2]int64{{9, 1}, {1, 9}} {
		c := New(100, true, rand.New(rand.NewPCG(1, 2)).Uint64)
		c.Replicate = func(Copy) {}
		for i, refunded := range units {
			tag := uint32(2 + 2*i)
			c.Merge(now, Copy{ID: id, Tag: tag, Used: 5, TTL: time.Hour}, false)
			c.Merge(now, Copy{ID: id, Tag: RefundTag(tag), Used: refunded, TTL: time.Hour}, false)
			c.WriteReceipt(now, id, Receipt{Name: 7, TTL: time.Minute, Units: -refunded, Tag: tag})
		}
		c.UndoDuplicates(now+duplicateDelay, func(uint64) bool { return true })
		var used int64
		for _, l := range c.Find(id) {
			if IsRefund(&l) {
				used -= l.Used()
			} else {
				used += l.Used()
			}
		}
		if used != 1 {
			t.Errorf("after refunds of %v, the count is %d, want 1", units, used)
		}
	}
}
