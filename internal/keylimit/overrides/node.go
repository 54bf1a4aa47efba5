package overrides

import (
	"bytes"
	"slices"
)

// Times of a node, in ms of a clock that never steps back.
const (
	// Tick is how often Turn is to be called. A record is sent again so often.
	Tick = 50
	// pushFor is how long a record is sent to a peer that does not confirm it. Then summaries find it.
	pushFor = 2000
	// askEvery is the time between two summaries that a node asks for, each from the next peer.
	askEvery = 250
	// pullPatience is above the longest round trip. A pull is given up after pullTries of them.
	pullPatience = 400
	pullTries    = 3
	// A node has fetched all that it can once nothing new has come for this long.
	quietMost = 2000
)

const (
	// pullRecords is about how many records are asked for at once. Their packets fit a socket's buffer.
	pullRecords = 3000
	// pushesMost bounds the records that wait for a confirmation.
	pushesMost = 1024
)

// Time is an instant on two clocks, in ms.
type Time struct {
	Wall   int64 // since 1970
	Steady int64 // never steps back
}

// Config describes one life of a node.
type Config struct {
	// Send hands a packet to the network, which may lose it. It must not call the Node.
	Send func(peer string, packet []byte)
	// Changed is told of every record that changes the set. It must not call the Node.
	Changed func(*Record)
	// First numbers the first push. It must differ from life to life.
	First uint64
}

// Node keeps a set the same as those of its peers. It pushes its own records to all of them. To
// mend what that misses, it asks them in turn for a summary, and pulls the buckets that differ.
type Node struct {
	cfg   Config
	set   *Set
	peers []string
	now   Time

	number uint64
	pushes []*Push
	pull   pull
	asked  int // summaries so far
	askAt  int64

	whole, heard bool            // the latter: of any peer's summary
	agree        map[string]bool // peers that had the same set, until this node is whole
	learnedAt    int64
	// shared is the last summary in which a peer had the same set as this node.
	shared [fan]uint64
}

// Push is a record on its way to the peers.
type Push struct {
	// Missing are the peers that have not confirmed it.
	Missing []string
	number  uint64
	packet  []byte
	until   int64
}

// pull is a walk through the groups of one peer.
type pull struct {
	peer  string // "" if there is none
	next  uint64 // the group to go on with
	at    int64
	tries int
}

// NewNode returns a node that has not caught up.
func NewNode(cfg Config, set *Set, now Time) *Node {
	return &Node{cfg: cfg, set: set, now: now, number: cfg.First, agree: map[string]bool{}, learnedAt: now.Steady}
}

// Whole reports whether the node has caught up with its peers since its start, or has given up.
func (n *Node) Whole() bool { return n.whole }

// StopWaiting makes the node go on without the records that it has not fetched yet.
func (n *Node) StopWaiting() { n.whole = true }

// Shared reports whether some peer is known to have had exactly this node's present records.
func (n *Node) Shared() bool { return n.shared == n.set.groupSums() }

// Write puts a record in force, here and at the peers.
func (n *Node) Write(now Time, r Record) (*Push, error) {
	n.now = now
	r, err := n.set.Write(now.Wall, r)
	if err != nil {
		return nil, err
	}
	return n.push(&r), nil
}

// Retire removes a record, unless a later one has replaced it.
func (n *Node) Retire(now Time, r *Record) {
	n.Merge(now, new(Retired(now.Wall, r)))
}

// Merge takes in a record that has its stamp, and sends it to the peers. It returns nil if the set has a
// later one.
func (n *Node) Merge(now Time, r *Record) *Push {
	if n.now = now; !r.Valid() || !n.set.Merge(now.Wall, r) {
		return nil
	}
	return n.push(r)
}

func (n *Node) push(r *Record) *Push {
	n.cfg.Changed(r)
	n.number = max(n.number+1, 1)
	b := (&packet{kind: kindRecords, number: n.number}).bytes()
	r.code(writer(b))
	p := &Push{Missing: slices.Clone(n.peers), number: n.number, packet: b.Bytes(), until: n.now.Steady + pushFor}
	if n.resend(p); len(n.pushes) < pushesMost {
		n.pushes = append(n.pushes, p)
	}
	return p
}

func (n *Node) resend(p *Push) {
	for _, peer := range p.Missing {
		n.cfg.Send(peer, p.packet)
	}
}

