// Package keynet runs the replication protocol of key limits (package keylimit/replication) on a
// simulated network, in virtual time. It is the counterpart of package engine, which does the same
// for budgets. The same seed gives the same run. A World is not safe for concurrent use.
package keynet

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// World is a set of simulated nodes and the network between them.
type World struct {
	Now    time.Duration
	Rand   *rand.Rand
	Nodes  []*Node
	Tuning replication.Tuning
	Slots  int // number of hash slots that keys map to; fewer make a node's start cheaper
	// Delay returns the delay of a packet from one node to another. A negative result drops the
	// packet.
	Delay func(from, to *Node) time.Duration
	// DuplicateRate is the fraction of packets that are delivered twice. The copy has its own
	// delay.
	DuplicateRate float64
	Packets       int

	events events
	byName map[string]*Node
	serial int
}

// Node is a simulated machine that can run one replication.Core.
type Node struct {
	Name    string
	Index   int
	Core    *replication.Core // nil while it is down
	Members []string          // this machine's view of the cluster membership
	Parts   replication.Parts // this machine's view of the division of conserved limits; the zero value gives equal parts
	Disk    []saved
	Marker  *replication.Marker // persisted by a clean stop
	// PartRecord is saved SaveDelay after each change. Without a delay, the machine has no disk for it.
	PartRecord replication.PartRecord
	SaveDelay  time.Duration

	w       *World
	offset  int64 // of its clock from World.Now, in ns
	paused  time.Duration
	turnDue time.Duration
	saving  bool
}

type saved struct {
	replication.Saved
	at time.Duration
}

// NewWorld returns a world of n machines that have not been started, with a one-way network delay
// of 0.25 ms.
func NewWorld(seed uint64, n int) *World {
	w := &World{Rand: rand.New(rand.NewPCG(seed, 26)), Slots: table.Slots, byName: map[string]*Node{}, Tuning: replication.Tuning{MaxShards: 1 << 22, Wait: 10 * time.Millisecond}}
	w.Delay = func(_, _ *Node) time.Duration { return 250 * time.Microsecond }
	for i := range n {
		node := &Node{Name: fmt.Sprint("n", i), Index: i, w: w}
		w.Nodes, w.byName[node.Name] = append(w.Nodes, node), node
	}
	w.SetMembers(w.Nodes)
	return w
}

// Names returns the names of some nodes.
func Names(nodes []*Node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.Name)
	}
	return names
}

// SetMembers sets the membership list of all nodes at the same time.
func (w *World) SetMembers(members []*Node) {
	for _, n := range w.Nodes {
		n.SetMembers(Names(members))
	}
}

// NewID returns the ID of a new key.
func (w *World) NewID() uint64 {
	return table.First(w.Rand.IntN(w.Slots)) | w.Rand.Uint64()/table.Slots | 1
}

// After calls f when d has passed.
func (w *World) After(d time.Duration, f func()) {
	w.serial++
	heap.Push(&w.events, event{w.Now + d, w.serial, f})
}

// Run advances virtual time by d, and runs the events that are due.
func (w *World) Run(d time.Duration) {
	end := w.Now + d
	for len(w.events) > 0 && w.events[0].at <= end {
		e := heap.Pop(&w.events).(event)
		w.Now = e.at
		e.do()
	}
	w.Now = end
}

func (n *Node) now() int64 { return int64(n.w.Now) + n.offset }

// SetMembers sets the membership list of this node only.
func (n *Node) SetMembers(names []string) {
	n.Members = names
	n.do(func() { n.Core.SetMembers(n.now(), n.Members) })
}

// SetParts sets the division of conserved limits at this node only.
func (n *Node) SetParts(p replication.Parts) {
	n.Parts = p
	n.do(func() { n.Core.SetParts(n.now(), n.Parts) })
}

// Start starts a new incarnation of the node and loads the state in n.Disk.
func (n *Node) Start() {
	w := n.w
	n.offset = 1 + w.Rand.Int64N(int64(100*time.Hour))
	n.paused = 0
	n.turnDue = -1
	n.saving = false
	n.Core = replication.New(replication.Config{Name: n.Name, Incarnation: w.Rand.Uint64() | 1, Random: w.Rand.Uint64, Send: n.send, Slots: w.Slots, Tuning: w.Tuning}, n.now(), n.Members)
	n.Core.UsePartRecord(n.PartRecord, n.PartRecord.HasPart || n.Disk != nil)
	if n.Parts.Of != nil || n.Parts.LongestFill > 0 {
		n.Core.SetParts(n.now(), n.Parts)
	}
	for _, s := range n.Disk {
		s.TTL -= w.Now - s.at
		n.Core.Import(n.now(), s.Saved)
	}
	if n.Marker != nil && n.Disk != nil {
		n.Core.UseMarker(*n.Marker)
	}
	n.Marker = nil
	n.do(func() {})
}

// Kill ends the node's process immediately, without saving its state.
func (n *Node) Kill() { n.Core = nil }

