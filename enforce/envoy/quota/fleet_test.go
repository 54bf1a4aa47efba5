package quota

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	pb "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/base/tier"
)

// fleet simulates a node and its Envoys in virtual time. The network between them preserves order
// in each direction, and delays messages by no more than the service assumes.
type fleet struct {
	t       testing.TB
	rng     *rand.Rand
	now     int64
	limiter *enforce.Limiter
	planner *planner
	envoys  []*member
	lastID  int64

	transit int64 // the maximum delay of an assignment
	loss    float64
	share   allocator.Rate
	limit   allocator.Rate // the highest share so far
	lease   int64          // how long the share above base is guaranteed; 0 means forever
	base    allocator.Rate // with lease: the part of the share that is guaranteed forever

	steps    int
	admitted float64 // cost admitted by all frontends
	least    float64 // the minimum so far of admitted minus the integral of the share
	integral float64
	worst    float64 // the largest excess of admitted cost over the share's integral in any window
	peak     float64 // the highest ratio of the Envoys' total rate to the node's total rate
	local    float64 // requests per second at the node's own frontend
}

type member struct {
	sim      *envoySim
	name     string // address and name, as the node sees them
	id       *pb.BucketId
	rate     float64
	interval int64 // Envoy ignores reporting_interval: always 5 s
	due      int64
	stream   int64 // 0: none
	down     int64 // until when no stream can be opened
	in, out  []packet
	served   float64
	assigned bool          // the Envoy has been assigned a nonzero rate at least once
	lapsed   time.Duration // time without any rate since the first assignment
	reported uint64        // requests in reports that arrived
}

type packet struct {
	at      int64
	stream  int64
	reply   *pb.RateLimitQuotaResponse
	reports *pb.RateLimitQuotaUsageReports
}

type onlyLimits struct{ l *enforce.Limiter }

func (o onlyLimits) Limiter(budget, class string) (*enforce.Limiter, int, bool) {
	k, ok := map[string]int{"high": 0, "low": 1}[class]
	return o.l, k, ok && budget == "origin"
}

