package gossip

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/coordinate"
)

const (
	// maxPeers bounds the peer table, refused and dead peers included.
	maxPeers = 2048
	// forgetAfter is how long departed peers stay in the table: long enough to rejoin them after an
	// outage, and short enough that a recycled address does not join two clusters together.
	forgetAfter = 10 * time.Minute
	// refusedFor is how long a member stays refused after it last announced the fingerprint of
	// another cluster.
	refusedFor = 30 * time.Second
	// suspectAfter is the number of consecutive unanswered direct pings after which a live peer is
	// shown as Suspect.
	suspectAfter = 2
	// leftFor is how long a leave message is valid: a peer that memberlist removes within that time
	// counts as Left, not Dead.
	leftFor    = time.Minute
	rttSamples = 5
)

// State is a peer's state as this node sees it.
type State uint8

// The states. Suspect means that memberlist still lists the peer as alive, but this node's last two
// direct pings got no response.
const (
	Alive State = iota
	Suspect
	Dead
	Left
)

func (s State) String() string {
	return [...]string{"alive", "suspect", "dead", "left"}[s&3]
}

// Member describes one peer as this node sees it. There is no Member for this node itself.
type Member struct {
	Name        string
	Addr        string // host:port it advertises; may be empty for refused peers
	State       State
	Since       time.Time // when State last changed, ignoring Suspect
	Fingerprint uint64    // as announced; 0 if unreadable
	Refused     string    // reason, or "" for a peer we exchange rows with
	RefusedAt   time.Time // time of the last contact with a refused peer
	Provisional bool      // the peer has no fingerprint yet, so no rows are exchanged
	RTT         time.Duration
	Estimate    time.Duration // by Vivaldi coordinates; 0 if unknown
	LossPPM     int           // estimated one-way loss of direct rows, parts per million
	Lossy       bool          // changed rows are sent to it twice
	Held        Held
	Relay       string // the node through which express packets and streams currently reach the peer; "" if they go directly
}

// peer is one entry of the table; guarded by the table's lock unless said
// otherwise.
type peer struct {
	node *memberlist.Node // an immutable copy of memberlist's entry, replaced as a whole
	// successor is a new node that has taken over this name at another address, and that memberlist
	// has not accepted yet. It is usually nil.
	successor   *memberlist.Node
	state       State // Alive, Dead or Left; Suspect is computed only for Member
	since       time.Time
	fingerprint uint64 // as announced when it became a member
	refused     string
	refusedAt   time.Time
	refusedFP   uint64 // the fingerprint it was refused for
	member      bool   // memberlist lists it as alive

	shownOutdated bool // see RefuseOutdated

	rtts          [rttSamples]time.Duration
	rttCount      int
	pings         pingLoss
	rows          rowLoss
	lossPPM       int
	nextPing      time.Time
	reconnectedAt time.Time
	leftAt        time.Time // when its leave message arrived
	coord         *coordinate.Coordinate
	described     description
	isLossy       bool
	sent          atomic.Uint32 // rows sent to it; not guarded
	route         route         // not guarded
}

// description is what a Member shows of a memberlist entry. It is cached, because the members are listed often.
type description struct {
	of   *memberlist.Node
	addr string
	held Held
}

func (p *peer) describeEndpoint() *description {
	if n := p.endpoint(); p.described.of != n {
		p.described = description{n, n.Address(), parseKeyMeta(n.Meta).export()}
	}
	return &p.described
}

// target is the send state of one peer, such as its address. It is immutable, except for the values
// that rows and route point to.
type target struct {
	name  string
	node  *memberlist.Node
	lossy bool
	rows  *atomic.Uint32 // rows sent to it, see frame.counter
	id    nodeID
	route *route
	// provisional is set if the peer has no fingerprint yet.
	provisional bool
}

// peerTable holds all known peers. Senders use reach and targets, which are immutable snapshots
// that need no lock.
type peerTable struct {
	mu      sync.Mutex
	byName  map[string]*peer
	names   []string                 // the sorted keys of byName, or nil after they have changed
	own     atomic.Uint64            // this node's fingerprint; written with mu held
	reach   atomic.Pointer[[]target] // the live peers that are not refused, sorted by name
	targets atomic.Pointer[[]target] // the peers in reach that have this node's fingerprint, and so exchange rows
	members atomic.Int64             // number of peers that memberlist lists as alive
	met     atomic.Bool              // targets has been non-empty at some time

	outdated   atomic.Pointer[[]string] // the names of the outdated peers, live or not
	onOutdated func(name string)        // called when a name is added to them
}

func newPeerTable(own uint64) *peerTable {
	t := &peerTable{byName: make(map[string]*peer), onOutdated: func(string) {}}
	t.own.Store(own)
	t.outdated.Store(new([]string))
	t.reach.Store(new([]target))
	t.targets.Store(new([]target))
	return t
}

