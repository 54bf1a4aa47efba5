package keylimits

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/sim/keynet"
)

const (
	faultsFor = 12 * time.Second
	// healFor is how long the simulation runs after the faults end. It is long enough for a dead
	// peer to return and catch up, and for the slowest request to get a response.
	healFor = 5 * time.Second
	// lostTokensLast is how long after a majority has lost its state a node may still spend tokens
	// that it was granted before the loss.
	lostTokensLast = 3 * time.Second
)

// Outcome is the result of one run of the campaign.
type Outcome struct {
	Faults    []string
	Admitted  int  // admissions under strict limits that were checked
	Holds     int  // slots that were granted and checked
	LostState bool // a majority lost its state, so the checker reset its counts
	Err       error
}

// run is the state of one seed: strict and ordinary keys under load, with random faults of every
// kind.
type run struct {
	*World
	Outcome
	roster, former []*Node
	rosterAt       time.Duration
	lostStateAt    time.Duration
	side           []int
	oneWay         map[[2]int]bool
	loss           float64
	delay, jitter  time.Duration
	lostState      []bool // by node: whether the node has been down and has not yet fetched the counts that it missed
	keys           []*key
	healed         bool
	slots          slots
	restarts       int
	atEnd          []func() // checks that each command has had its response
}

type key struct {
	replication.Request
	admitted []admission
}

type admission struct {
	at, until time.Duration
	cost      int64
}

// Run simulates one seed. It checks that no strict limit is exceeded, that every request gets
// exactly one response, and that after the faults a new key of each kind gets its limit. The checks
// on holds are in holds.go.
func Run(seed uint64) Outcome {
	r := &run{World: NewWorld(seed, 2+int(seed%5)), oneWay: map[[2]int]bool{}}
	r.side, r.lostState = make([]int, len(r.Nodes)), make([]bool, len(r.Nodes))
	r.delay = []time.Duration{200 * time.Microsecond, 3 * time.Millisecond, 40 * time.Millisecond}[r.Rand.IntN(3)]
	r.Delay, r.Slots = r.packetDelay, 32
	r.roster = r.Nodes[:len(r.Nodes)-r.Rand.IntN(2)]
	r.former = r.roster
	r.SetMembers(r.roster)
	for _, n := range r.Nodes {
		n.Start()
	}
	r.addKeys()
	for range 2 + r.Rand.IntN(10) {
		r.After(r.upTo(faultsFor), r.fault)
	}
	r.load()
	r.slots = slots{part: r.slotPart(1+r.Rand.Int64N(4), holdTTL), tickets: map[count.Ticket]bool{}}
	r.After(time.Second, r.loadSlots) // once the nodes agree on the owner
	r.World.Run(faultsFor + time.Second)
	r.heal()
	r.World.Run(healFor)
	r.checkServes()
	r.checkSlotsReturned()
	if r.Err != nil {
		r.Err = fmt.Errorf("seed %d, %d nodes, delay %v: %w\n\t%s", seed, len(r.Nodes), r.delay, r.Err, strings.Join(r.Faults, "\n\t"))
	}
	return r.Outcome
}

func (r *run) upTo(d time.Duration) time.Duration { return time.Duration(r.Rand.Int64N(int64(d) + 1)) }

func (r *run) packetDelay(from, to *Node) time.Duration {
	if r.side[from.Index] != r.side[to.Index] || r.oneWay[[2]int{from.Index, to.Index}] { // the link is cut
		return -1
	}
	if r.loss > 0 && r.Rand.Float64() < r.loss { // the packet is lost at random
		return -1
	}
	return r.delay + r.upTo(r.jitter)
}

func (r *run) addKeys() {
	for _, rule := range []count.Rule{
		{Kind: count.Window, Strict: true, Limit: 10 + r.Rand.Int64N(50), Period: time.Hour},
		{Kind: count.Window, Strict: true, Limit: 1 + r.Rand.Int64N(6), Period: 2 * time.Second},
		{Kind: count.Sliding, Strict: true, Limit: 1 + r.Rand.Int64N(6), Period: 2 * time.Second},
		{Kind: count.Kind(r.Rand.IntN(int(count.Kinds))), Limit: 5, Burst: 5, Period: 2 * time.Second},
	} {
		r.keys = append(r.keys, &key{Request: replication.Request{ID: r.NewID(), Rule: rule}})
	}
}

