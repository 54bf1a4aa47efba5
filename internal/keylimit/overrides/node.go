package overrides

import (
	"bytes"
	"slices"
)

// Intervals and timeouts, in milliseconds of a monotonic clock.
const (
	// Tick is the interval at which Turn must be called. Unconfirmed records are resent at this
	// interval.
	Tick = 50
	// pushTimeout is how long a record is resent to a peer that does not confirm it. After that,
	// the periodic comparison of summaries delivers the record.
	pushTimeout = 2000
	// summaryInterval is the time between two summary requests. The requests go to the peers in
	// rotation.
	summaryInterval = 250
	// pullTimeout exceeds the longest round trip. A pull is abandoned after pullTries timeouts.
	pullTimeout = 400
	pullTries   = 3
	// catchUpIdleTime is the time without any new record after which a starting node considers
	// itself caught up.
	catchUpIdleTime = 2000
)

const (
	// pullRecords is the approximate number of records requested at once. Their packets fit in a
	// socket buffer.
	pullRecords = 3000
	// maxPushes bounds the number of records that are waiting for confirmation.
	maxPushes = 1024
)

// Time is a reading of both the wall clock and a monotonic clock, in milliseconds.
type Time struct {
	Wall      int64 // Unix time
	Monotonic int64
}

// Config configures one incarnation of a Node.
type Config struct {
	// Send passes a packet to the network, which may drop it. It must not call the Node.
	Send func(peer string, packet []byte)
	// Changed is called with every record that changes the set. It must not call the Node.
	Changed func(*Record)
	// FirstPushNumber is the first sequence number for the records that this node pushes to its
	// peers. It must differ at every start of the process.
	FirstPushNumber uint64
}

// Node synchronizes a Set with the sets of its peers. It pushes its own records to all peers. To
// repair lost pushes (anti-entropy), it requests a summary from each peer in rotation, and pulls
// the buckets that differ.
type Node struct {
	cfg   Config
	set   *Set
	peers []string
	now   Time

	number          uint64
	pushes          []*Push
	pull            pull
	summaryRequests int // the number sent so far
	nextSummaryAt   int64

	caughtUp, gotSummary bool            // gotSummary is set once any peer's summary has arrived
	agree                map[string]bool // the peers that had an identical set; tracked only until this node has caught up
	lastNewRecordAt      int64
	// shared is the most recent summary that was identical at this node and at a peer.
	shared [fanout]uint64
}

// Push is a record that is being sent to the peers.
type Push struct {
	// Missing lists the peers that have not confirmed the record.
	Missing []string
	number  uint64
	packet  []byte
	until   int64
}

// pull is the progress of fetching records from one peer. The hash buckets of the set are compared
// and fetched in groups.
type pull struct {
	peer  string // "" if no pull is in progress
	next  uint64 // the next group to compare
	at    int64
	tries int
}

// NewNode returns a node that has not caught up.
func NewNode(cfg Config, set *Set, now Time) *Node {
	return &Node{cfg: cfg, set: set, now: now, number: cfg.FirstPushNumber, agree: map[string]bool{}, lastNewRecordAt: now.Monotonic}
}

// CaughtUp reports whether the node has fetched its peers' records since it started, or has stopped
// waiting for them.
func (n *Node) CaughtUp() bool { return n.caughtUp }

// StopWaiting marks the node as caught up, even if it has not fetched all records.
func (n *Node) StopWaiting() { n.caughtUp = true }

// Shared reports whether some peer is known to have had exactly this node's present records.
func (n *Node) Shared() bool { return n.shared == n.set.groupSums() }

// Write timestamps a record, applies it locally, and pushes it to the peers.
func (n *Node) Write(now Time, r Record) (*Push, error) {
	n.now = now
	r, err := n.set.Write(now.Wall, r)
	if err != nil {
		return nil, err
	}
	return n.push(&r), nil
}

// Retire removes a record on all nodes, unless a later record for the key has replaced it.
func (n *Node) Retire(now Time, r *Record) {
	n.Merge(now, new(RemovalOf(now.Wall, r)))
}

// Merge applies a record that already has a timestamp, and pushes it to the peers. It returns nil
// if the set has a later record.
func (n *Node) Merge(now Time, r *Record) *Push {
	n.now = now
	if !r.Valid() || !n.set.Merge(now.Wall, r) {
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
	n.resend(p)
	if len(n.pushes) < maxPushes {
		n.pushes = append(n.pushes, p)
	}
	return p
}

func (n *Node) resend(p *Push) {
	for _, peer := range p.Missing {
		n.cfg.Send(peer, p.packet)
	}
}

// Turn runs the timers. peers lists the other nodes that may be reachable, and is retained. alone
// means that the cluster has no other nodes.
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
		p.at, p.tries = now.Monotonic, p.tries+1
		if p.tries < pullTries {
			n.send(p.peer, &packet{kind: kindSummaryRequest, number: p.next})
		} else {
			n.pull = pull{}
		}
	}
	catchingUp := !n.caughtUp || !n.gotSummary
	summaryDue := catchingUp || now.Monotonic >= n.nextSummaryAt // a node that may lack records does not wait for the interval
	if n.pull.peer == "" && len(peers) > 0 && summaryDue {
		n.summaryRequests, n.nextSummaryAt = n.summaryRequests+1, now.Monotonic+summaryInterval
		n.send(peers[(n.cfg.FirstPushNumber+uint64(n.summaryRequests))%uint64(len(peers))], &packet{kind: kindSummaryRequest})
	}
}

func (n *Node) send(peer string, p *packet) { n.cfg.Send(peer, p.bytes().Bytes()) }

// Receive processes a packet, and reports whether it was well formed. It does not retain the bytes.
func (n *Node) Receive(now Time, from string, b []byte) bool {
	p, ok := parse(b)
	n.now = now
	if !ok {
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
		if !n.set.precedesCopy(&records[i]) && n.set.Merge(n.now.Wall, &records[i]) {
			n.lastNewRecordAt = n.now.Monotonic
			n.cfg.Changed(&records[i])
		}
	}
}

// compare handles a peer's summary, which has a checksum for each group of hash buckets. It
// requests the records of the next groups that differ, and then another summary. The new summary
// arrives after those records and triggers the next batch, so the peer never sends too much at
// once.
func (n *Node) compare(from string, theirs *packet) {
	if !n.gotSummary { // the node may have stopped waiting before it reached any peer, so restart the catch-up
		n.gotSummary = true
		n.caughtUp = false
		n.lastNewRecordAt = n.now.Monotonic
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
			n.pull = pull{peer: from, next: group + 1, at: n.now.Monotonic}
			groupsLeft = groupsLeft - 1
		}
	}
	if n.pull.peer != "" {
		n.send(from, &packet{kind: kindSummaryRequest, number: n.pull.next})
	}
}

// sendRecords responds to a records request with the contents of the buckets whose checksums
// differ.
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
			h.code(c)
			if len(out)+one.Len() > MaxPacketBytes {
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