func matcher(t testing.TB, cost int64) *envoy.Matcher {
	m, err := envoy.NewMatcher(envoy.Config{
		OnUnknown: gate.UnknownDeny,
		Domains: []envoy.Domain{{
			Name: "edge", Budget: "origin", Rules: []envoy.Rule{
				{Match: map[string]string{"tier": "high"}, Class: "high", Cost: cost},
				{Match: map[string]string{"tier": "low"}, Class: "low", Cost: cost},
			},
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func newFleet(t testing.TB, seed uint64, n int, share allocator.Rate) *fleet {
	f := &fleet{
		t: t, rng: rand.New(rand.NewPCG(seed, 5)), now: 10 * sec, share: share,
		limiter: enforce.NewLimiter(enforce.LimiterConfig{Classes: 2}, 10*sec),
	}
	cfg := Config{Name: "test", Matcher: matcher(t, 1)}.withDefaults()
	f.planner = newPlanner(cfg, onlyLimits{f.limiter})
	f.planner.limit = func(string) allocator.Rate { return f.limit }
	f.transit = f.planner.t.transit
	for i := range n {
		f.envoys = append(f.envoys, &member{
			sim: newEnvoySim("edge"), name: fmt.Sprint(i), id: &pb.BucketId{Bucket: map[string]string{"tier": "high", "name": fmt.Sprint(i % 3)}},
			interval: 5 * sec, due: math.MaxInt64,
		})
	}
	f.limiter.Schedule().Delegable(f.now, 0, "", f.now) // enables delegation, as a node with this frontend does
	f.schedule()
	return f
}

// schedule applies f.share to the limiter as a real node does: the limiter's total never goes below
// the rate that is delegated to Envoys.
func (f *fleet) schedule() {
	f.limit = max(f.limit, f.share)
	delegated := f.limiter.Schedule().Delegated(f.now, nil)
	total := max(f.share, delegated)
	entitled := []allocator.Rate{f.share, 0}
	steps := []bucket.Step{{Until: math.MaxInt64, Total: total, Classes: []allocator.Rate{total, 0}, Carvable: entitled}}
	if f.lease > 0 && f.base < f.share {
		steps = []bucket.Step{
			{Until: f.now + f.lease, Total: total, Classes: []allocator.Rate{total, 0}, Carvable: entitled},
			{Until: math.MaxInt64, Total: f.base, Classes: []allocator.Rate{f.base, 0}},
		}
	}
	f.limiter.Schedule().Set(f.now, steps)
	f.share = min(f.share, total)
}

// inForce returns the rate that the entire node may currently admit, including delegated rate.
func (f *fleet) inForce() float64 {
	var own [2]allocator.Rate
	total := f.limiter.Schedule().Share(f.now, own[:]) + f.limiter.Schedule().Delegated(f.now, nil)
	return float64(total) / 1e6
}

const stepNS = 10 * ms

// step advances by 10 ms.
func (f *fleet) step() {
	f.steps++
	f.now += stepNS
	if f.steps%20 == 0 {
		f.schedule()
	}
	for _, m := range f.envoys {
		f.deliver(m)
		f.traffic(m)
	}
	for n := f.poisson(f.local * 0.01); n > 0; n-- {
		if f.limiter.Decide(f.now, 0, 1).OK {
			f.admitted++
		}
	}
	if f.steps%5 == 0 {
		f.turn()
	}
	f.check()
}

func (f *fleet) turn() {
	for _, a := range f.planner.turn(f.now) {
		for _, m := range f.envoys {
			if m.stream == a.stream.id {
				at := f.now + f.rng.Int64N(f.transit)
				if len(m.in) > 0 {
					at = max(at, m.in[len(m.in)-1].at)
				}
				m.in = append(m.in, packet{at: at, stream: m.stream, reply: respond([]action{a})})
			}
		}
	}
}

func (f *fleet) deliver(m *member) {
	for len(m.in) > 0 && m.in[0].at <= f.now {
		if f.rng.Float64() >= f.loss { // losing a message means losing the stream, with all later messages
			m.sim.apply(f.now, m.in[0].reply)
			m.in = m.in[1:]
			continue
		}
		f.cut(m)
	}
	for len(m.out) > 0 && m.out[0].at <= f.now {
		for _, u := range m.out[0].reports.BucketQuotaUsages {
			f.planner.report(f.now, m.out[0].stream, u)
			if f.planner.streams[m.out[0].stream] != nil {
				m.reported += u.NumRequestsAllowed + u.NumRequestsDenied
			}
		}
		m.out = m.out[1:]
	}
}

// cut breaks a stream and drops its messages in transit. The node detects this either immediately
// or never.
func (f *fleet) cut(m *member) {
	if m.stream != 0 && f.rng.IntN(2) == 0 {
		f.planner.close(f.now, m.stream)
	}
	m.in = nil
	m.out = nil
	m.stream = 0
	m.down = f.now + f.rng.Int64N(sec)
}

func (f *fleet) traffic(m *member) {
	for n := f.poisson(m.rate * 0.01); n > 0; n-- {
		ok, first := m.sim.request(f.now, m.id)
		if ok {
			f.admitted++
			m.served++
		}
		if first {
			key, _, _ := identify(m.id)
			if m.due == math.MaxInt64 { // only the very first bucket opens a stream
				m.due = f.now + m.interval
				f.connect(m)
			}
			f.send(m, m.sim.report(f.now, key))
		}
	}
	if f.now >= m.due {
		m.due += m.interval
		f.connect(m) // this is the only place where Envoy reopens a lost stream
		f.send(m, m.sim.report(f.now, ""))
	}
	if f.rate(m) > 0 {
		m.assigned = true
	} else if m.assigned {
		m.lapsed += time.Duration(stepNS)
	}
}

func (f *fleet) connect(m *member) {
	if m.stream != 0 || f.now < m.down {
		return
	}
	f.lastID++
	if f.planner.open(f.lastID, m.sim.domain, m.name) {
		m.stream = f.lastID
	}
}

func (f *fleet) send(m *member, r *pb.RateLimitQuotaUsageReports) {
	if m.stream == 0 {
		return // counts are lost
	}
	m.out = append(m.out, packet{at: f.now + f.rng.Int64N(100*ms), stream: m.stream, reports: r})
	slices.SortStableFunc(m.out, func(a, b packet) int { return int(a.at - b.at) })
}

func (f *fleet) poisson(mean float64) (n int) {
	for p := f.rng.ExpFloat64(); p < mean; p += f.rng.ExpFloat64() {
		n++
	}
	return n
}

func (f *fleet) enforced() (sum float64) {
	for _, m := range f.envoys {
		for _, key := range slices.Sorted(maps.Keys(m.sim.buckets)) {
			sum += m.sim.buckets[key].enforced(f.now)
		}
	}
	return sum
}

// check asserts two bounds. The rates enforced by the Envoys and by the node's own buckets add up
// to at most the node's total. The requests admitted in any window are at most that total's
// integral plus the burst.
func (f *fleet) check() {
	if f.planner.counters.cut > 0 {
		f.t.Fatalf("at %v: an honest report was cut", time.Duration(f.now))
	}
	envoys := f.enforced()
	var own [2]allocator.Rate
	mine := f.limiter.Schedule().Share(f.now, own[:])
	may := f.inForce()
	if sum := envoys + float64(mine)/1e6; sum > may+1e-6 {
		f.t.Fatalf("at %v: Envoys and node enforce %.3f of %.3f", time.Duration(f.now), sum, may)
	}
	if may > 0 {
		f.peak = max(f.peak, envoys/may)
	}
	f.integral += may * 0.01
	x := f.admitted - f.integral
	f.least = min(f.least, x)
	f.worst = max(f.worst, x-f.least)
}

func (f *fleet) run(d time.Duration) {
	f.t.Helper()
	for end := f.now + int64(d); f.now < end; {
		f.step()
	}
}

// seeds returns 0..n-1, or every fifth of them below the full tier. Tests choose their cases by seed modulo
// small numbers that are coprime to five, so the short list still covers every case.
func seeds(n uint64) (out []uint64) {
	for seed := range n {
		if tier.Full() || seed%5 == 0 {
			out = append(out, seed)
		}
	}
	return out
}

func TestASaturatedFleetGetsTheWholeShareAndNeverMore(t *testing.T) {
	f := newFleet(t, 1, 50, 10_000*allocator.Unit)
	for i, m := range f.envoys {
		m.rate = 100 + 20*float64(i)
	}
	f.run(20 * time.Second)
	if got := f.enforced(); got < 9900 || got > 10_000 {
		t.Errorf("the fleet enforces %.1f of 10000", got)
	}
	before := f.admitted
	f.run(5 * time.Second)
	if got := (f.admitted - before) / 5; got < 9700 {
		t.Errorf("the fleet serves %.1f/s of 10000", got)
	}
	if f.worst > 10_000/4+50 {
		t.Errorf("%.0f above the share in a window, burst 10000", f.worst)
	}
}

func TestAFleetNeverExceedsAShareThatMovesUnderFaults(t *testing.T) {
	for _, seed := range seeds(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			n, changes := 8, 30
			if seed == 0 {
				n, changes = 50, 12
			}
			f := newFleet(t, seed, n, 2000*allocator.Unit)
			f.loss = []float64{0, 0.001, 0.01}[seed%3]
			if seed%2 == 1 {
				f.lease, f.base = int64(2500*time.Millisecond), 500*allocator.Unit
			}
			for i, m := range f.envoys {
				m.sim.refills = true
				if i%2 == 0 { // other clients of the protocol may report more often
					m.interval = 200*ms + f.rng.Int64N(800*ms)
				}
			}
			highest := allocator.Rate(0)
			for range changes {
				for _, m := range f.envoys {
					if f.rng.IntN(3) == 0 {
						m.rate = f.rng.Float64() * 400
					}
					if f.rng.IntN(20) == 0 {
						m.rate = 0
					}
				}
				f.local = f.rng.Float64() * 500 * float64(f.rng.IntN(2))
				f.share = allocator.Rate(f.rng.Int64N(3000)) * allocator.Unit
				highest = max(highest, f.share)
				f.run(time.Duration(500+f.rng.IntN(3000)) * time.Millisecond)
			}
			// The guarantee allows an excess of the entire burst. The test can demand less, because
			// an assignment's bucket holds only an eighth of the burst.
			if limit := float64(highest/allocator.Unit)/4 + float64(n); f.worst > limit {
				t.Errorf("%.0f above the share in a window, a quarter of the burst and one request each are %.0f", f.worst, limit)
			}
			if f.limiter.Schedule().Short() > 0 {
				t.Errorf("%d schedules below the delegated rate", f.limiter.Schedule().Short())
			}
			t.Logf("worst %.0f of %v peak %.4f mean %.4f", f.worst, highest, f.peak, f.admitted/f.integral)
		})
	}
}
