package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestASnapshotHasThePersistentCountsFromTheNodesThatServeThem(t *testing.T) {
	n, b, _ := trio(t)
	own, replicated := n.key("a", "b", hourly(9)), n.key("b", "a", hourly(9))
	n.request(own, 1)
	n.request(own.beside(1, count.Rule{Limit: 9, Period: time.Minute}), 1)
	b.send(plainCopy(replicated.shard(2, 1)), strictCopy(replicated.beside(1, replicated.Rule).shard(2, 1)))
	b.send(plainCopy{ID: own.ID, Tag: 2, Used: 1, TTL: tick, Persistent: true})
	n.run(tick)
	owned := func(k key) int { return len(n.ExportOwned(n.now, table.SlotOf(k.ID), nil)) }
	equal(t, "on the disk", len(n.disk()), 3)
	equal(t, "in a snapshot, where strict counts always are", [2]int{owned(own), owned(replicated)}, [2]int{1, 1})
	b.silence()
	equal(t, "while the owner is silent", owned(replicated), 2)
}

func TestARestoreKeepsOnlyWhatTheNodeStores(t *testing.T) {
	n, _, _ := trio(t)
	replicated, foreign := n.key("b", "a", hourly(9)), n.key("b", "c", hourly(9))
	voted := foreign.beside(1, strict(hourly(9)))
	expired := replicated.shard(4, 1)
	expired.TTL = 0
	for _, s := range []replication.Saved{
		{Copy: replicated.shard(2, 3)}, {Copy: expired}, {Copy: foreign.shard(2, 4)},
		{Copy: voted.shard(2, 5), Strict: true}, {Copy: count.Copy{TTL: time.Hour}, Strict: true},
	} {
		equal(t, "had space", n.Restore(n.now, s), true)
	}
	equal(t, "used", [3]int64{n.used(replicated), n.used(foreign), n.used(voted)}, [3]int64{3, 0, 5})
	equal(t, "shards", [2]int{n.Stats().Shards, n.Stats().StrictShards}, [2]int{1, 1})
	n.Restore(n.now, replication.Saved{Copy: count.Copy{ID: voted.ID, Tag: 4, Used: 1, TTL: 2 * time.Hour, Persistent: true}, Strict: true})
	equal(t, "the counts are needed for", time.Duration(n.Horizon()-n.now), 2*time.Hour)
	n.setTableSize(0)
	equal(t, "a full table had space", n.Restore(n.now, replication.Saved{Copy: replicated.shard(6, 1)}), false)
}

func TestASnapshotFromAMinorityDoesNotChargeALaterMinorityForTheUseSince(t *testing.T) {
	n := quintet(t)
	k := n.key("a", "b", hourly(110))
	n.request(k, 10)
	for _, name := range []string{"c", "d", "e"} {
		n.peer(name).die()
	}
	equal(t, "admitted by two of five", n.burst(k), 40)
	snapshot := n.disk()
	for _, name := range []string{"c", "d", "e"} {
		n.peer(name).reconnect()
	}
	n.run(4 * time.Second)
	for _, name := range []string{"c", "d", "e"} {
		n.peer(name).die()
	}
	for _, s := range snapshot {
		n.Restore(n.now, s)
	}
	equal(t, "admitted of the remaining 60 in a later partition", n.burst(k), 24)
}

func TestAnOldSnapshotDoesNotUndoTheResetOfABucket(t *testing.T) {
	n, k := lone(t, slowBucket())
	other := k.beside(1, k.Rule)
	n.request(k, 50)
	n.request(other, 50)
	snapshot := n.disk()
	n.submit(command(wire.Reset, k.part(0)))
	kept := n.DropOutdated(n.now, snapshot)
	equal(t, "only the other key is restored", len(kept) == 1 && kept[0].ID == other.ID, true)
}
