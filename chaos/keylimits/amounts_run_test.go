package keylimits

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

const ms = time.Millisecond

// noticedAfter is the time after which the manual promises that all nodes have noticed a failure.
const noticedAfter = 5 * second

// An event happens between the calm use of the keys and their flood.
const (
	noFault        = "no fault"
	rollingDeploy  = "a deploy"
	twoSides       = "two sides"
	threeSides     = "three sides"
	anyLinks       = "any links"
	crashes        = "crashes"
	restartInCut   = "a restart in a cut"
	healingInFlood = "a cut that heals"
)

// amountsRun is one seed of the campaign for key limits with default settings. It lasts less than a minute, so that
// one central limiter would give each window its amount once.
type amountsRun struct {
	*World
	event     string
	distant   bool
	cut       func(from, to int) bool
	side      []int // of each node
	restarted *Node // during the cut
	flooded   []*watchedKey
	calm      []*watchedKey
}

// watchedKey is a key, and what its clients have seen.
type watchedKey struct {
	replication.Request
	home            *Node // of a calm key
	highestCost     int64
	admitted        []payment
	refused, waited int
}

type payment struct {
	at   time.Duration
	cost int64
}

func newAmountsRun(seed uint64) *amountsRun {
	nodes := []int{2, 3, 5, 4, 3, 5, 7, 2, 3, 5, 22}[seed%11]
	r := &amountsRun{World: NewWorld(seed, nodes), side: make([]int, nodes), cut: func(_, _ int) bool { return false }}
	r.Slots = 32
	r.event = oneOf(r.World, noFault, noFault, rollingDeploy, twoSides, twoSides, threeSides, anyLinks, crashes, restartInCut, healingInFlood)
	r.distant = r.Rand.IntN(3) > 0
	r.connect()
	for _, n := range r.Nodes {
		n.SaveDelay = ms
	}
	r.startAll()
	r.Run(second)
	for range 12 {
		r.flooded = append(r.flooded, r.drawKey())
	}
	for range 4 {
		r.calm = append(r.calm, &watchedKey{Request: r.client(perMinute(100)).req, home: oneOf(r.World, r.Nodes...), highestCost: 1})
	}
	return r
}

func oneOf[T any](w *World, choices ...T) T { return choices[w.Rand.IntN(len(choices))] }

// connect gives each link a one-way delay of 15 to 90 ms if the nodes are distant. Packets may overtake each other.
func (r *amountsRun) connect() {
	n := len(r.Nodes)
	delays := make([]time.Duration, n*n)
	for i := range delays {
		delays[i] = 250 * time.Microsecond
		if r.distant && r.Rand.IntN(5) > 0 {
			delays[i] = time.Duration(15+r.Rand.IntN(75)) * ms
		}
	}
	r.Delay = func(a, b *Node) time.Duration {
		if r.cut(a.Index, b.Index) {
			return -1
		}
		delay := delays[min(a.Index, b.Index)*n+max(a.Index, b.Index)]
		return delay + time.Duration(r.Rand.Int64N(int64(delay/8)))
	}
}

func (r *amountsRun) drawKey() *watchedKey {
	amount := oneOf[int64](r.World, 1, 5, 20, 30, 100, 300)
	rule := oneOf(r.World,
		perMinute(amount), perHour(amount),
		count.Rule{Limit: amount, Period: 24 * time.Hour, WindowLeft: 9 * time.Hour},
		count.Rule{Limit: amount, Period: month, WindowLeft: 96 * time.Hour},
		count.Rule{Kind: count.Sliding, Limit: amount, Period: time.Minute},
		count.Rule{Kind: count.Sliding, Limit: amount, Period: time.Hour},
		count.Rule{Kind: count.Bucket, Limit: amount, Burst: amount, Period: time.Minute},
		count.Rule{Kind: count.Bucket, Limit: amount, Burst: amount, Period: time.Hour},
	)
	return &watchedKey{Request: r.client(rule).req, highestCost: oneOf(r.World, 1, 1, 1, 1+amount/8)}
}

func (r *amountsRun) send(k *watchedKey, n *Node) {
	if n.Core == nil || !n.Core.Ready() {
		return
	}
	request, asked := k.Request, r.Now
	request.Cost = 1 + r.Rand.Int64N(k.highestCost)
	if request.Rule.WindowLeft > 0 {
		request.Rule.WindowLeft -= r.Now
	}
	n.Request(request, func(v replication.Verdict, _ bool) {
		if v.OK {
			k.admitted = append(k.admitted, payment{r.Now, request.Cost})
		} else {
			k.refused++
		}
		if r.Now-asked > r.Tuning.Wait {
			k.waited++
		}
	})
}

func (r *amountsRun) run() {
	r.useCalmly()
	r.Run(3 * second)
	r.disturb()
	r.Run(noticedAfter)
	r.flood()
	if r.event == healingInFlood {
		r.After(time.Duration(r.Rand.IntN(2000))*ms, func() { r.cut = func(_, _ int) bool { return false } })
	}
	r.Run(7 * second)
}

// useCalmly spends a part of each flooded key within 2 s, and gives each calm key a request every 6 s.
func (r *amountsRun) useCalmly() {
	for _, k := range r.flooded {
		home := oneOf(r.World, r.Nodes...)
		for range r.Rand.Int64N(k.Rule.Limit/k.highestCost + 1) {
			at := oneOf(r.World, home, home, oneOf(r.World, r.Nodes...))
			r.After(time.Duration(r.Rand.IntN(2000))*ms, func() { r.send(k, at) })
		}
	}
	for _, k := range r.calm {
		for i := range 6 {
			r.After(time.Duration(i)*6*second+time.Duration(r.Rand.IntN(2500))*ms, func() { r.send(k, k.home) })
		}
	}
}

