package replication_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// restartCleanly stops the node, and starts it with the given marker and its strict counts.
func (n *node) restartCleanly(m replication.Marker) {
	var saved []replication.Saved
	for slot := range testSlots {
		saved = n.ExportStrict(n.now, slot, saved)
	}
	n.restartFrom(saved)
	n.UseMarker(m)
}

func (n *node) marker() replication.Marker {
	n.t.Helper()
	m, ok := n.Marker(n.now)
	if !ok {
		n.t.Fatal("the node leaves no marker")
	}
	return m
}

func TestACleanStopLetsTheNextProcessVoteOnceAMajorityHasNotContradictedIt(t *testing.T) {
	type scenario struct {
		absent int
		change func(*node, *replication.Marker)
		wait   time.Duration
	}
	const never = 3 * time.Second
	same := func(*node, *replication.Marker) {}
	each(t, map[string]scenario{
		"all peers respond": {0, same, 0},
		"a majority does":   {1, same, 1200 * time.Millisecond},
		"none does":         {2, same, never},
		"another roster":    {0, func(_ *node, m *replication.Marker) { m.Roster++ }, never},
		"the roster changes first": {0, func(n *node, m *replication.Marker) {
			n.members = []string{"a", "b", "c", "d"}
		}, never},
		"another process has run since": {0, func(n *node, _ *replication.Marker) {
			n.restartFrom(nil)
			n.run(time.Second)
		}, never},
		"the peers have restarted too": {0, func(n *node, _ *replication.Marker) {
			for _, p := range n.peers {
				p.link = replication.NewLink(n.random.Uint64(), n.now)
			}
		}, 0},
	}, func(t *testing.T, s scenario) {
		n, _, _ := trio(t)
		m := n.marker()
		for i, p := range n.peers {
			sentNothing(p)
			p.mute = i < s.absent
		}
		s.change(n, &m)
		n.restartCleanly(m)
		about(t, "the wait", n.until(never, n.CaughtUp), s.wait)
	})
}

func TestACleanStopKeepsTheCountsOfShortPeriodsAndTheirShards(t *testing.T) {
	n, b, _ := trio(t)
	long, short := n.key("a", "b", strict(hourly(9))), n.key("a", "b", strict(count.Rule{Limit: 9, Period: time.Minute}))
	b.send(strictCopy(long.shard(2, 3)), strictCopy(short.shard(2, 4)), strictCopy{ID: short.ID, Tag: 4, Used: 1, TTL: tick})
	n.run(tick)
	equal(t, "saved shards", len(n.ExportStrict(n.now, table.SlotOf(short.ID), nil)), 2)
	for _, p := range n.peers {
		sentNothing(p)
	}
	n.restartCleanly(n.marker())
	n.run(3 * time.Second)
	n.correct(long, 1, 2)
	equal(t, "used", [2]int64{n.used(long), n.used(short)}, [2]int64{4, 4})
	equal(t, "shards", n.Stats().StrictShards, 2)
}

func TestAMarkerSurvivesProcessesThatMeetNoPeer(t *testing.T) {
	n, b, _ := trio(t)
	n.connect("guest", guest)
	n.run(time.Second)
	for _, p := range n.peers {
		sentNothing(p)
	}
	first := n.marker()
	equal(t, "the voters whose processes it names", fmt.Sprint(slices.Sorted(maps.Keys(first.Peers))), "[b c]")
	for range 7 {
		n.restartCleanly(n.marker())
	}
	last := n.marker()
	equal(t, "the process of a peer", last.Peers[b.name], first.Peers[b.name])
	n.restartCleanly(last)
	equal(t, "the processes that a marker lists", len(n.marker().Incarnations), 8)
	n.run(time.Second)
	equal(t, "caught up", n.CaughtUp(), true)

	n.restartFrom(nil)
	_, ok := n.Marker(n.now)
	equal(t, "a process that has not caught up leaves a marker", ok, false)
}
