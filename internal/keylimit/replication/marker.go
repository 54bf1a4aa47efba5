package replication

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// markerLives bounds how many incarnations a marker lists.
const markerLives = 8

// Marker says that a voter stopped cleanly while it was caught up. Together with all its strict
// counts, it lets the next process vote as if the first had only been paused.
//
// A marker is a right, not a fact. It is true only until the next process votes, so the caller must
// destroy it before that. A backup can still bring it back, so the peers are asked too: the header of
// each packet names the receiver's last incarnation that the sender knows. One that the marker does
// not list has run since, and may have voted. This needs no new message, so it works with any release.
type Marker struct {
	Roster uint64 `json:"roster"`
	// Lives are the incarnations whose votes are all in the saved counts, oldest first.
	Lives []uint64 `json:"incarnations"`
	// Peers has the last known incarnation of each other voter, for the check of its marker.
	Peers map[string]uint64 `json:"peers"`
}

// markerCheck is what this process has made of its predecessor's marker.
type markerCheck struct {
	pending bool // it is neither refuted nor used yet
	lives   []uint64
}

// Marker returns the marker for a clean stop, or false if this node has no vote to pass on. The
// Core must never send again, and the caller must save all of ExportStrict with the marker.
func (c *Core) Marker(now int64) (Marker, bool) {
	v := c.council
	v.now = now
	//mutant:stop-marker/caught-up set false
	if v.weight() != wire.Whole && !v.marker.pending {
		return Marker{}, false
	}
	lives := append(slices.Clone(v.marker.lives), v.Life)
	m := Marker{Roster: v.roster, Lives: lives[max(0, len(lives)-markerLives):], Peers: map[string]uint64{}}
	for _, p := range v.peers {
		if life := cmp.Or(p.link.Life(), p.markedLife); p.member && life != 0 {
			m.Peers[p.name] = life
		}
	}
	return m, true
}

// ExportStrict appends all strict counts of one slot, including those of short periods.
func (c *Core) ExportStrict(now int64, slot int, to []Saved) []Saved {
	counts := c.council.counts
	for lots := counts.Next(slot, table.First(slot)); lots != nil; lots = counts.After(lots[0].ID) {
		for i := range lots {
			if l := &lots[i]; l.End() > now {
				to = append(to, Saved{count.CopyOf(now, l), true})
			}
		}
	}
	return to
}

// UseMarker offers the marker of the previous process, once all counts that were saved with it have
// been imported. Call it before the first Turn or Receive.
func (c *Core) UseMarker(m Marker) {
	v := c.council
	for _, p := range v.peers {
		//mutant:stop-marker/peers drop
		p.markedLife = m.Peers[p.name]
	}
	//mutant:stop-marker set false
	if m.Roster == v.roster && !v.whole {
		v.marker = markerCheck{pending: true, lives: m.Lives}
	}
}

// testify checks a pending marker against the header of a voter's packet, and reports whether to
// go on with the packet. A reply to this process's own hello is dropped until the voter's regular
// hello has come: it would complete the handshake, after which the voter knows only this incarnation.
func (c *council) testify(p *peer, h *wire.Header) bool {
	switch {
	case !c.marker.pending || !p.member || p.testified:
	case h.To == c.Life:
		return false
	//mutant:stop-marker/stale set false
	case h.To != 0 && !slices.Contains(c.marker.lives, h.To):
		c.marker = markerCheck{}
	default:
		p.testified = true
	}
	return true
}

// markerHolds reports whether a majority has had nothing against the marker, and the other voters
// have had the time to speak. A vote is of no use without a majority, so that delays nothing.
func (c *council) markerHolds() bool {
	if !c.marker.pending {
		return false
	}
	asked := c.among(c.members, func(p *peer) bool { return p == c.self || p.testified })
	return asked == len(c.members) || asked >= c.majority() && c.now-c.began > c.beat()*deadBeats
}
