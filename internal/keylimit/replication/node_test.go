package replication_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// Most tests of this package run one real node, named a, and play its peers (peer_test.go). They can
// thus delay, omit and reorder single messages. The scenarios in
// chaos/keylimits run whole clusters.

const testSlots = 64

// node is a real Core in virtual time. Packets arrive at once, and time passes only in run and pause.
type node struct {
	*replication.Core
	t       *testing.T
	now     int64
	turnDue int64
	beatDue int64
	random  *rand.Rand
	config  replication.Config
	members []string
	peers   []*peer
	transit []func()
}

// newNode returns a node that has just started, and has no peers yet.
func newNode(t *testing.T, members ...string) *node {
	n := &node{t: t, now: int64(time.Hour), random: rand.New(rand.NewPCG(1, 2)), members: members}
	n.config = replication.Config{
		Name: "a", Random: n.random.Uint64, Send: n.send, Slots: testSlots,
		Tuning: replication.Tuning{MaxShards: 1 << 20, Wait: 10 * time.Millisecond},
	}
	n.restart()
	return n
}

// restart replaces the node's process by one without state.
func (n *node) restart() {
	n.config.Incarnation++
	n.Core = replication.New(n.config, n.now, n.members)
	n.turnDue = n.now
}

// settled returns a node whose cluster has been healthy for long enough to measure its round trips.
func settled(t *testing.T, members []string, options ...func(*peer)) *node {
	n := newNode(t, members...)
	for _, name := range members[1:] {
		n.connect(name, options...)
	}
	n.run(4 * time.Second)
	return n
}

func alone(t *testing.T) *node { return settled(t, []string{"a"}) }

func trio(t *testing.T, options ...func(*peer)) (n *node, b, c *peer) {
	n = settled(t, []string{"a", "b", "c"}, options...)
	return n, n.peers[0], n.peers[1]
}

func quintet(t *testing.T, options ...func(*peer)) *node {
	return settled(t, []string{"a", "b", "c", "d", "e"}, options...)
}

func (n *node) peer(name string) *peer {
	return n.peers[slices.IndexFunc(n.peers, func(p *peer) bool { return p.name == name })]
}

func (n *node) send(name string, packet []byte) {
	packet = slices.Clone(packet)
	for _, p := range n.peers {
		if p.name == name {
			n.transit = append(n.transit, func() { p.receive(packet) })
		}
	}
}

// flush exchanges packets until nothing is left to do at the current time.
func (n *node) flush() {
	for range 10_000 {
		n.turnDue = n.Turn(n.now)
		if len(n.transit) == 0 && n.turnDue > n.now {
			return
		}
		for len(n.transit) > 0 {
			deliver := n.transit[0]
			n.transit = n.transit[1:]
			deliver()
		}
	}
	n.t.Fatal("the node never becomes idle")
}

func (n *node) run(d time.Duration) {
	n.flush()
	for end := n.now + int64(d); n.now < end; {
		n.now = max(n.now, min(n.turnDue, n.beatDue, end))
		if n.now >= n.beatDue {
			n.beatDue = n.now + int64(heartbeat)
			for _, p := range n.peers {
				p.beat()
			}
		}
		n.flush()
	}
}

// until runs the node until the condition holds, and returns how long that took. It gives up at limit.
func (n *node) until(limit time.Duration, condition func() bool) (took time.Duration) {
	for ; !condition() && took < limit; took += tick {
		n.run(tick)
	}
	return took
}

// pause lets time pass without running the node.
func (n *node) pause(d time.Duration) { n.now += int64(d) }

// skip lets a long time pass cheaply, and runs the node until it has recovered from that pause.
func (n *node) skip(d time.Duration) {
	n.pause(d - 3*time.Second)
	n.run(3 * time.Second)
}

// setMembers changes the roster at this node only.
func (n *node) setMembers(names ...string) {
	n.members = names
	n.SetMembers(n.now, names)
	n.flush()
}

func (n *node) setTableSize(shards int) {
	n.config.MaxShards = shards
	n.Tune(n.config.Tuning)
}

// key returns a new key with the given owner and replica. Any replica will do if none is named.
func (n *node) key(owner, replica string, rule count.Rule) key {
	for slot := range testSlots {
		first := table.First(slot)
		if holders := n.Holders(first); holders[0] == owner && (holders[1] == replica || replica == "") {
			return key{first | n.random.Uint64()/table.Slots | 1, rule}
		}
	}
	n.t.Fatalf("no slot has the owner %q and the replica %q", owner, replica)
	return key{}
}

// outcome is the state of a client request.
type outcome struct {
	replication.Verdict
	waiter   replication.Waiter
	verdicts int
	waited   bool
}

func (o *outcome) String() string {
	switch {
	case o.verdicts == 0:
		return waiting
	case o.verdicts > 1:
		return "decided more than once"
	case o.OK:
		return admitted
	}
	return refused
}

const waiting, admitted, refused = "waiting", "admitted", "refused"

// decide makes the two calls of a frontend: one that may decide at once, and otherwise one that waits.
func (n *node) decide(try func() (replication.Verdict, bool), wait func(*replication.Waiter)) *outcome {
	o := &outcome{}
	o.waiter.Done = func(v replication.Verdict) {
		o.Verdict = v
		o.verdicts++
	}
	if v, decided := try(); decided {
		o.waiter.Done(v)
	} else {
		o.waited = true
		wait(&o.waiter)
	}
	n.flush()
	return o
}

func (n *node) request(k key, cost int64) *outcome {
	r := k.costing(cost)
	return n.decide(
		func() (replication.Verdict, bool) { return n.Take(n.now, r) },
		func(w *replication.Waiter) { n.Wait(n.now, r, w) },
	)
}

// burst sends requests of cost 1 until one is not admitted at once, and returns how many were.
func (n *node) burst(k key) (passed int) {
	for ; passed < 10_000; passed++ {
		if v, decided := n.Take(n.now, k.costing(1)); !decided || !v.OK {
			break
		}
	}
	n.flush()
	return passed
}

func (n *node) correct(k key, units int64, tag uint32) {
	n.Correct(n.now, k.costing(units), tag)
	n.flush()
}

func (n *node) used(k key) int64 { return n.Used(n.now, k.costing(0)) }

// reply is the state of a command.
type reply struct {
	wire.Result
	call     replication.Call
	done     bool
	timedOut bool
}

func (n *node) submit(command wire.Command) *reply {
	r := &reply{}
	r.call = replication.Call{Command: command, Done: func(result *wire.Result) {
		if r.done {
			n.t.Error("a command has ended twice")
		}
		r.done, r.timedOut = true, result == nil
		if result != nil {
			r.Result = *result
		}
	}}
	n.Submit(n.now, &r.call)
	n.flush()
	return r
}

// disk returns the counts that the node would save.
func (n *node) disk() (saved []replication.Saved) {
	for slot := range testSlots {
		saved = n.Export(n.now, slot, saved)
	}
	return saved
}

func (n *node) restartFrom(disk []replication.Saved) {
	n.pause(time.Millisecond)
	n.restart()
	for _, s := range disk {
		n.Import(n.now, s)
	}
}