func (t *peerTable) namesLocked() []string {
	if t.names == nil {
		t.names = slices.Sorted(maps.Keys(t.byName))
	}
	return t.names
}

// setOwn changes this node's fingerprint. It returns the members whose fingerprint differs from the
// new one, and whether the fingerprint changed.
func (t *peerTable) setOwn(fp uint64) (foreignPeers []string, changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.own.Swap(fp) == fp {
		return nil, false
	}
	for _, name := range t.namesLocked() {
		p := t.byName[name]
		if p.member && p.refused == reasonFingerprint && relate(fp, p.refusedFP) != foreign {
			p.refused, p.fingerprint = "", p.refusedFP
		}
		if p.member && p.refused == "" && relate(fp, p.fingerprint) == foreign {
			foreignPeers = append(foreignPeers, name)
		}
	}
	t.publishLocked()
	return foreignPeers, true
}

// refusedLocked returns the reason why a peer is refused, or "".
func (t *peerTable) refusedLocked(p *peer) string {
	if p.isOutdated() {
		return RefusedOutdated
	}
	if p.refused == "" && p.member && relate(t.own.Load(), p.fingerprint) == foreign {
		return reasonFingerprint
	}
	return p.refused
}

// copyNode makes a deep copy, because memberlist may change n later.
func copyNode(n *memberlist.Node) *memberlist.Node {
	c := *n
	c.Addr = append(net.IP(nil), n.Addr...)
	c.Meta = append([]byte(nil), n.Meta...)
	return &c
}

// joined notes that memberlist has accepted the node, or its metadata changed.
func (t *peerTable) joined(n *memberlist.Node, fingerprint uint64, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.entryLocked(n.Name)
	if p == nil {
		return false
	}
	if !p.member || p.state != Alive {
		p.state, p.since = Alive, now
		p.rows = rowLoss{}
		p.pings = pingLoss{}
		p.lossPPM = 0
		p.isLossy = false
		p.rttCount = 0
		p.nextPing, p.leftAt = time.Time{}, time.Time{}
	}
	// A new process without a fingerprint sends no express packets, by which it would be recognised otherwise.
	p.shownOutdated = p.shownOutdated && fingerprint == p.fingerprint
	p.node = copyNode(n)
	p.successor = nil
	p.fingerprint = fingerprint
	p.member = true
	p.refused = ""
	t.publishLocked()
	return true
}

// leaves records a peer's leave message.
func (t *peerTable) leaves(name string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[name]; p != nil {
		p.leftAt = now
		if p.state == Dead { // memberlist's event came first
			p.state = Left
		}
	}
}

// gone notes that memberlist has removed the node.
func (t *peerTable) gone(name string, now time.Time) State {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[name]
	if p == nil {
		return Dead
	}
	p.state = Dead
	if !p.leftAt.IsZero() && now.Sub(p.leftAt) < leftFor {
		p.state = Left
	}
	p.since, p.member = now, false
	t.publishLocked()
	return p.state
}

// allGone marks every member dead after our memberlist has shut down.
func (t *peerTable) allGone(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.byName {
		if p.member {
			p.state = Dead
			p.since = now
			p.member = false
		}
	}
	t.publishLocked()
}

// refusalResult is the result of peerTable.refuse.
type refusalResult uint8

const (
	refusedKnown refusalResult = iota
	refusedFirst               // the first refusal of this peer
	refusedClash               // another node uses a live member's name: the member stays
)

// refuse marks a node as refused. n may be nil if only the name is known. If the name belongs to a
// live member, the member is refused only if n also has the member's address. Otherwise an
// unrelated node with the same name, say in a test copy of the cluster, could cut the member off.
func (t *peerTable) refuse(name string, n *memberlist.Node, fingerprint uint64, reason string, now time.Time) refusalResult {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.entryLocked(name)
	if p == nil {
		return refusedKnown
	}
	if p.member && (n == nil || n.Address() != p.node.Address()) {
		return refusedClash
	}
	first := p.refused == ""
	if first {
		p.since = now
	}
	p.refused = reason
	p.refusedAt = now
	p.refusedFP = fingerprint
	// The peer has joined another cluster. Record that cluster's fingerprint, so that the peer
	// stays excluded after the temporary refusal expires.
	if p.member && p.fingerprint == 0 {
		p.fingerprint = fingerprint
	}
	if n != nil && !p.member {
		p.node, p.state = copyNode(n), Alive
	}
	if !first {
		return refusedKnown
	}
	if p.member {
		t.publishLocked()
	}
	return refusedFirst
}

// entryLocked finds or makes an entry; nil if the table is full of peers that
// must be kept.
func (t *peerTable) entryLocked(name string) *peer {
	if p := t.byName[name]; p != nil {
		return p
	}
	if len(t.byName) >= maxPeers && !t.evictLocked() {
		return nil
	}
	p := &peer{state: Dead}
	t.byName[name], t.names = p, nil
	return p
}

