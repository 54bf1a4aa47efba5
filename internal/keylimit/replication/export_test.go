package replication

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// VotingState returns all state that later votes depend on, except for timers shorter than a
// minute.
func (c *Core) VotingState() string {
	var b strings.Builder
	v := c.voter
	old := func(since int64) bool { return v.now-since > int64(minVoterWait) }
	fmt.Fprint(&b, v.caughtUp, v.caughtUpIn.hash, v.pastRosters, v.roster, v.marker.pending, v.incompleteUntil > v.now, old(v.since))
	for _, p := range v.peers {
		if p != v.self {
			fmt.Fprint(&b, p.name, p.live, p.hello, p.transferReceived && !v.caughtUp, p.markerChecked && v.marker.pending, old(p.rosterAt))
		}
	}
	return b.String()
}

// RosterOf returns the hash by which hellos name a sorted list of members.
func RosterOf(names ...string) uint64 { return hashOf(names...) }

// Holders returns the names of the owner and the replica of a key, or "" for none.
func (c *Core) Holders(id uint64) (names [2]string) {
	for i, p := range c.cluster.placementOf(id)[:2] {
		if p != nil {
			names[i] = p.name
		}
	}
	return names
}

// Ranking returns the names of all known nodes, in the order in which they would own a slot.
func (c *Core) Ranking(slot int) (names []string) {
	byRank := func(a, b *peer) int { return cmp.Compare(rankOf(slot, b), rankOf(slot, a)) }
	for _, p := range slices.SortedFunc(slices.Values(c.cluster.peers), byRank) {
		names = append(names, p.name)
	}
	return names
}

// FillLink queues full packets without effect for a peer, until so many are unacknowledged.
func (c *Core) FillLink(name string, packets int) {
	for link := c.cluster.byName[name].link; link.Backlog() < packets; {
		link.Add(c.ignoredItems())
	}
}

// FillLinkWithBulk uses up the part of a link's send window that bulk items may fill.
func (c *Core) FillLinkWithBulk(name string) {
	for link := c.cluster.byName[name].link; link.HasBulkCapacity(); {
		link.AddBulk(c.ignoredItems())
	}
}

// ignoredItems returns a packet's worth of items that have no effect.
func (c *Core) ignoredItems() []byte {
	report := wire.LeaseReport{Number: math.MaxUint64, ID: 1}
	report.Code(c.cluster.begin(wire.KindLeaseReport))
	item := c.cluster.items.Take()
	return bytes.Repeat(item, MaxLinkBody/len(item))
}
