package replication

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

// maxMarkerIncarnations bounds the number of this node's earlier incarnations (process runs) that a
// [Marker] lists.
const maxMarkerIncarnations = 8

// Marker certifies that a voter stopped cleanly while it was caught up. Together with all its
// strict counts, it lets the next process vote as if the previous one had only been paused.
//
// A marker is valid for one use: it becomes false once the next process votes, so the caller must
// delete it before that. Restoring a backup can still bring it back, so it is also checked against
// the peers. Every packet header names the last incarnation of the receiver that the sender knows.
// If the marker does not list that incarnation, another process has run since, and may have voted.
// This check needs no additional message.
type Marker struct {
	Roster uint64 `json:"roster"`
	// Incarnations lists the incarnations whose votes are all included in the saved counts, oldest
	// first.
	Incarnations []uint64 `json:"incarnations"`
	// Peers has the last known incarnation of each other voter. After a restart, this node reports
	// it to that voter, which can then detect whether its own marker is outdated.
	Peers map[string]uint64 `json:"peers"`
}

// markerCheck is the state of verifying the previous process's clean-stop marker.
type markerCheck struct {
	pending      bool // the marker has not been used yet, and no peer has shown it to be outdated
	incarnations []uint64
}

// Marker returns the marker to save at a clean shutdown, which lets the next process vote on strict
// counts at once. It returns false if this node may lack strict counts. After the call, the Core
// must never send another packet, and the caller must save all counts from ExportStrict together
// with the marker.
func (vt *voter) Marker(now int64) (Marker, bool) {
	vt.now = now
	//mutant:stop-marker/caught-up set false
	if vt.weight() != wire.CaughtUp && !vt.marker.pending {
		return Marker{}, false
	}
	incarnations := append(slices.Clone(vt.marker.incarnations), vt.Incarnation)
	m := Marker{Roster: vt.roster, Incarnations: incarnations[max(0, len(incarnations)-maxMarkerIncarnations):], Peers: map[string]uint64{}}
	for _, p := range vt.peers {
		if incarnation := cmp.Or(p.link.PeerIncarnation(), p.markerIncarnation); p.member && incarnation != 0 {
			m.Peers[p.name] = incarnation
		}
	}
	return m, true
}

// UseMarker passes in the previous process's marker for verification. Call it after importing all
// counts that were saved with the marker, and before the first Turn or Receive.
func (vt *voter) UseMarker(m Marker) {
	for _, p := range vt.peers {
		//mutant:stop-marker/peers drop
		p.markerIncarnation = m.Peers[p.name]
	}
	//mutant:stop-marker set false
	if m.Roster == vt.roster && !vt.caughtUp {
		vt.marker = markerCheck{pending: true, incarnations: m.Incarnations}
	}
}

// checkMarker uses the header of a peer's packet to check whether the marker saved at this node's
// last clean shutdown is outdated. It reports whether to process the packet. The check needs the
// last incarnation of this node that the peer saw, which the peer's regular hello carries. So a
// reply to this process's own hello is dropped until then: it would complete the handshake, after
// which the peer would report only the current incarnation.
func (vt *voter) checkMarker(p *peer, h *wire.Header) bool {
	switch {
	case !vt.marker.pending || !p.member || p.markerChecked:
	case h.To == vt.Incarnation:
		return false
	//mutant:stop-marker/stale set false
	case h.To != 0 && !slices.Contains(vt.marker.incarnations, h.To):
		vt.marker = markerCheck{}
	default:
		p.markerChecked = true
	}
	return true
}

// markerConfirmed reports whether the marker from this node's last clean shutdown can be trusted: a
// majority of the voters has responded without showing it to be outdated, and the other voters have
// had time to respond. Waiting for a majority costs nothing, since no voting round can succeed
// without one.
func (vt *voter) markerConfirmed() bool {
	if !vt.marker.pending {
		return false
	}
	checked := vt.countPeers(vt.members, func(p *peer) bool { return p == vt.self || p.markerChecked })
	return checked == len(vt.members) || checked >= vt.majority() && vt.now-vt.began > vt.heartbeat()*deadHeartbeats
}
