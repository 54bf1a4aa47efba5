package replication

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
)

func TestAKeyKeepsNoClassStateAfterItsFlood(t *testing.T) {
	const keys = 1000
	random, now := rand.New(rand.NewPCG(1, 2)), int64(time.Hour)
	c := New(Config{Name: "a", Incarnation: 1, Random: random.Uint64, Send: func(string, []byte) {}, Tuning: Tuning{MaxShards: 1 << 16}}, now, []string{"a"})
	run := func(d time.Duration) {
		for end := now + int64(d); now < end; now += idleTick {
			c.Turn(now)
		}
	}
	run(time.Second)
	class := count.Classes([]int64{count.Whole})[0]
	for range keys {
		r := Request{ID: random.Uint64() | 1, Rule: count.Rule{Kind: count.Bucket, Limit: 1, Burst: 1, Period: time.Second}, Cost: 1}
		c.TakeClass(now, &r, &class, Intent{})
		c.TakeClass(now, &r, &class, Intent{})
	}
	states := c.cluster.classStates
	if len(states.byID) != keys {
		t.Fatalf("%d of %d flooded keys have a state", len(states.byID), keys)
	}
	run(15 * time.Second)
	if len(states.byID)+states.order.len() > 0 {
		t.Errorf("%d states are left", len(states.byID))
	}
}
