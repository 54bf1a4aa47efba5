package drill

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// The headers with a request's index, its class, and its tenant or key.
const idHeader, classHeader, senderHeader = "X-Index", "X-Class", "X-Sender"

// patience is how long after the last request the drill waits for responses.
const patience = 5 * time.Second

// stream is a steady flow of requests. Times count from the beginning of the fault.
type stream struct {
	class    int
	sender   string    // the tenant or key
	visitor  bool      // its service is reported as that of the first class
	rate     float64   // requests/s
	weights  []float64 // how the nodes divide the requests
	from, to time.Duration
}

type request struct {
	*stream
	limit int
	at    time.Duration
	node  int // the node that got the request, or -1 if none was serving

	arrived   bool // at the origin; guarded by Origin.mu, as is arrivedAt
	arrivedAt time.Duration
	byCentral bool // the central limiter admits it
}

// draw returns the requests of a phase in order. Each has a random time within its own interval, and
// the nodes take turns by weight, so that even a low limit gets no more requests than planned.
func (p *Plan) draw(ph *Phase) (all []*request) {
	random := rand.New(rand.NewPCG(p.seed, 0))
	for id, l := range p.limits {
		for _, s := range l.streams(ph) {
			credit, total := make([]float64, len(s.weights)), sum(s.weights)
			for i := range int(math.Ceil(s.rate * (s.to - s.from).Seconds())) {
				for node, w := range s.weights {
					credit[node] += w
				}
				node := slices.Index(credit, slices.Max(credit))
				credit[node] -= total
				begin := float64(i) / s.rate
				at := begin + random.Float64()*min(1/s.rate, (s.to-s.from).Seconds()-begin)
				all = append(all, &request{stream: &s, limit: id, node: node, at: s.from + time.Duration(at*float64(time.Second))})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b *request) int { return cmp.Compare(a.at, b.at) })
	return all
}

// Origin records the requests that the nodes have admitted. The zero value is ready for one phase.
type Origin struct {
	mu       sync.Mutex
	faultAt  time.Time
	requests []*request
}

// Arrive records a request.
func (o *Origin) Arrive(r *http.Request) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if id, err := strconv.Atoi(r.Header.Get(idHeader)); err == nil && id >= 0 && id < len(o.requests) {
		o.requests[id].arrived, o.requests[id].arrivedAt = true, time.Since(o.faultAt)
	}
}

func (o *Origin) expect(requests []*request, faultAt time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.requests, o.faultAt = requests, faultAt
}

// run is one phase on one cluster.
type run struct {
	ctx     context.Context // only polled, because waiting for it would stop virtual time
	plan    *Plan
	phase   *Phase
	cluster Cluster
	faultAt time.Time
	serving []atomic.Bool // by node
}

// RunPhase runs a phase on a cluster whose nodes have not started, and returns a result for each limit.
// The caller must end the nodes.
func (p *Plan) RunPhase(ctx context.Context, ph *Phase, c Cluster, origin *Origin) ([]Result, error) {
	r := &run{ctx: ctx, plan: p, phase: ph, cluster: c, serving: make([]atomic.Bool, len(p.nodes))}
	if err := r.start(); err != nil {
		return nil, err
	}
	requests := p.draw(ph)
	r.faultAt = time.Now().Add(lead)
	origin.expect(requests, r.faultAt)
	var fault sync.WaitGroup
	var err error
	fault.Go(func() {
		if err = r.sleepUntil(0); err == nil && ph.inject != nil {
			err = ph.inject(r)
		}
	})
	r.send(requests)
	fault.Wait()
	origin.expect(nil, r.faultAt)
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return nil, err
	}
	return p.judge(ph, requests), nil
}

// start starts the cluster, and lets it idle until its members and buckets are complete.
func (r *run) start() error {
	for node := range r.serving {
		if err := r.cluster.Start(node, true); err != nil {
			return err
		}
	}
	timeout := time.Minute + r.plan.length
	for node := range r.serving {
		if !r.awaitReady(node, timeout) {
			return cmp.Or(r.ctx.Err(), fmt.Errorf("node %s was not ready after %v without any fault", r.plan.nodes[node].Name, timeout))
		}
		r.serving[node].Store(true)
	}
	time.Sleep(r.plan.idle)
	return nil
}

func (r *run) now() time.Duration { return time.Since(r.faultAt) }

func (r *run) sleepUntil(at time.Duration) error {
	for r.now() < at && r.ctx.Err() == nil {
		time.Sleep(min(at-r.now(), time.Second))
	}
	return r.ctx.Err()
}

// send sends each request at its time, whether or not earlier ones have ended.
func (r *run) send(requests []*request) {
	var transports []*http.Transport
	for node := range r.serving {
		t := &http.Transport{MaxIdleConnsPerHost: 1024, DisableCompression: true}
		t.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return r.cluster.Dial(ctx, node) }
		transports = append(transports, t)
	}
	ctx, cancel := context.WithTimeout(context.Background(), lead+r.plan.length+recovery+patience)
	defer cancel()
	var clients sync.WaitGroup
	for id, q := range requests {
		if r.sleepUntil(q.at) != nil {
			break
		}
		if q.node = r.balance(q.node, id); q.node >= 0 {
			clients.Go(func() { get(ctx, transports[q.node], id, q) })
		}
	}
	clients.Wait()
	for _, t := range transports {
		t.CloseIdleConnections()
	}
}

// balance returns node if it is serving. Otherwise it spreads the requests over the nodes that are, or returns -1.
func (r *run) balance(node, id int) int {
	if r.serving[node].Load() {
		return node
	}
	var others []int
	for other := range r.serving {
		if r.serving[other].Load() {
			others = append(others, other)
		}
	}
	if len(others) == 0 {
		return -1
	}
	return others[id%len(others)]
}

// get ignores the outcome, because only arrivals at the origin count.
func get(ctx context.Context, t *http.Transport, id int, q *request) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://drill/%d?limit=%d", id, q.limit), nil)
	if err != nil {
		panic(err)
	}
	request.Header = http.Header{idHeader: {strconv.Itoa(id)}, classHeader: {strconv.Itoa(q.class)}, senderHeader: {q.sender}}
	if response, err := t.RoundTrip(request); err == nil {
		_, _ = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
	}
}
