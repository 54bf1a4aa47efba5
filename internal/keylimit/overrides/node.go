package overrides

import (
	"bytes"
	"slices"
)

// Times of a node, in ms of a clock that never steps back.
const (
	// Tick is how often Turn is to be called. A record is sent again so often.
	Tick = 50
	// pushTimeout is how long a record is sent to a peer that does not confirm it. Then summaries find it.
	pushTimeout = 2000
	// summaryInterval is the time between two summaries that a node asks for, each from the next peer.
	summaryInterval = 250
	// pullTimeout is above the longest round trip. A pull is given up after pullTries of them.
	pullTimeout = 400
	pullTries   = 3
	// A node has fetched all that it can once nothing new has come for this long.
	catchUpIdleTime = 2000
)

const (
	// pullRecords is about how many records are asked for at once. Their packets fit a socket's buffer.
	pullRecords = 3000
	// maxPushes bounds the records that wait for a confirmation.
	maxPushes = 1024
)

// Time is an instant on two clocks, in ms.
type Time struct {
	Wall      int64 // since 1970
	Monotonic int64 // never steps back
}

// Config describes one life of a node.
type Config struct {
	// Send hands a packet to the network, which may lose it. It must not call the Node.
	Send func(peer string, packet []byte)
	// Changed is told of every record that changes the set. It must not call the Node.
	Changed func(*Record)
	// FirstPushNumber numbers the first push. It must differ from life to life.
	FirstPushNumber uint64
}

// Node keeps a set the same as those of its peers. It pushes its own records to all of them. To
// mend what that misses, it asks them in turn for a summary, and pulls the buckets that differ.
type Node struct {
	cfg   Config
	set   *Set
	peers []string
	now   Time

	number          uint64
	pushes          []*Push
	pull            pull
	summaryRequests int // summaries so far
	nextSummaryAt   int64

	caughtUp, gotSummary bool            // the latter: of any peer's summary
	agree                map[string]bool // peers that had the same set, until this node is whole
	lastNewRecordAt      int64
	// shared is the last summary in which a peer had the same set as this node.
	shared [fanout]uint64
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
	return &Node{cfg: cfg, set: set, now: now, number: cfg.FirstPushNumber, agree: map[string]bool{}, lastNewRecordAt: now.Monotonic}
}

// CaughtUp reports whether the node has caught up with its peers since its start, or has given up.
func (n *Node) CaughtUp() bool { return n.caughtUp }

// StopWaiting makes the node go on without the records that it has not fetched yet.
func (n *Node) StopWaiting() { n.caughtUp = true }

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
	n.Merge(now, new(RemovalOf(now.Wall, r)))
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
	p := &Push{Missing: slices.Clone(n.peers), number: n.number, packet: b.Bytes(), until: n.now.Monotonic + pushTimeout}
	if n.resend(p); len(n.pushes) < maxPushes {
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
	n.pushes = slices.DeleteFunc(n.pushes, func(p *Push) bool { return len(p.Missing) == 0 || now.Monotonic >= p.until })
	for _, p := range n.pushes {
		n.resend(p)
	}
	if alone || now.Monotonic-n.lastNewRecordAt >= catchUpIdleTime {
		n.caughtUp = true
	}
	if p := &n.pull; p.peer != "" && now.Monotonic-p.at >= pullTimeout {
		if p.at, p.tries = now.Monotonic, p.tries+1; p.tries < pullTries {
			n.send(p.peer, &packet{kind: kindSummaryRequest, number: p.next})
		} else {
			n.pull = pull{}
		}
	}
	if n.pull.peer == "" && len(peers) > 0 && (now.Monotonic >= n.nextSummaryAt || !n.caughtUp || !n.gotSummary) {
		n.summaryRequests, n.nextSummaryAt = n.summaryRequests+1, now.Monotonic+summaryInterval
		n.send(peers[(n.cfg.FirstPushNumber+uint64(n.summaryRequests))%uint64(len(peers))], &packet{kind: kindSummaryRequest})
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
	case kindSummaryRequest:
		n.send(from, &packet{kind: kindSummary, number: p.number, caughtUp: n.caughtUp, retained: uint64(n.set.retained), sums: n.set.groupSums()})
	case kindSummary:
		n.compare(from, &p)
	case kindRecordsRequest:
		n.sendRecords(from, &p)
	}
	return true
}

func (n *Node) merge(records []Record) {
	for i := range records {
		if n.set.Merge(n.now.Wall, &records[i]) {
			n.lastNewRecordAt = n.now.Monotonic
			n.cfg.Changed(&records[i])
		}
	}
}

// compare asks for the next groups that differ, and then for another summary. That comes after
// their records, and so paces the pull.
func (n *Node) compare(from string, theirs *packet) {
	if !n.gotSummary { // a node that gave up before it met its peers has not seen what it lacks
		n.gotSummary, n.caughtUp, n.lastNewRecordAt = true, false, n.now.Monotonic
	}
	ours := n.set.groupSums()
	if ours == theirs.sums {
		n.shared = ours
	}
	if ours == theirs.sums && !n.caughtUp {
		n.agree[from] = true
		n.caughtUp = theirs.caughtUp || len(n.peers) > 0 && !slices.ContainsFunc(n.peers, func(p string) bool { return !n.agree[p] })
	}
	if n.pull.peer != "" && n.pull.peer != from || theirs.number != n.pull.next {
		return
	}
	n.pull = pull{}
	groupsLeft := max(1, fanout*pullRecords/max(1, theirs.retained))
	group := theirs.number
	for ; group < fanout && groupsLeft > 0; group++ {
		if theirs.sums[group] != ours[group] && theirs.sums[group] != 0 {
			n.send(from, &packet{kind: kindRecordsRequest, number: group, sums: [fanout]uint64(n.set.sums[group*fanout:])})
			n.pull, groupsLeft = pull{peer: from, next: group + 1, at: n.now.Monotonic}, groupsLeft-1
		}
	}
	if n.pull.peer != "" {
		n.send(from, &packet{kind: kindSummaryRequest, number: n.pull.next})
	}
}

// sendRecords sends the records of the buckets that differ.
func (n *Node) sendRecords(to string, want *packet) {
	if want.number >= fanout {
		return
	}
	head := (&packet{kind: kindRecords}).bytes().Bytes()
	out := slices.Clone(head)
	var one bytes.Buffer
	c := writer(&one)
	for i, sum := range want.sums {
		b := int(want.number)*fanout + i
		if sum == n.set.sums[b] {
			continue
		}
		for _, h := range n.set.records[b] {
			one.Reset()
			if h.code(c); len(out)+one.Len() > MaxPacketBytes {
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