func (r *amountsRun) disturb() {
	switch r.event {
	case noFault:
	case rollingDeploy:
		for _, n := range r.Nodes[:min(len(r.Nodes), 4)] {
			n.Stop(r.Rand.IntN(2) == 0)
			r.await(func() bool { return n.Core == nil })
			r.restart(n)
		}
	case crashes:
		for _, i := range r.Rand.Perm(len(r.Nodes))[:max(1, (len(r.Nodes)-1)/2)] {
			r.Nodes[i].Kill()
			r.side[i] = 1
		}
	case anyLinks:
		links := make([]bool, len(r.Nodes)*len(r.Nodes))
		for i := range links {
			links[i] = r.Rand.IntN(3) == 0
		}
		r.cut = func(from, to int) bool { return links[from*len(r.Nodes)+to] }
	case threeSides:
		r.divide(3)
	case restartInCut:
		r.divide(2)
		r.Run(noticedAfter)
		r.restartOne()
	default:
		r.divide(2)
	}
}

func (r *amountsRun) divide(sides int) {
	for i := range r.side {
		r.side[i] = r.Rand.IntN(sides)
	}
	r.cut = func(from, to int) bool { return r.side[from] != r.side[to] }
}

// restartOne restarts a node with its disk, gracefully or after a crash.
func (r *amountsRun) restartOne() {
	n := oneOf(r.World, r.Nodes...)
	r.restarted = n
	if r.Rand.IntN(2) == 0 {
		n.Stop(true)
		r.await(func() bool { return n.Core == nil })
	} else {
		n.Save()
		n.Kill()
		// The node may have had the only copy on its side, and a crash loses the counts of a minute or less.
		r.flooded = slices.DeleteFunc(r.flooded, func(k *watchedKey) bool { return !k.Rule.Persistent() })
	}
	r.restart(n)
}

func (r *amountsRun) restart(n *Node) {
	n.Start()
	r.await(n.Core.Ready)
}

func (r *amountsRun) await(condition func() bool) {
	for deadline := r.Now + 6*second; !condition() && r.Now < deadline; {
		r.Run(10 * ms)
	}
}

// flood sends each key three times its amount within 3.5 s. The first requests reach all nodes at the same moment.
func (r *amountsRun) flood() {
	for _, k := range r.flooded {
		gap := oneOf(r.World, 0, 4*ms)
		for wave := range 3 {
			for i := range k.Rule.Limit/int64(len(r.Nodes)) + 2 {
				r.After(time.Duration(wave)*1500*ms+time.Duration(i)*gap, func() {
					for _, n := range r.Nodes {
						r.send(k, n)
					}
				})
			}
		}
	}
}

// excess returns the most units by which the admissions have exceeded what one central limiter could have admitted.
func (k *watchedKey) excess() (most int64) {
	for first, from := range k.admitted {
		sum := -k.Rule.Capacity()
		for _, a := range k.admitted[first:] {
			sum += a.cost
			most = max(most, sum-k.refilled(a.at-from.at))
		}
	}
	return most
}

// refilled allows for a response's travel, since the owner charges a bucket before the client is admitted.
func (k *watchedKey) refilled(span time.Duration) int64 {
	if k.Rule.Kind != count.Bucket {
		return 0
	}
	return int64(span+longestDelay) * k.Rule.Limit / int64(k.Rule.Period)
}

const longestDelay = 105 * ms

func (k *watchedKey) units() (sum int64) {
	for _, a := range k.admitted {
		sum += a.cost
	}
	return sum
}

// violations compares what the clients have seen with one central limiter, in both directions.
func (r *amountsRun) violations() (list []string) {
	// A deploy can lose leased tokens that return to two owners at once.
	percentDue := map[string]int64{noFault: 100, rollingDeploy: 90}[r.event]
	for _, k := range r.flooded {
		switch {
		case k.excess() > 0:
			list = append(list, fmt.Sprintf("a key got %d units too many under %+v", k.excess(), k.Rule))
		case k.units() <= k.Rule.Limit*percentDue/100-k.highestCost:
			list = append(list, fmt.Sprintf("a flooded key got only %d units under %+v", k.units(), k.Rule))
		}
	}
	for _, k := range r.calm {
		switch {
		case k.refused > 0 && r.mustServe(k.home):
			list = append(list, fmt.Sprintf("%s has refused %d requests of a calm key", k.home.Name, k.refused))
		case k.waited > 0 && r.event == noFault:
			list = append(list, fmt.Sprintf("%d requests of a calm key have waited at %s", k.waited, k.home.Name))
		}
	}
	return list
}

// mustServe reports whether a node's side has at least a fifth of the nodes. Its part of half the amount then covers a calm key.
// A node that restarts alone cannot know which keys are past half.
func (r *amountsRun) mustServe(n *Node) bool {
	others := slices.DeleteFunc(slices.Clone(r.side), func(side int) bool { return side != r.side[n.Index] })
	restartedAlone := n == r.restarted && len(others) == 1
	return r.event != anyLinks && 5*len(others) >= len(r.Nodes) && !restartedAlone
}

func (r *amountsRun) String() string {
	return fmt.Sprintf("%d nodes, distant: %t, %s %v", len(r.Nodes), r.distant, r.event, r.side)
}