// load sends requests for one key to several nodes at once, because that exposes two nodes that
// both act as the key's owner.
func (r *run) load() {
	if r.healed {
		return
	}
	r.After(r.upTo(160*time.Millisecond), r.load)
	r.trackStateLoss()
	k := r.keys[r.Rand.IntN(len(r.keys))]
	for range 1 + r.Rand.IntN(3) {
		n := r.Nodes[r.Rand.IntN(len(r.Nodes))]
		req := k.Request
		asked := r.Now
		req.Cost = 1 + r.Rand.Int64N(8)/7
		incarnation, answers := n.Core, 0
		r.After(4*healFor, func() { // overlapping pauses can delay a response for most of the fault phase
			if wrongResponseCount(n, incarnation, answers) {
				r.Err = cmp.Or(r.Err, fmt.Errorf("a request at %v to %s had %d responses", asked, n.Name, answers))
			}
		})
		n.Request(req, func(v replication.Verdict, _ bool) {
			answers++
			switch {
			case !v.OK:
			case r.Rand.IntN(8) == 0: // refund the request, as if another limit had refused it
				req.Cost = -req.Cost
				n.Correct(req, v.Tag)
			case req.Rule.Strict && r.Rand.IntN(8) == 0:
				r.refundThroughHold(req, v.Tag)
			case req.Rule.Strict:
				r.checkAdmission(k, asked, req.Cost, v)
			}
		})
	}
}

// wrongResponseCount reports whether a call to the given incarnation of n has not had exactly one
// response. It may have none if the node was down, or if that incarnation has ended since.
func wrongResponseCount(n *Node, incarnation *replication.Core, responses int) bool {
	stillRuns := incarnation != nil && n.Core == incarnation
	return responses > 1 || responses == 0 && stillRuns
}

// checkAdmission records an admission and checks the key's total against its limit. An admission
// normally counts for one period. If a fixed window can end during the run, it counts only until
// the reset time in its response, minus a margin for the response's delay.
func (r *run) checkAdmission(k *key, asked time.Duration, cost int64, v replication.Verdict) {
	// The admission may rest on counts that were lost, so the limit is not guaranteed for it.
	if r.LostState && asked <= r.lostStateAt {
		return
	}
	until := r.Now + k.Rule.Period
	if k.Rule.Kind == count.Window && k.Rule.Period < faultsFor {
		until = asked + v.Reset - k.Rule.Period/4
	}
	k.admitted = append(slices.DeleteFunc(k.admitted, func(a admission) bool { return a.until <= r.Now }), admission{r.Now, until, cost})
	var sum int64
	for _, a := range k.admitted {
		sum += a.cost
	}
	r.Admitted++
	if sum > k.Rule.Limit && r.Err == nil {
		r.Err = fmt.Errorf("at %v, %d had passed under %+v", r.Now, sum, k.Rule)
	}
}

// trackStateLoss resets the checker's counts when more than half of a roster's members have lost
// their state. Those members form a majority that has no counts, so the strict limit is no longer
// guaranteed.
func (r *run) trackStateLoss() {
	for i, n := range r.Nodes {
		r.lostState[i] = n.Core == nil || r.lostState[i] && !n.Core.CaughtUp()
	}
	if r.Now-r.rosterAt > healFor && !slices.ContainsFunc(r.roster, func(n *Node) bool { return n.Core != nil && !n.Core.CaughtUp() }) {
		r.former = r.roster
	}
	for _, roster := range [][]*Node{r.roster, r.former} {
		lost := 0
		for _, n := range roster {
			if r.lostState[n.Index] {
				lost++
			}
		}
		if lost > len(roster)/2 {
			r.LostState, r.lostStateAt = true, r.Now
			r.resetAdmissions()
			r.After(lostTokensLast, r.resetAdmissions)
		}
	}
}

func (r *run) resetAdmissions() {
	for _, k := range r.keys {
		k.admitted = nil
	}
}

func (r *run) note(format string, args ...any) {
	r.Faults = append(r.Faults, fmt.Sprintf("%v: ", r.Now.Round(time.Millisecond))+fmt.Sprintf(format, args...))
}