// Turn does what is due. peers are the other nodes that may be reached, and are kept. alone says
// that there are no others at all.
func (n *Node) Turn(now Time, peers []string, alone bool) {
	n.now, n.peers = now, peers
	n.set.Expire(now.Wall)
	n.pushes = slices.DeleteFunc(n.pushes, func(p *Push) bool { return len(p.Missing) == 0 || now.Steady >= p.until })
	for _, p := range n.pushes {
		n.resend(p)
	}
	if alone || now.Steady-n.learnedAt >= quietMost {
		n.whole = true
	}
	if p := &n.pull; p.peer != "" && now.Steady-p.at >= pullPatience {
		if p.at, p.tries = now.Steady, p.tries+1; p.tries < pullTries {
			n.send(p.peer, &packet{kind: kindAsk, number: p.next})
		} else {
			n.pull = pull{}
		}
	}
	if n.pull.peer == "" && len(peers) > 0 && (now.Steady >= n.askAt || !n.whole || !n.heard) {
		n.asked, n.askAt = n.asked+1, now.Steady+askEvery
		n.send(peers[(n.cfg.First+uint64(n.asked))%uint64(len(peers))], &packet{kind: kindAsk})
	}
}

func (n *Node) send(peer string, p *packet) { n.cfg.Send(peer, p.bytes().Bytes()) }

// Receive takes in a packet, and does not keep it. It reports whether the packet was well formed.
func (n *Node) Receive(now Time, from string, b []byte) bool {
	p, ok := parse(b)
	if n.now = now; !ok {
		return false
	}
	switch p.kind {
	case kindRecords:
		n.merge(p.records)
		if p.number != 0 {
			n.send(from, &packet{kind: kindConfirm, number: p.number})
		}
	case kindConfirm:
		if i := slices.IndexFunc(n.pushes, func(q *Push) bool { return q.number == p.number }); i >= 0 {
			n.pushes[i].Missing = slices.DeleteFunc(n.pushes[i].Missing, func(peer string) bool { return peer == from })
		}
	case kindAsk:
		n.send(from, &packet{kind: kindSummary, number: p.number, whole: n.whole, known: uint64(n.set.known), sums: n.set.groupSums()})
	case kindSummary:
		n.compare(from, &p)
	case kindWant:
		n.give(from, &p)
	}
	return true
}

func (n *Node) merge(records []Record) {
	for i := range records {
		if n.set.Merge(n.now.Wall, &records[i]) {
			n.learnedAt = n.now.Steady
			n.cfg.Changed(&records[i])
		}
	}
}

// compare asks for the next groups that differ, and then for another summary. That comes after
// their records, and so paces the pull.
func (n *Node) compare(from string, theirs *packet) {
	if !n.heard { // a node that gave up before it met its peers has not seen what it lacks
		n.heard, n.whole, n.learnedAt = true, false, n.now.Steady
	}
	ours := n.set.groupSums()
	if ours == theirs.sums {
		n.shared = ours
	}
	if ours == theirs.sums && !n.whole {
		n.agree[from] = true
		n.whole = theirs.whole || len(n.peers) > 0 && !slices.ContainsFunc(n.peers, func(p string) bool { return !n.agree[p] })
	}
	if n.pull.peer != "" && n.pull.peer != from || theirs.number != n.pull.next {
		return
	}
	n.pull = pull{}
	room := max(1, fan*pullRecords/max(1, theirs.known))
	group := theirs.number
	for ; group < fan && room > 0; group++ {
		if theirs.sums[group] != ours[group] && theirs.sums[group] != 0 {
			n.send(from, &packet{kind: kindWant, number: group, sums: [fan]uint64(n.set.sums[group*fan:])})
			n.pull, room = pull{peer: from, next: group + 1, at: n.now.Steady}, room-1
		}
	}
	if n.pull.peer != "" {
		n.send(from, &packet{kind: kindAsk, number: n.pull.next})
	}
}

// give sends the records of the buckets that differ.
func (n *Node) give(to string, want *packet) {
	if want.number >= fan {
		return
	}
	head := (&packet{kind: kindRecords}).bytes().Bytes()
	out := slices.Clone(head)
	var one bytes.Buffer
	c := writer(&one)
	for i, sum := range want.sums {
		b := int(want.number)*fan + i
		if sum == n.set.sums[b] {
			continue
		}
		for _, h := range n.set.records[b] {
			one.Reset()
			if h.code(c); len(out)+one.Len() > PacketMost {
				n.cfg.Send(to, out)
				out = slices.Clone(head)
			}
			out = append(out, one.Bytes()...)
		}
	}
	if len(out) > len(head) {
		n.cfg.Send(to, out)
	}
}
