package lineage

import (
	"cmp"
	"maps"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/internal/base/decode"
)

// A process polls all its peers for their state while it knows of another lineage, or may have to
// regroup (bootstrap a new lineage with its peers). Just after its lineage gains a majority, it
// polls a few peers in rotation, to find out since when that majority has existed. Otherwise it
// sends no requests.
//
// A response echoes the request's timestamp, so the requester knows that the reported state is
// newer than that time.

// message is a request for a peer's state, or the response. Peers ignore unknown fields.
type message struct {
	Requester   uint64        `msgpack:"a"` // random id of the requesting process
	RequestedAt int64         `msgpack:"t"` // on the requester's clock
	Want        *chunkRequest `msgpack:"w,omitempty"`
	State       *peerState    `msgpack:"s,omitempty"` // nil in a request
}

// chunkRequest requests a chunk of a stopped peer's snapshot, starting at Offset. Pledge identifies
// the peer's promise to stay stopped (see regroup.go), with which the snapshot was taken.
type chunkRequest struct {
	Pledge uint64 `msgpack:"p"`
	Offset int    `msgpack:"o"`
}

// peerState is the state that a process reports in a response.
type peerState struct {
	Mode    Mode   `msgpack:"m"`
	Pod     string `msgpack:"pod,omitempty"`
	Leaving bool   `msgpack:"x,omitempty"`
	Lineage uint64 `msgpack:"l"`
	Since   uint64 `msgpack:"s"` // wall time since which the lineage has had a majority; 0 for none
	Without int64  `msgpack:"w"` // nanoseconds for which the process has known of no lineage with a majority
	// Welcome means that the requester could join this lineage.
	Welcome bool `msgpack:"h,omitempty"`
	Serves  bool `msgpack:"v,omitempty"` // the process has capacity in some budget

	// EmptyFile is [Agent.emptyFile]. Waited means that no running cluster has shown itself for long enough.
	EmptyFile uint64 `msgpack:"e,omitempty"`
	Waited    bool   `msgpack:"d,omitempty"`

	Leader  string `msgpack:"r,omitempty"`
	Calling bool   `msgpack:"c,omitempty"`
	Pledge  uint64 `msgpack:"p,omitempty"`
	// Obstacle is what the leader of a regrouping is waiting for, so that every process in its
	// group can report it.
	Obstacle *Obstacle `msgpack:"y,omitempty"`
	// Invites is set if the responding process has just bootstrapped a lineage for a group that
	// included the requester. It is the id of the pledge (the promise to stay stopped) that the
	// requester had made.
	Invites  uint64 `msgpack:"i,omitempty"`
	FromFile bool   `msgpack:"f,omitempty"` // the lineage was bootstrapped from a file, because no process had an epoch

	// Part is a chunk, starting at Offset, of a snapshot that has Size bytes.
	Size   int    `msgpack:"z,omitempty"`
	Offset int    `msgpack:"o,omitempty"`
	Part   []byte `msgpack:"b,omitempty"`
}

const (
	partMax       = 48 << 10 // fits one message of gossip
	neighboursMax = 4096
	maxNamesSent  = 8
)

// neighbour is the newest response of a peer.
type neighbour struct {
	peerState
	Name        string
	RequestedAt int64
}

// neighbours holds the peers' responses to the requests of the last loan term.
type neighbours struct {
	requester uint64
	byName    map[string]*neighbour
	pollUntil int64
	next      int // round-robin position among the peers
}

func newNeighbours(requester uint64) neighbours {
	return neighbours{requester: requester, byName: map[string]*neighbour{}}
}

func (ns *neighbours) expire(before int64) {
	maps.DeleteFunc(ns.byName, func(_ string, n *neighbour) bool { return n.RequestedAt < before })
}

// sorted lists the neighbours by name.
func (ns *neighbours) sorted() []*neighbour {
	return slices.SortedFunc(maps.Values(ns.byName), func(a, b *neighbour) int { return cmp.Compare(a.Name, b.Name) })
}

// since returns the earliest wall time from which, according to its peers' reports, the given
// lineage has continuously had a majority.
func (ns *neighbours) since(lineage uint64) (since uint64) {
	for _, n := range ns.byName {
		if n.Lineage == lineage {
			since = earliest(since, n.Since)
		}
	}
	return since
}

