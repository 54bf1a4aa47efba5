package keylimits

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// This file is the part of the campaign keys that checks counts which are not strict. Nodes pause, stop, crash and
// start without disks, one at a time, so that replication can keep every count. In the end each key must have got exactly its amount.
//
// Some runs end with one node cut off, which may lack counts. Its keys must get no more than in a control run
// that leaves out the pauses.

const (
	retainedAmount = 30
	// copiedWithin is long enough for the nodes to notice a crash, and to copy the counts that it has left with one copy.
	copiedWithin = 3 * time.Second
	// neverEnds is the length of the keys' periods, holds and bans.
	neverEnds = 1000 * time.Hour
)

// RetentionOutcome is the result of one run of [RunRetention].
type RetentionOutcome struct {
	// BesideDemoted is the number of stops, crashes and cuts that happened while a node was demoted.
	BesideDemoted int
	Err           error
}

// retentionRun is the state of one seed.
type retentionRun struct {
	*World
	RetentionOutcome
	plan      *rand.Rand // apart from World.Rand, so that a run and its control draw the same faults
	isControl bool
	faults    []string
	keys      []*retainedKey
	cutOff    *Node
}

type retainedKey struct {
	kind             string
	amount, admitted int64
	call             func(n *Node, admit func())
}

// RunRetention simulates one seed.
func RunRetention(seed uint64) RetentionOutcome {
	r := simulateRetention(seed, false)
	control := r
	if r.cutOff != nil {
		control = simulateRetention(seed, true)
	}
	for i, k := range r.keys {
		least, most := k.amount, k.amount
		if r.cutOff != nil {
			least, most = 0, max(most, control.keys[i].admitted)
			if k.kind == "bucket" && control.BesideDemoted > 0 {
				continue // in the control, a demotion may have given the node a count that it otherwise does not store
			}
		}
		if k.admitted < least || k.admitted > most {
			r.Err = fmt.Errorf("seed %d, %d nodes: a %s admitted %d, want %d\n\t%s", seed, len(r.Nodes), k.kind, k.admitted, most, strings.Join(r.faults, "\n\t"))
			break
		}
	}
	return r.RetentionOutcome
}

func simulateRetention(seed uint64, isControl bool) *retentionRun {
	r := &retentionRun{World: NewWorld(seed, []int{3, 3, 4, 5}[seed%4]), plan: rand.New(rand.NewPCG(seed, 2)), isControl: isControl}
	r.Slots = 32
	r.Delay = func(from, to *Node) time.Duration {
		if from == r.cutOff || to == r.cutOff {
			return -1
		}
		return 250 * time.Microsecond
	}
	for _, n := range r.Nodes {
		n.Start()
	}
	for range 4 {
		r.addKeys()
	}
	r.Run(2 * copiedWithin)
	r.call(r.anyRunning(), 2)
	for range 3 + r.plan.IntN(6) {
		r.fault()
	}
	last := r.anyRunning()
	if r.plan.IntN(3) == 0 {
		r.noteLoss(last, "is cut off")
		r.cutOff = last
	} else {
		r.startStopped()
	}
	r.Run(copiedWithin)
	r.call(last, retainedAmount+1)
	return r
}

// addKeys adds one key for each kind of count.
func (r *retentionRun) addKeys() {
	for kind, name := range [count.Kinds]string{count.Window: "window", count.Sliding: "sliding window", count.Bucket: "bucket"} {
		rule := count.Rule{Kind: count.Kind(kind), Limit: retainedAmount, Burst: retainedAmount, Period: neverEnds}
		rule.Unconserved = rule.Kind == count.Bucket // a side's tokens weigh more in the whole bucket, which would hide a loss
		request := replication.Request{ID: r.NewID(), Rule: rule, Cost: 1}
		r.keys = append(r.keys, &retainedKey{kind: name, amount: retainedAmount, call: func(n *Node, admit func()) {
			n.Request(request, func(v replication.Verdict, _ bool) {
				if v.OK {
					admit()
				}
			})
		}})
	}
	slots := r.slotPart(retainedAmount, neverEnds)
	banned := wire.Part{ID: r.NewID(), Rule: count.Rule{Limit: retainedAmount, Period: neverEnds}, Cost: 1}
	r.After(copiedWithin, func() { r.Nodes[0].Submit(commandOn(wire.Block, banned, neverEnds), func(*wire.Result) {}) })
	r.keys = append(r.keys, commandKey("concurrency limit", retainedAmount, slots), commandKey("banned key", 0, banned))
}

func commandKey(kind string, amount int64, part wire.Part) *retainedKey {
	return &retainedKey{kind: kind, amount: amount, call: func(n *Node, admit func()) {
		n.Submit(commandOn(wire.Take, part, 0), func(result *wire.Result) {
			if result != nil && result.OK {
				admit()
			}
		})
	}}
}

func (r *retentionRun) running() []*Node {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(n *Node) bool { return n.Core == nil })
}

func (r *retentionRun) anyRunning() *Node {
	running := r.running()
	return running[r.plan.IntN(len(running))]
}

// call sends requests for every key to one node, and waits until their counts are replicated.
func (r *retentionRun) call(n *Node, requests int) {
	for range requests {
		for _, k := range r.keys {
			k.call(n, func() { k.admitted++ })
		}
		r.Run(50 * time.Millisecond)
	}
	r.Run(copiedWithin)
}

func (r *retentionRun) fault() {
	n := r.Nodes[r.plan.IntN(len(r.Nodes))]
	length := time.Second + time.Duration(r.plan.Int64N(int64(3*time.Second)))
	atOnce := r.plan.IntN(2) == 0
	switch kind := r.plan.IntN(3); {
	case n.Core == nil:
		r.start(n)
	case kind == 0 || len(r.running()) == 1:
		r.note(n, fmt.Sprint("pauses for ", length))
		if !r.isControl {
			n.Pause(length)
		}
		r.Run(length + time.Second)
	case kind == 1:
		r.stop(n)
		if atOnce { // a graceful stop must leave nothing to be copied
			return
		}
	case atOnce:
		r.noteLoss(n, "crashes")
		n.Kill()
		r.start(n)
	default:
		r.noteLoss(n, "crashes")
		n.Kill()
		r.Run(copiedWithin)
	}
	r.call(r.anyRunning(), 2)
}

func (r *retentionRun) stop(n *Node) {
	r.noteLoss(n, "stops")
	n.Stop(false)
	for n.Core != nil {
		r.Run(time.Millisecond)
	}
}

// start starts a node, and sends it requests as soon as it owns keys.
func (r *retentionRun) start(n *Node) {
	r.note(n, "starts")
	n.Start()
	for n.Core.Stats().State < wire.Serving {
		r.Run(time.Millisecond / 4)
	}
	r.call(n, 1)
}

// startStopped starts the nodes that are down, whose parts would be missing. They have no disks, and so bring no counts.
func (r *retentionRun) startStopped() {
	for _, n := range r.Nodes {
		if n.Core == nil {
			r.start(n)
		}
	}
}

func (r *retentionRun) note(n *Node, what string) {
	r.faults = append(r.faults, fmt.Sprintf("%v: %s %s", r.Now.Round(time.Millisecond), n.Name, what))
}

func (r *retentionRun) noteLoss(n *Node, what string) {
	r.note(n, what)
	if slices.ContainsFunc(r.running(), func(n *Node) bool { return n.Core.Stats().State == wire.Demoted }) {
		r.BesideDemoted++
	}
}
