// Package keynet runs the real core of key limits on a simulated network, in virtual time. A seed
// repeats a run exactly. A World is not safe for concurrent use.
package keynet

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
)

// World is some nodes and the network between them.
type World struct {
	Now    time.Duration
	Rand   *rand.Rand
	Nodes  []*Node
	Tuning replication.Tuning
	Slots  int // that keys lie in; few make a start cheap
	// Delay is the time from one node to another. A packet is lost if it is negative.
	Delay func(from, to *Node) time.Duration
	// DuplicateRate is the share of packets that arrive a second time, with a delay of their own.
	DuplicateRate float64
	Packets       int

	events events
	byName map[string]*Node
	serial int
}

// Node is a machine on which a core may run.
type Node struct {
	Name    string
	Index   int
	Core    *replication.Core // nil while it is down
	Members []string          // the roster as this machine knows it
	Disk    []saved
	Marker  *replication.Marker // on the disk, from a clean stop

	w       *World
	offset  int64 // of its clock
	paused  time.Duration
	turnDue time.Duration
}

type saved struct {
	replication.Saved
	at time.Duration
}

// NewWorld returns n machines that are down, a quarter of a millisecond apart.
func NewWorld(seed uint64, n int) *World {
	w := &World{Rand: rand.New(rand.NewPCG(seed, 26)), Slots: table.Slots, byName: map[string]*Node{}, Tuning: replication.Tuning{Lots: 1 << 22, Wait: 10 * time.Millisecond}}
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

// SetMembers gives all machines a roster at once.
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

// Run lets d pass.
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

// SetMembers gives one machine a roster.
func (n *Node) SetMembers(names []string) {
	n.Members = names
	n.do(func() { n.Core.SetMembers(n.now(), n.Members) })
}

// Start begins a life, with what the disk has.
func (n *Node) Start() {
	w := n.w
	n.offset, n.paused, n.turnDue = 1+w.Rand.Int64N(int64(100*time.Hour)), 0, -1
	n.Core = replication.New(replication.Config{Name: n.Name, Life: w.Rand.Uint64() | 1, Random: w.Rand.Uint64, Send: n.send, Slots: w.Slots, Tuning: w.Tuning}, n.now(), n.Members)
	for _, s := range n.Disk {
		s.Left -= w.Now - s.at
		n.Core.Import(n.now(), s.Saved)
	}
	if n.Marker != nil && n.Disk != nil {
		n.Core.UseMarker(*n.Marker)
	}
	n.Marker = nil
	n.do(func() {})
}

// Kill ends a life at once.
func (n *Node) Kill() { n.Core = nil }

// Stop ends a life as planned, within a few seconds, and saves the counts if there is a disk.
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
			if n.Disk = nil; disk {
				n.Save()
				n.saveMarker()
			}
			n.Kill()
		}
	}
	poll()
}

// Save writes the disk.
func (n *Node) Save() {
	n.Disk = nil
	for slot := range n.w.Slots {
		for _, s := range n.Export(slot) {
			n.Disk = append(n.Disk, saved{s, n.w.Now})
		}
	}
}

// Export returns the counts of a slot that Save would write.
func (n *Node) Export(slot int) []replication.Saved { return n.Core.Export(n.now(), slot, nil) }

// saveMarker adds the vote and all strict counts to the disk. Whoever empties Disk destroys it too.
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

// With calls f with the running core and its time, after any pause.
func (n *Node) With(f func(core *replication.Core, now int64)) { n.do(func() { f(n.Core, n.now()) }) }

// Pause stops the process for a while. What arrives meanwhile waits.
func (n *Node) Pause(d time.Duration) { n.paused = max(n.paused, n.w.Now+d) }

// Request asks a node for a verdict. done is not called if the node dies first.
func (n *Node) Request(r replication.Request, done func(v replication.Verdict, waited bool)) {
	n.do(func() {
		if v, decided := n.Core.Take(n.now(), &r); decided {
			done(v, false)
			return
		}
		n.Core.Wait(n.now(), &r, &replication.Waiter{Done: func(v replication.Verdict) { done(v, true) }})
	})
}

// Correct changes a cost afterwards.
func (n *Node) Correct(r replication.Request, tag uint32) {
	n.w.After(0, func() { n.do(func() { n.Core.Correct(n.now(), &r, tag) }) })
}

// do runs f and a turn in the present life, after any pause.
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

func (n *Node) send(name string, packet []byte) {
	w, to, copies := n.w, n.w.byName[name], 1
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
