package keylimits

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/sim/keynet"
)

// This file is the campaign for conserved limits. A run floods a few keys, and changes the network and the
// members in phases (conserved_faults.go). It checks the promises of docs/reference/keys-file.md at the origin:
//
//   - From settleFor after the last change, a key gets at most its rate, whatever the network connects.
//   - While a network keeps flapping, a key gets at most its rate on average.
//   - If the network consists of sides whose members all reach each other, and every node is flooded, the key
//     gets nearly all of its rate.

const (
	settleFor  = 5 * time.Second
	measureFor = 10 * time.Second
	flapsFor   = 40 * time.Second
	// longestFill is that of subak init --job edge behind a proxy.
	longestFill = 5 * time.Second
)

// ConservedOutcome is the result of one run of [RunConserved].
type ConservedOutcome struct {
	// The numbers of measurements in which a key was flooded on several sides, got nearly all of its rate
	// there, and was flooded in a flapping network.
	Divided, Used, Flapping int
	Err                     error
}

// conservedRun is the state of one seed.
type conservedRun struct {
	*World
	ConservedOutcome
	faults  []string
	roster  []*Node
	weights []int64 // by node
	fill    time.Duration
	far     bool
	cut     [][]bool // by sender and receiver
	keys    []*floodedKey
	// partsAreSure is set while every running member has claimed its part, and knows who has stopped.
	partsAreSure bool
}

// floodedKey is a conserved key, and the requests that its origin has received.
type floodedKey struct {
	replication.Request
	classes  []count.Class // nil for a plain token bucket
	at       []*Node       // where the flood arrives
	pulses   bool          // the flood comes in bursts, between which the bucket fills
	admitted []time.Duration
}

// RunConserved simulates one seed.
func RunConserved(seed uint64) ConservedOutcome {
	r := newConservedRun(seed)
	for range 2 + r.Rand.IntN(2) {
		if r.Rand.IntN(5) == 0 {
			r.flap()
		} else {
			r.change()
			r.measure()
		}
	}
	if r.Err != nil {
		r.Err = fmt.Errorf("seed %d, weights %v, far %t: %w\n\t%s", seed, r.weights, r.far, r.Err, strings.Join(r.faults, "\n\t"))
	}
	return r.ConservedOutcome
}

func newConservedRun(seed uint64) *conservedRun {
	r := &conservedRun{World: NewWorld(seed, 2+int(seed%6)), partsAreSure: true}
	r.Slots, r.roster = 32, slices.Clone(r.Nodes)
	r.far = r.Rand.IntN(2) == 0
	r.fill = []time.Duration{time.Second, time.Second, longestFill}[r.Rand.IntN(3)]
	r.placeNodes()
	heaviest := []int64{1, 4, 20}[r.Rand.IntN(3)]
	for range r.Nodes {
		r.weights = append(r.weights, 1+r.Rand.Int64N(heaviest))
	}
	for _, n := range r.Nodes {
		n.SaveDelay = []time.Duration{0, time.Millisecond, time.Millisecond, 2 * time.Second}[r.Rand.IntN(4)]
		n.SetParts(r.parts())
		n.Start()
	}
	r.Run(4 * time.Second) // until the nodes know who is far
	for i := range 4 {
		r.addKey(i)
	}
	r.Run(time.Second)
	return r
}

// placeNodes gives each link a delay, which is up to 150 ms if the nodes are far apart.
func (r *conservedRun) placeNodes() {
	var places []time.Duration
	for range r.Nodes {
		places = append(places, time.Duration(r.Rand.IntN(4))*50*time.Millisecond)
		r.cut = append(r.cut, make([]bool, len(r.Nodes)))
	}
	r.Delay = func(from, to *Node) time.Duration {
		switch {
		case r.cut[from.Index][to.Index]:
			return -1
		case r.far:
			return time.Millisecond + (places[from.Index] - places[to.Index]).Abs()
		}
		return 250 * time.Microsecond
	}
}

func (r *conservedRun) parts() replication.Parts {
	var weights []int64
	for _, n := range r.roster {
		weights = append(weights, r.weights[n.Index])
	}
	return replication.Parts{Of: replication.Apportion(keynet.Names(r.roster), weights), LongestFill: r.fill}
}

