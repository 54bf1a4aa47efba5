package gossip

import "time"

// Members lists every peer known, sorted by name: live, gone for less than ten
// minutes, and refused ones.
func (m *membership) Members() []Member { return m.peers.list(m.distance) }

// LivePeers returns the sorted names of the members that are alive or suspect, and neither refused nor provisional.
// It costs far less than Members.
func (m *membership) LivePeers() (names []string) {
	for _, t := range *m.peers.reach.Load() {
		if !t.provisional {
			names = append(names, t.name)
		}
	}
	return names
}

// RTTMillis is the round trip to a peer in milliseconds: the median of the last
// five direct pings, else the estimate by coordinates; ok is false if nothing
// is known.
func (p *pinger) RTTMillis(name string) (ms float64, ok bool) {
	d, ok := p.peers.roundTrip(name, p.distance)
	return float64(d) / float64(time.Millisecond), ok
}

// JoinState distinguishes a node that never met a peer from one that lost all its
// peers.
type JoinState uint8

// The states of a node among its peers.
const (
	NeverJoined JoinState = iota
	Joined
	LostPeers
)

func (s JoinState) String() string {
	return [...]string{"never-joined", "joined", "lost-peers", "unknown"}[s&3]
}

// Join summarises this node's membership.
type Join struct {
	State JoinState
	Live  int // peers that rows are exchanged with
	// Isolated means that seeds are configured but no peer is live, not even one that is still
	// without a cluster fingerprint.
	Isolated bool
	// Health is memberlist's health score for this node, from 0 (healthy) to 7. A high score means
	// that the node is too slow to meet its own probe deadlines, so its view of other nodes is
	// unreliable.
	Health int
}

// Joined says whether this node has peers.
func (s *sharedState) Joined() Join {
	j := Join{Live: len(*s.peers.targets.Load()), Health: s.ml.Load().GetHealthScore()}
	switch {
	case j.Live > 0:
		j.State = Joined
	case s.peers.met.Load():
		j.State = LostPeers
	}
	j.Isolated = len(*s.peers.reach.Load()) == 0 && len(s.currentSeeds()) > 0
	return j
}

// Conflicts lists names that two nodes claimed, sorted by name.
func (m *membership) Conflicts() []Conflict { return m.conflicts.list() }

func (g *Gossip) registerGauges() {
	g.metrics.gauge("peers_live", "Peers that rows are exchanged with.", func() float64 { return float64(len(*g.peers.targets.Load())) })
	peersThat := func(holds func(target) bool) func() float64 {
		return func() (n float64) {
			for _, t := range *g.peers.targets.Load() {
				if holds(t) {
					n++
				}
			}
			return n
		}
	}
	g.metrics.gauge("peers_lossy", "Live peers with an estimated loss of 5 % or more.", peersThat(func(t target) bool { return t.lossy }))
	g.metrics.gauge("peers_relayed", "Live peers that packets of key limits reach only through another node.", peersThat(func(t target) bool { return t.route.relayName() != "" }))
	g.metrics.gauge("isolated", "1 if seeds are configured and no peer is live.", func() float64 {
		if g.Joined().Isolated {
			return 1
		}
		return 0
	})
	g.metrics.gauge("health_score", "memberlist's score of this node's own timing, 0 is healthy.", func() float64 { return float64(g.Joined().Health) })
	g.metrics.gauge("inbox_length", "Packets waiting in the inbox.", func() float64 { return float64(len(g.receiver.inbox)) })
	g.metrics.gauge("relay_length", "Packets waiting for relay.", func() float64 { return float64(g.rows.relay.q.NumQueued()) })
	g.metrics.gauge("seen_length", "Keys in the duplicate table.", func() float64 { return float64(g.rows.seen.len()) })
}