// evictLocked removes the non-member that changed longest ago.
func (t *peerTable) evictLocked() bool {
	victim, at := "", time.Time{}
	for name, p := range t.byName {
		if !p.member && (victim == "" || p.since.Before(at)) {
			victim, at = name, p.since
		}
	}
	if victim == "" {
		return false
	}
	delete(t.byName, victim)
	t.names = nil
	return true
}

// expire removes peers that have been gone for forgetAfter, and returns their names. It also
// accepts refused members again if nothing has caused a new refusal for refusedFor.
func (t *peerTable) expire(now time.Time) (forgotten []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	changed := false
	for name, p := range t.byName {
		last := p.since
		if p.refused != "" {
			last = p.refusedAt
		}
		if !p.member && now.Sub(last) > forgetAfter {
			delete(t.byName, name)
			t.names = nil
			forgotten = append(forgotten, name)
			changed = true
		}
		if p.member && p.refused != "" && now.Sub(p.refusedAt) > refusedFor {
			p.refused = ""
			changed = true
		}
		if p.successor != nil && p.pings.streak() >= suspectAfter {
			p.successor = nil
			changed = true
		}
	}
	if changed {
		t.publishLocked()
	}
	return forgotten
}

// publishLocked rebuilds the snapshots that senders read.
func (t *peerTable) publishLocked() {
	reach, targets := make([]target, 0, len(t.byName)), make([]target, 0, len(t.byName))
	members := int64(0)
	for _, name := range t.namesLocked() {
		p := t.byName[name]
		if p.member {
			members++
		} else if p.successor == nil {
			continue
		}
		if t.refusedLocked(p) != "" {
			continue
		}
		to := target{name: name, node: p.endpoint(), lossy: p.isLossy, rows: &p.sent, id: nodeIDOf(name), route: &p.route, provisional: p.member && p.fingerprint == 0}
		reach = append(reach, to)
		if relate(t.own.Load(), p.fingerprint) == sameLineage {
			targets = append(targets, to)
		}
	}
	t.members.Store(members)
	t.publishOutdatedLocked()
	t.reach.Store(&reach)
	t.targets.Store(&targets)
	if len(targets) > 0 {
		t.met.Store(true)
	}
}

// find returns where to send to a live peer.
func (t *peerTable) find(name string) (target, bool) { return findTarget(*t.reach.Load(), name) }

func findTarget(targets []target, name string) (target, bool) {
	i, ok := slices.BinarySearchFunc(targets, name, func(a target, n string) int { return cmp.Compare(a.name, n) })
	if !ok {
		return target{}, false
	}
	return targets[i], true
}

func udpAddr(n *memberlist.Node) net.Addr { return &net.UDPAddr{IP: n.Addr, Port: int(n.Port)} }

// lostAddresses returns the names and addresses of the members marked dead, sorted by name. It
// excludes nodes that announced their leave.
func (t *peerTable) lostAddresses() (names, addrs []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range t.namesLocked() {
		if p := t.byName[name]; !p.member && p.state == Dead && p.refused == "" && p.node != nil {
			names = append(names, name)
			addrs = append(addrs, p.endpoint().Address())
		}
	}
	return names, addrs
}

func (t *peerTable) address(name string) (string, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[name]; p != nil && p.node != nil {
		return p.endpoint().Address(), true
	}
	return "", false
}

// nodeOf returns a peer's memberlist entry, unless the peer is refused.
func (t *peerTable) nodeOf(name string) (*memberlist.Node, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.byName[name]; p != nil && p.node != nil && t.refusedLocked(p) == "" {
		return p.endpoint(), true
	}
	return nil, false
}

// list returns every peer known, sorted by name.
func (t *peerTable) list(distance func(*coordinate.Coordinate) time.Duration) []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]Member, 0, len(t.byName))
	for _, name := range t.namesLocked() {
		p := t.byName[name]
		m := Member{
			Name: name, State: p.state, Since: p.since, Fingerprint: p.fingerprint, Refused: t.refusedLocked(p),
			Provisional: p.member && p.fingerprint == 0, RTT: p.medianRTT(), LossPPM: p.lossPPM, Lossy: p.isLossy, Relay: p.route.relayName(),
		}
		if p.node != nil {
			d := p.describeEndpoint()
			m.Addr, m.Held = d.addr, d.held
		}
		if p.successor != nil {
			m.State = Alive
		}
		if p.refused != "" {
			m.Fingerprint, m.RefusedAt = p.refusedFP, p.refusedAt
		} else if m.Refused == RefusedOutdated && p.member {
			m.RefusedAt = time.Now()
		}
		if (p.member || p.successor != nil) && p.pings.streak() >= suspectAfter {
			m.State = Suspect
		}
		if p.coord != nil {
			m.Estimate = distance(p.coord)
		}
		out = append(out, m)
	}
	return out
}