// Stop begins a graceful shutdown, which completes within 5 s of virtual time. If disk is set, the
// node then saves its counters.
func (n *Node) Stop(disk bool) {
	core, deadline := n.Core, n.w.Now+5*time.Second
	core.Leave()
	var poll func()
	poll = func() {
		switch {
		case n.Core != core:
		case !core.Left() && n.w.Now < deadline:
			n.w.After(10*time.Millisecond, poll)
		default:
			core.End(n.now())
			n.Disk = nil
			if disk {
				n.save(core.ExportAll)
				n.saveMarker()
			}
			n.Kill()
		}
	}
	poll()
}

// Save replaces n.Disk with the node's persistent counters, as a periodic save does.
func (n *Node) Save() { n.save(n.Core.Export) }

func (n *Node) save(export func(now int64, slot int, to []replication.Saved) []replication.Saved) {
	n.Disk = nil
	for slot := range n.w.Slots {
		for _, s := range export(n.now(), slot, nil) {
			n.Disk = append(n.Disk, saved{s, n.w.Now})
		}
	}
}

// Export returns the counters of one hash slot, in the form in which Save would store them.
func (n *Node) Export(slot int) []replication.Saved { return n.Core.Export(n.now(), slot, nil) }

// saveMarker stores the node's vote in the replication protocol as n.Marker, and adds the counters
// of all strict limits to n.Disk. Start ignores the marker if Disk has been set to nil.
func (n *Node) saveMarker() {
	m, voted := n.Core.Marker(n.now())
	if !voted {
		return
	}
	n.Marker, n.Disk = &m, append([]saved{}, n.Disk...)
	for slot := range n.w.Slots {
		for _, s := range n.Core.ExportStrict(n.now(), slot, nil) {
			n.Disk = append(n.Disk, saved{s, n.w.Now})
		}
	}
}

// With calls f with the node's core and clock reading. If the node is paused, the call is deferred
// until it resumes.
func (n *Node) With(f func(core *replication.Core, now int64)) { n.do(func() { f(n.Core, n.now()) }) }

// Pause suspends the process for d. Packets and requests that arrive meanwhile are handled
// afterwards.
func (n *Node) Pause(d time.Duration) { n.paused = max(n.paused, n.w.Now+d) }

// Request submits a request to the node, and calls done with the verdict. done is not called if the
// node dies first.
func (n *Node) Request(r replication.Request, done func(v replication.Verdict, waited bool)) {
	n.do(func() {
		if v, decided := n.Core.Take(n.now(), &r); decided {
			done(v, false)
			return
		}
		n.Core.Wait(n.now(), &r, &replication.Waiter{Done: func(v replication.Verdict) { done(v, true) }})
	})
}

// Submit submits a command to the node, and calls done as replication.Call describes. done is not
// called if the node dies first.
func (n *Node) Submit(command wire.Command, done func(*wire.Result)) {
	n.w.After(0, func() { n.do(func() { n.Core.Submit(n.now(), &replication.Call{Command: command, Done: done}) }) })
}

// Correct adjusts the cost of a request that was already admitted.
func (n *Node) Correct(r replication.Request, tag uint32) {
	n.w.After(0, func() { n.do(func() { n.Core.Correct(n.now(), &r, tag) }) })
}

// do runs f and then the core's Turn. If the node is paused, both are deferred until it resumes,
// and dropped if it has restarted by then.
func (n *Node) do(f func()) {
	core, w := n.Core, n.w
	if core == nil {
		return
	}
	if w.Now < n.paused {
		w.After(n.paused-w.Now, func() {
			if n.Core == core {
				n.do(f)
			}
		})
		return
	}
	f()
	due := max(w.Now, time.Duration(core.Turn(n.now())-n.offset))
	n.savePartRecord()
	if n.turnDue > w.Now && n.turnDue <= due {
		return
	}
	n.turnDue = due
	w.After(due-w.Now, func() {
		if n.Core == core && n.turnDue == due {
			n.do(func() {})
		}
	})
}

func (n *Node) savePartRecord() {
	if n.SaveDelay == 0 || n.saving {
		return
	}
	core := n.Core
	record, differs := core.PartRecordToSave()
	if !differs {
		return
	}
	n.saving = true
	n.w.After(n.SaveDelay, func() {
		if n.Core == core {
			n.PartRecord, n.saving = record, false
			n.With(func(core *replication.Core, now int64) { core.PartRecordSaved(now, record) })
		}
	})
}

func (n *Node) send(name string, packet []byte) {
	w := n.w
	to := n.w.byName[name]
	if to == nil { // a member without a machine
		return
	}
	copies := 1
	w.Packets++
	if w.DuplicateRate > 0 && w.Rand.Float64() < w.DuplicateRate {
		copies = 2
	}
	packet = slices.Clone(packet)
	for range copies {
		if d := w.Delay(n, to); d >= 0 {
			w.After(d, func() { to.do(func() { to.Core.Receive(to.now(), n.Name, packet) }) })
		}
	}
}

type event struct {
	at     time.Duration
	serial int
	do     func()
}

type events []event

func (q events) Len() int      { return len(q) }
func (q events) Swap(i, j int) { q[i], q[j] = q[j], q[i] }
func (q events) Less(i, j int) bool {
	return q[i].at < q[j].at || q[i].at == q[j].at && q[i].serial < q[j].serial
}
func (q *events) Push(x any) { *q = append(*q, x.(event)) }
func (q *events) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}
