package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
)

// Setup describes a cluster, its network and its requests.
type Setup struct {
	Seed uint64

	Nodes, Budgets, Classes int
	Weights                 []int64 // by node
	Disk                    []bool  // whether each node has a disk
	Limits                  []int64 // units/s, by budget
	Burst                   time.Duration
	InsurancePPM            int64 // of every budget
	// Amend may edit the cluster's initial configuration, but must not change the number of nodes,
	// budgets or classes. Amend may be nil.
	Amend func(*epoch.Document)

	Tick, GapMin, Term time.Duration
	EpsPPM             int64
	Guard              time.Duration
	RhoPPM             int64         // clock rates are off by at most this
	ExtremeDrift       bool          // clock rates are off by exactly RhoPPM
	TurnLag            int64         // ns from a packet's arrival to the core's next Turn; packets in between are batched
	TimerMin           time.Duration // minimum sleep of a node, which makes long runs cheaper; keep it well below Tick

	Delay         [][]int64 // one way, ns, by sender and receiver
	Jitter        int64     // ns
	JitterPercent int64     // more jitter, in percent of the delay
	LossPPM       int64
	DuplicatePPM  int64
	RelayPPM      int64         // fraction of received gossip rows that are relayed to a random peer
	Pull          time.Duration // between push/pull exchanges of a node; 0 for none

	RequestInterval   time.Duration // between two groups of requests
	SingleRequest     bool          // offer each group as one large request; faster, but the window bound is not checked
	MaxCost           int64         // largest cost of a request
	ExtraBurst        int64         // the requests that the documented bound adds, as for a limit per minute
	MaxStaleDecisions int           // maximum number of requests per run that may be decided with a stale clock reading

	// CountTokens checks every transfer of stored tokens, and compares the nodes' buckets with one
	// central bucket (tokens.go). It needs budgets whose buckets hold one burst, without refunds.
	CountTokens bool
}

// DefaultSetup returns a setup in which equally weighted nodes share one budget of two classes. The
// nodes have disks and use the product's default timing. There is one node for each row of the
// matrix delay.
func DefaultSetup(seed uint64, limit int64, delay [][]int64) Setup {
	n := len(delay)
	return Setup{
		Seed: seed, Nodes: n, Budgets: 1, Classes: 2, Limits: []int64{limit}, Burst: time.Second,
		Weights: slices.Repeat([]int64{1}, n), Disk: slices.Repeat([]bool{true}, n),
		Tick: 200 * time.Millisecond, GapMin: 40 * time.Millisecond, Term: 3 * time.Second,
		EpsPPM: 10_000, Guard: 25 * time.Millisecond, RhoPPM: 100, TurnLag: int64(200 * time.Microsecond),
		Delay: delay, JitterPercent: 10, RequestInterval: 10 * time.Millisecond, MaxCost: 1,
	}
}

// Document returns the first configuration of the cluster.
func (s *Setup) Document() *epoch.Document {
	d := &epoch.Document{Cluster: "timed"}
	for i := range s.Nodes {
		d.Nodes = append(d.Nodes, epoch.Node{Name: fmt.Sprintf("n%02d", i), Weight: s.Weights[i]})
	}
	for b, limit := range s.Limits {
		rate := allocator.Rate(limit) * allocator.Unit
		spec := allocator.Spec{Budget: rate, Weights: append([]int64(nil), s.Weights...), Mode: allocator.ClassFirst, InsurancePPM: s.InsurancePPM}
		if b%2 == 1 {
			spec.Mode = allocator.Paper
		}
		left := rate
		for k := range s.Classes {
			r := left
			if k < s.Classes-1 {
				r = rate * 6 / 10 / allocator.Rate(s.Classes-1)
			}
			left -= r
			c := allocator.ClassSpec{Name: fmt.Sprintf("c%d", k), Reservation: r, Lend: allocator.Whole, Borrow: allocator.Unlimited, Protect: allocator.Whole}
			if k > 0 && spec.Mode != allocator.Paper {
				c.Rule = allocator.MaxMin
			}
			spec.Classes = append(spec.Classes, c)
		}
		d.Budgets = append(d.Budgets, epoch.Budget{
			Name: fmt.Sprintf("b%d", b), Unit: "/s", Burst: s.Burst, Revocable: b%2 == 0, Spec: spec,
		})
	}
	if s.Amend != nil {
		s.Amend(d)
	}
	return d
}

// LeaseWait returns the maximum time that a lender waits for a loan to expire, which is also the
// maximum length of a start-up quarantine. It is term*(1+eps)+guard as measured by the slowest
// clock that RhoPPM allows, in ns of true time, rounded up.
func (s *Setup) LeaseWait() int64 {
	wait := int64(s.Term) + int64(s.Term)/1_000_000*s.EpsPPM + int64(s.Guard)
	return wait + wait/1_000_000*(s.RhoPPM+1) + int64(time.Millisecond)
}

// DrawRate returns a random deviation of a clock's rate, in ppm.
func (s *Setup) DrawRate(r *sim.Rand) int64 {
	if s.ExtremeDrift {
		return sim.Pick(r, -s.RhoPPM, s.RhoPPM)
	}
	return r.Int64N(2*s.RhoPPM+1) - s.RhoPPM
}
