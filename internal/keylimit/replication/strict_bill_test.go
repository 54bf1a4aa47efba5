package replication

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestTheDoubtfulUnitsOfManyProcessesAddUpInFewStrictShards(t *testing.T) {
	const id, processes = 1, 40
	c := New(Config{Name: "a", Incarnation: 1, Random: rand.New(rand.NewPCG(1, 1)).Uint64, Tuning: Tuning{MaxShards: 1 << 16}}, 1, []string{"a"})
	rule := monthlyRule(time.Hour)
	rule.Strict = true
	for range processes {
		c.proposer.noteStrictDoubt(id, &rule, 3)
		c.dispatcher.readOwnItems()
		c.proposer.counts.Seal() // a new process has no right to the earlier shards
	}
	var units int64
	for _, shard := range c.counts.Find(doubtID(id)) {
		units += shard.Used()
	}
	if shards := len(c.proposer.counts.Find(doubtID(id))); units != 3*processes || shards != maxDoubtShards {
		t.Errorf("got %d units and %d strict shards, want %d and %d", units, shards, 3*processes, maxDoubtShards)
	}
}