// best returns a peer of the lineage that this process should join. That is the highest-ranked
// lineage with a majority, or else one that a regrouping has just bootstrapped for this process,
// identified by the process's pledge. It returns nil if there is none.
func (ns *neighbours) best(pledge uint64) (best *neighbour) {
	var inviting *neighbour
	for _, n := range ns.sorted() {
		if n.Lineage != 0 && pledge != 0 && n.Invites == pledge {
			inviting = n
		}
		joinable := n.Lineage != 0 && n.Since != 0 && n.Welcome // it has a majority, and accepts this process
		if joinable && (best == nil || rank{n.Since, n.Lineage}.beats(rank{best.Since, best.Lineage})) {
			best = n
		}
	}
	if best == nil || inviting != nil && inviting.Lineage == best.Lineage {
		return inviting
	}
	return best
}

// invites reports whether a peer has just bootstrapped the given lineage for a group that includes
// this process. pledge is the id of the promise to stay stopped that this process gave to that
// group.
func (ns *neighbours) invites(lineage, pledge uint64) bool {
	best := ns.best(pledge)
	return pledge != 0 && best != nil && best.Lineage == lineage && best.Invites == pledge
}

func (a *Agent) pollPeers(now int64) {
	own := a.lineage()
	ns := &a.neighbours
	peers := a.env.Peers
	if a.majority.since == 0 {
		ns.pollUntil = now + int64(a.cfg.Term)
	}
	switch {
	case slices.ContainsFunc(peers, func(p Peer) bool { return p.Lineage != 0 && p.Lineage != own }):
	case a.majority.since == 0 && a.mayGroup():
	case a.majority.since != 0 && now < ns.pollUntil && len(peers) > 0:
		ns.next = (ns.next + 1) % len(peers)
		peers = peers[ns.next : ns.next+1]
	default:
		return
	}
	for _, p := range peers {
		a.send(p.Name, &message{Requester: ns.requester, RequestedAt: now, Want: a.group.want(p.Name)})
	}
}

func (a *Agent) send(peer string, g *message) {
	if packet, err := msgpack.Marshal(g); err == nil {
		a.process.Send(peer, packet)
	}
}

// Receive processes a peer's request or response, and reports whether it was well-formed.
func (a *Agent) Receive(now int64, from string, packet []byte) bool {
	var g message
	if decode.Msgpack(packet, &g) != nil {
		return false
	}
	ns := &a.neighbours
	switch before := ns.byName[from]; {
	case from == a.cfg.Name:
	case g.State == nil:
		a.send(from, &message{Requester: g.Requester, RequestedAt: g.RequestedAt, State: a.stateFor(now, from, g.Want)})
	case g.Requester != ns.requester || g.RequestedAt > now || g.RequestedAt < now-int64(a.cfg.Term):
	case before == nil && len(ns.byName) >= neighboursMax: // no room for another peer
	case before != nil && before.RequestedAt > g.RequestedAt: // the response to a later request has already arrived
	default:
		a.group.collect(from, g.State)
		g.State.Part = nil
		ns.byName[from] = &neighbour{*g.State, from, g.RequestedAt}
	}
	return true
}

func (a *Agent) stateFor(now int64, requester string, w *chunkRequest) *peerState {
	s := &peerState{
		Mode: a.cfg.Mode, Pod: a.cfg.Pod, Leaving: a.env.Leaving, Without: a.majority.without(now),
		Leader: a.group.leader, Calling: a.group.calling,
	}
	if o := a.group.obstacle; o.Kind != NoObstacle {
		s.Obstacle = &Obstacle{o.Kind, o.Names[:min(len(o.Names), maxNamesSent)]}
	}
	if c := a.process.Core(); c != nil {
		s.Lineage = c.Epoch().Root
		s.Since = a.majority.since
		s.Serves = c.HasCapacity(now)
		s.Welcome = !a.cfg.Single && (c.Document().Auto != nil || slices.Contains(c.Document().NodeNames(), requester))
		if now < a.group.inviteUntil && c.Epoch().Parent.Version == 0 {
			s.Invites, s.FromFile = a.group.invited[requester], a.events.FromFile
		}
		return s
	}
	s.EmptyFile = a.emptyFile()
	s.Waited = s.EmptyFile != 0 && a.hasWaited(now)
	// A process that may be about to bootstrap a lineage does not report its pledge to stay
	// stopped. Otherwise another leader could rely on the pledge and bootstrap a second lineage
	// (rule "witness-swap").
	if a.witness.founding == nil {
		s.Pledge = a.group.pledge
	}
	if own := a.group.own; w != nil && w.Pledge != 0 && w.Pledge == s.Pledge && w.Offset >= 0 && w.Offset < len(own) {
		s.Size = len(own)
		s.Part = own[w.Offset:min(len(own), w.Offset+partMax)]
		s.Offset = w.Offset
	}
	return s
}
