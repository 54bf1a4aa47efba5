package replication

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestTheRecordsOfProcessedPacketsAreBoundedAndThenStandForAll(t *testing.T) {
	const month = 7
	for processed, want := range map[uint64]bool{maxProcessedRecords: false, 3 * maxProcessedRecords: true} {
		cfg := Config{Name: "a", Incarnation: 1, Random: rand.Uint64, Send: func(string, []byte) {}}
		cfg.MaxShards = 10_000
		c := New(cfg, 1, []string{"a"})
		c.SetMonths(1, Month{Number: month, End: int64(time.Hour), NextEnd: int64(2 * time.Hour)})
		for seq := range processed {
			c.cluster.unstored = append(c.cluster.unstored, doubt{packetID(2, 1, seq), processedTag, 1})
		}
		if c.IsInDoubt(month) || c.counts.Len() > maxProcessedRecords+1 {
			t.Errorf("%d packets left %d records, and the month is in doubt: %t", processed, c.counts.Len(), c.IsInDoubt(month))
		}
		c.cluster.unstored = append(c.cluster.unstored, doubt{packetID(2, 1, 2*maxProcessedRecords), givenUpTag, 1})
		if got := c.IsInDoubt(month); got != want || c.IsInDoubt(month+1) {
			t.Errorf("after %d packets, one that is given up puts its month in doubt: %t, or the next one", processed, got)
		}
	}
}