func (r *run) fault() {
	n, length := r.Nodes[r.Rand.IntN(len(r.Nodes))], r.upTo(4*time.Second)
	switch kind := r.Rand.IntN(8); {
	case kind == 0 && n.Core != nil:
		r.note("%s is killed, for %v", n.Name, length)
		n.Kill()
		r.trackStateLoss()
		r.After(length, func() { r.restart(n) })
	case kind == 1 && n.Core != nil:
		r.note("%s stops, for %v", n.Name, length)
		n.Stop(r.Rand.IntN(2) == 0)
		r.After(length, func() { r.restart(n) })
	case kind == 2:
		r.note("%s is paused for %v", n.Name, length)
		n.Pause(length)
	case kind == 3 || kind == 4:
		for i := range r.side {
			r.side[i] = r.Rand.IntN(2)
		}
		r.note("the sides are %v for %v", r.side, length)
		r.After(length, func() { clear(r.side) })
	case kind == 5:
		pair := [2]int{n.Index, r.Rand.IntN(len(r.Nodes))}
		r.note("nothing passes from n%d to n%d", pair[0], pair[1])
		r.oneWay[pair] = true
	case kind == 6:
		r.loss = 0.3 * r.Rand.Float64()
		r.DuplicateRate = 0.2
		r.jitter = r.upTo(300 * time.Millisecond)
		r.note("%.0f %% are lost, others are repeated or up to %v late", 100*r.loss, r.jitter)
	case kind == 7:
		r.changeRoster()
	}
}

func (r *run) restart(n *Node) {
	r.trackStateLoss()
	if n.Core == nil {
		r.restarts++
		n.Start()
	}
}

// changeRoster chooses a random new roster. A majority of the old roster receives it immediately,
// as the ledger guarantees, and the other nodes receive it up to a second later.
func (r *run) changeRoster() {
	next := slices.DeleteFunc(slices.Clone(r.Nodes), func(*Node) bool { return r.Rand.IntN(4) == 0 })
	stay := slices.DeleteFunc(slices.Clone(next), func(n *Node) bool { return !slices.Contains(r.roster, n) })
	if len(stay) == 0 || !slices.Equal(r.former, r.roster) {
		return
	}
	r.note("the roster is %v", keynet.Names(next))
	first := r.Rand.Perm(len(r.roster))[:len(r.roster)/2+1]
	for _, n := range r.Nodes {
		if slices.Contains(first, slices.Index(r.roster, n)) {
			n.SetMembers(keynet.Names(next))
		} else {
			r.After(r.upTo(time.Second), func() { n.SetMembers(keynet.Names(r.roster)) })
		}
	}
	r.roster, r.rosterAt = next, r.Now
}

func (r *run) heal() {
	r.healed = true
	r.loss = 0
	r.DuplicateRate = 0
	r.jitter = 0
	clear(r.side)
	clear(r.oneWay)
	r.After(healFor-time.Second, func() {
		for _, n := range r.Nodes {
			r.restart(n)
		}
	})
	r.World.Run(healFor)
}

// checkServes checks that service has returned after the faults. For a new key, it sends twice as
// many requests as the limit allows, one at a time, and expects the limit to be admitted.
func (r *run) checkServes() {
	if r.LostState { // members may wait for counts that no node has any more, until an operator accepts the loss
		for _, n := range r.roster {
			n.With(func(core *replication.Core, now int64) { core.AcceptLoss(now) })
		}
		r.World.Run(time.Second)
	}
	const limit = 4
	for _, strict := range []bool{false, true} {
		req := replication.Request{ID: r.NewID(), Cost: 1, Rule: count.Rule{Strict: strict, Limit: limit, Period: time.Hour}}
		passed, refusal := 0, replication.Verdict{}
		for range 2 * limit {
			answered := false
			r.Nodes[r.Rand.IntN(len(r.Nodes))].Request(req, func(v replication.Verdict, _ bool) {
				answered = true
				if v.OK {
					passed++
				} else {
					refusal = cmp.Or(refusal, v)
				}
			})
			r.World.Run(6*r.delay + time.Millisecond)
			if !answered {
				r.Err = errors.Join(r.Err, fmt.Errorf("after the faults, a request under %+v waits", req.Rule))
				return
			}
		}
		// A node that is far from the key's owner admits its first request without waiting for the
		// owner.
		if far := !strict && 2*r.delay > r.Tuning.Wait; passed < limit || passed > limit && !far {
			r.Err = errors.Join(r.Err, fmt.Errorf("after the faults, %d passed under %+v, then %+v", passed, req.Rule, refusal))
		}
	}
}
