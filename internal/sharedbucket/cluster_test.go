package sharedbucket_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/internal/sharedbucket"
)

const (
	unit     = int64(allocator.Unit)
	period   = 20 * time.Second
	base     = 1000 * unit // the rate of each node
	capacity = 19 * base   // the own capacity of each node
	step     = int64(50 * time.Millisecond)
)

// cluster simulates several accounts with real buckets. Messages are encoded and parsed in transit.
type cluster struct {
	t        *testing.T
	rand     *rand.Rand
	now      int64
	nodes    []*node
	messages []packet
	// deliver returns one delay for each copy of a message that is to arrive.
	deliver func(from, to *node, n sharedbucket.Message) []int64
	spent   int64         // micro-units
	burst   time.Duration // 0 if the bucket holds a period
}

type node struct {
	name    string
	life    uint64
	factor  int64 // percentage applied to all rates
	stalled int64 // the node's control loop is paused until this time
	limiter *enforce.Limiter
	account *sharedbucket.Account
	own     int64 // the rate that was last configured
	waiting int64 // in a bucket of one burst: the tokens that requests wait for
	claim   int64 // the cost of the first of them, if it is large
}

type packet struct {
	at       int64
	from, to *node
	bytes    []byte
}

func newCluster(t *testing.T, seed uint64, nodes int) *cluster {
	w := &cluster{t: t, rand: rand.New(rand.NewPCG(seed, 0)), now: int64(time.Hour)}
	w.deliver = func(*node, *node, sharedbucket.Message) []int64 { return []int64{step} }
	for i := range nodes {
		w.nodes = append(w.nodes, &node{name: fmt.Sprint("n", i), factor: 100})
	}
	for _, n := range w.nodes {
		w.start(n)
		n.account.Fill(w.now, nil)
	}
	return w
}

func (w *cluster) start(n *node) {
	n.life++
	n.limiter, n.account = enforce.NewLimiter(enforce.LimiterConfig{Classes: 1, LargestCost: 100, Cores: 1, Clients: -1}, w.now), &sharedbucket.Account{}
	w.setRate(n, base)
	w.configure(n, base)
	w.turn(n)
}

func (w *cluster) setRate(n *node, rate int64) {
	n.limiter.Schedule().Set(w.now, []bucket.Step{{Until: math.MaxInt64, Total: allocator.Rate(rate), Classes: []allocator.Rate{allocator.Rate(rate)}}})
}

func (w *cluster) configure(n *node, own int64) {
	all := int64(len(w.nodes)) * base
	t := sharedbucket.Config{
		Buckets: n.limiter.Savings(), Self: n.name, Incarnation: n.life, Budget: "tokens", Classes: []string{"default"}, Period: period,
		PeriodLimit: sharedbucket.Amount(all, period), ClusterRate: all * n.factor / 100, Rates: []int64{own * n.factor / 100}, MinSize: unit,
	}
	t.Burst = w.burst
	t.Entitled = own
	n.own = own
	for _, peer := range w.nodes {
		if peer != n {
			t.Peers = append(t.Peers, sharedbucket.Peer{Name: peer.name, Rate: base})
		}
	}
	n.account.Configure(w.now, t)
}

func (w *cluster) sender(from *node) func(string, sharedbucket.Message) {
	return func(name string, n sharedbucket.Message) {
		to := w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == name })]
		for _, delay := range w.deliver(from, to, n) {
			w.messages = append(w.messages, packet{w.now + delay, from, to, n.Append(nil)})
		}
	}
}

func (w *cluster) turn(n *node) {
	if w.burst == 0 {
		n.account.Step(w.now, uint64(w.now/1e6), false, w.sender(n))
		return
	}
	w.configure(n, n.own)
	n.account.StepBurst(w.now, uint64(w.now/1e6), []sharedbucket.Need{{Waiting: n.waiting, Claim: min(n.claim, n.waiting), Share: int64(len(w.nodes)) * base}}, w.sender(n))
}

// run advances the simulation by d. It calls the function each, unless that is nil, after every
// step.
func (w *cluster) run(d time.Duration, each func()) {
	for end := w.now + int64(d); w.now < end; {
		w.now += step
		messages := w.messages
		w.messages = nil
		for _, p := range messages {
			if w.now < max(p.at, p.to.stalled) {
				w.messages = append(w.messages, p)
			} else if n, ok := sharedbucket.Parse(p.bytes); ok {
				p.to.account.Receive(w.now, p.from.name, &n, w.sender(p.to))
			} else {
				w.t.Fatalf("cannot parse the message %x", p.bytes)
			}
		}
		for _, n := range w.nodes {
			if w.now >= n.stalled {
				w.turn(n)
			}
		}
		if each != nil {
			each()
		}
	}
}

// billOf returns a bill whose estimate is the given number of tokens, for a request body of that
// many bytes.
func billOf(n *node, tokens int64) *cost.Bill {
	return &cost.Bill{
		Tickets: []enforce.Ticket{{Limiter: n.limiter}},
		Tariffs: []*cost.Tariff{cost.NewTariff(cost.Rule{Cost: min(tokens, 100), Estimate: cost.ByBody, BytesPerUnit: 1, Max: tokens})},
	}
}

// call submits a call to a node, and returns its bill, or nil if it was refused.
func (w *cluster) call(n *node, tokens int64) *cost.Bill {
	bill := billOf(n, tokens)
	if !bill.Admit(w.now, tokens) {
		return nil
	}
	w.spent += tokens * unit
	return bill
}

// await retries a call for up to the duration maximum, and returns its bill, or nil if it was never
// admitted.
func (w *cluster) await(n *node, tokens int64, maximum time.Duration) (bill *cost.Bill) {
	for end := w.now + int64(maximum); w.now <= end; w.run(time.Duration(step), nil) {
		if bill = w.call(n, tokens); bill != nil {
			break
		}
	}
	return bill
}

func (w *cluster) level(n *node) (tokens, size int64) { return n.limiter.Savings().Level(w.now, -1) }

func (w *cluster) sums() (tokens, size int64) {
	for _, n := range w.nodes {
		t, s := w.level(n)
		tokens, size = tokens+t, size+s
	}
	return tokens, size
}

// freeze lowers the nodes' rates to a negligible value.
func (w *cluster) freeze() {
	for _, n := range w.nodes {
		w.setRate(n, 1)
	}
}

// wantTokens compares two amounts with a tolerance of one unit, for rounding and for the negligible
// rates set by freeze.
func (w *cluster) wantTokens(what string, got, want int64) {
	w.t.Helper()
	if max(got-want, want-got) > unit {
		w.reportViolation(what, got, want)
	}
}

// reportViolation fails the test with the message format that chaos/mutants matches.
func (w *cluster) reportViolation(what string, got, want int64) {
	w.t.Helper()
	w.t.Errorf(`checker "joint" objects at a peak of %d ppm: %s: %d tokens, want %d`, max(got, 0)/max(want/1e6, 1), what, got/unit, want/unit)
}
