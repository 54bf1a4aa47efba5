package replication

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// maxMarkerIncarnations bounds how many incarnations a marker lists.
const maxMarkerIncarnations = 8

// Marker says that a voter stopped cleanly while it was caught up. Together with all its strict
// counts, it lets the next process vote as if the first had only been paused.
//
// A marker is a right, not a fact. It is true only until the next process votes, so the caller must
// destroy it before that. A backup can still bring it back, so the peers are asked too: the header of
// each packet names the receiver's last incarnation that the sender knows. One that the marker does
// not list has run since, and may have voted. This needs no new message, so it works with any release.
type Marker struct {
	Roster uint64 `json:"roster"`
	// Incarnations are the incarnations whose votes are all in the saved counts, oldest first.
	Incarnations []uint64 `json:"incarnations"`
	// Peers has the last known incarnation of each other voter, for the check of its marker.
	Peers map[string]uint64 `json:"peers"`
}

// markerCheck is what this process has made of its predecessor's marker.
type markerCheck struct {
	pending      bool // it is neither refuted nor used yet
	incarnations []uint64
}

// Marker returns the marker for a clean stop, or false if this node has no vote to pass on. The
// Core must never send again, and the caller must save all of ExportStrict with the marker.
func (c *Core) Marker(now int64) (Marker, bool) {
	v := c.voter
	v.now = now
	//mutant:stop-marker/caught-up set false
	if v.weight() != wire.CaughtUp && !v.marker.pending {
		return Marker{}, false
	}
	incarnations := append(slices.Clone(v.marker.incarnations), v.Incarnation)
	m := Marker{Roster: v.roster, Incarnations: incarnations[max(0, len(incarnations)-maxMarkerIncarnations):], Peers: map[string]uint64{}}
	for _, p := range v.peers {
		if incarnation := cmp.Or(p.link.PeerIncarnation(), p.markerIncarnation); p.member && incarnation != 0 {
			m.Peers[p.name] = incarnation
		}
	}
	return m, true
}

// ExportStrict appends all strict counts of one slot, including those of short periods.
func (c *Core) ExportStrict(now int64, slot int, to []Saved) []Saved {
	counts := c.voter.counts
	for shards := counts.Next(slot, table.First(slot)); shards != nil; shards = counts.After(shards[0].ID) {
		for i := range shards {
			if l := &shards[i]; l.End() > now {
				to = append(to, Saved{count.CopyOf(now, l), true})
			}
		}
	}
	return to
}

// UseMarker offers the marker of the previous process, once all counts that were saved with it have
// been imported. Call it before the first Turn or Receive.
func (c *Core) UseMarker(m Marker) {
	v := c.voter
	for _, p := range v.peers {
		//mutant:stop-marker/peers drop
		p.markerIncarnation = m.Peers[p.name]
	}
	//mutant:stop-marker set false
	if m.Roster == v.roster && !v.caughtUp {
		v.marker = markerCheck{pending: true, incarnations: m.Incarnations}
	}
}

// checkMarker checks a pending marker against the header of a voter's packet, and reports whether to
// go on with the packet. A reply to this process's own hello is dropped until the voter's regular
// hello has come: it would complete the handshake, after which the voter knows only this incarnation.
func (c *voter) checkMarker(p *peer, h *wire.Header) bool {
	switch {
	case !c.marker.pending || !p.member || p.markerChecked:
	case h.To == c.Incarnation:
		return false
	//mutant:stop-marker/stale set false
	case h.To != 0 && !slices.Contains(c.marker.incarnations, h.To):
		c.marker = markerCheck{}
	default:
		p.markerChecked = true
	}
	return true
}

// markerConfirmed reports whether a majority has had nothing against the marker, and the other voters
// have had the time to speak. A vote is of no use without a majority, so that delays nothing.
func (c *voter) markerConfirmed() bool {
	if !c.marker.pending {
		return false
	}
	checked := c.countPeers(c.members, func(p *peer) bool { return p == c.self || p.markerChecked })
	return checked == len(c.members) || checked >= c.majority() && c.now-c.began > c.heartbeat()*deadHeartbeats
}