// addKey floods the first key at every node, and the others at some. The last has no classes.
func (r *conservedRun) addKey(index int) {
	rate := []int64{5, 10, 20}[r.Rand.IntN(3)]
	rule := count.Rule{Kind: count.Bucket, Limit: rate, Burst: rate * int64(r.fill/time.Second), Period: time.Second}
	k := &floodedKey{Request: replication.Request{ID: r.NewID(), Rule: rule, Cost: 1}, at: r.Nodes, pulses: index == 2}
	if index < 3 {
		k.classes = count.Classes([]int64{600_000, 400_000})
	}
	if index == 1 {
		k.at = slices.DeleteFunc(slices.Clone(r.Nodes), func(*Node) bool { return r.Rand.IntN(3) == 0 })
	}
	r.keys = append(r.keys, k)
	clearedOneIn := 1 + r.Rand.IntN(4)
	for _, n := range k.at {
		r.flood(k, n, clearedOneIn)
	}
}

// flood sends twice the key's rate to a node, evenly or in pulses.
func (r *conservedRun) flood(k *floodedKey, n *Node, clearedOneIn int) {
	requests, pause := int64(1), time.Duration(r.Rand.ExpFloat64()*float64(time.Second)/float64(2*k.Rule.Limit))
	if k.pulses {
		requests, pause = k.Rule.Burst, r.fill-r.Now%r.fill
	}
	r.After(pause, func() {
		for range requests {
			r.send(k, n, min(1, r.Rand.IntN(clearedOneIn)))
		}
		r.flood(k, n, clearedOneIn)
	})
}

func (r *conservedRun) send(k *floodedKey, n *Node, class int) {
	done := func(v replication.Verdict) {
		if v.OK {
			k.admitted = append(k.admitted, r.Now)
		}
	}
	if k.classes == nil {
		n.Request(k.Request, func(v replication.Verdict, _ bool) { done(v) })
		return
	}
	n.With(func(core *replication.Core, now int64) {
		if v, decided := core.TakeClass(now, &k.Request, &k.classes[class], replication.Intent{}); decided {
			done(v)
		} else {
			core.WaitClass(now, &k.Request, &k.classes[class], replication.Intent{}, &replication.Waiter{Done: done})
		}
	})
}

// since returns the number of requests that the origin has received since a time.
func (k *floodedKey) since(t time.Duration) int64 {
	first, _ := slices.BinarySearch(k.admitted, t)
	return int64(len(k.admitted) - first)
}

// bound returns what the manual allows a key in a span of time: its rate and one burst, and two tokens for
// each node, which is the least that a side stores. Pulses at distant nodes may get two more bursts for each class.
func (r *conservedRun) bound(k *floodedKey, span time.Duration) int64 {
	bursts := int64(1)
	if r.far && k.pulses {
		bursts += 2 * int64(len(k.classes))
	}
	return k.Rule.Limit*int64(span/time.Second) + bursts*k.Rule.Burst + 2*int64(len(r.Nodes))
}

func (r *conservedRun) checkBound(span time.Duration) {
	for i, k := range r.keys {
		if got := k.since(r.Now - span); got > r.bound(k, span) {
			r.fail("key %d of %d/s and a burst of %d got %d requests in %v", i, k.Rule.Limit, k.Rule.Burst, got, span)
		}
	}
}

func (r *conservedRun) fail(format string, args ...any) {
	r.Err = cmp.Or(r.Err, fmt.Errorf("at %v, %s", r.Now, fmt.Sprintf(format, args...)))
}

// measure checks the keys in a network that stays unchanged.
func (r *conservedRun) measure() {
	r.Run(settleFor + measureFor)
	r.checkBound(measureFor)
	sides, complete := r.sides()
	if sides > 1 {
		r.Divided++
	}
	if !complete || !r.partsAreSure || slices.ContainsFunc(r.roster, func(n *Node) bool { return n.Core == nil }) {
		return
	}
	// After repeated losses, the parts stay idle for a while.
	r.Run(2 * r.fill)
	k := r.keys[0]
	got, want := k.since(r.Now-measureFor), k.Rule.Limit*int64(measureFor/time.Second)
	if got < want*95/100-int64(sides) { // each side may have a token that it is about to use
		r.fail("a key of %d/s got only %d requests in %v, on %d sides", k.Rule.Limit, got, measureFor, sides)
	}
	r.Used++
}

// sides counts the groups of running nodes that are connected. complete is set if all nodes of each reach
// each other.
func (r *conservedRun) sides() (sides int, complete bool) {
	linked := func(a, b *Node) bool { return !r.cut[a.Index][b.Index] && !r.cut[b.Index][a.Index] }
	running := slices.DeleteFunc(slices.Clone(r.roster), func(n *Node) bool { return n.Core == nil })
	complete = true
	for i, a := range running {
		if !slices.ContainsFunc(running[:i], func(b *Node) bool { return linked(a, b) }) {
			sides++
		}
		for _, b := range running {
			complete = complete && (linked(a, b) || !slices.ContainsFunc(running, func(c *Node) bool { return linked(a, c) && linked(c, b) }))
		}
	}
	return sides, complete
}
