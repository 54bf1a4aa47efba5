package nodes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

const (
	// patience is the timeout of every client and admin request.
	patience = 4 * time.Second
	// pace is the mean time between the starts of two client sessions.
	pace = 350 * time.Millisecond
	// largeKeys is the number of keys that the workload uses for the key limit [history.Large].
	largeKeys = 4
	// leasedKeys is the same for [history.Leased], [history.Called] and [history.Held].
	leasedKeys = 3
	// rushLead is how long before a fault a rush of requests begins.
	rushLead = 150 * time.Millisecond
)

type key struct {
	limit history.Limit
	name  string
}

// clients generates the workload as a series of sessions, which may overlap. A session sends a few
// consecutive requests for one key to random nodes, ready or not.
type clients struct {
	plan     *Plan
	operator *operator
	rand     *rand.Rand // used only by the goroutine that starts sessions
	pace     atomic.Int64
	serial   atomic.Int64 // numbers the batches and the retried calls
	cancel   context.CancelFunc
	sessions sync.WaitGroup

	mu   sync.Mutex
	used []key // in the order of their first sessions
	// batches holds the IDs of the batches that were started since the cluster last settled.
	batches []string
}

func newClients(p *Plan, o *operator) *clients {
	return &clients{plan: p, operator: o, rand: rand.New(rand.NewPCG(p.Seed, 42)), cancel: func() {}}
}

// expect lowers the rate of client sessions before a long wait between two steps. At the full rate,
// such waits would dominate the cost of a run.
func (c *clients) expect(wait time.Duration) { c.pace.Store(int64(max(pace, wait/100))) }

func (c *clients) start() {
	c.expect(0)
	var ctx context.Context
	ctx, c.cancel = context.WithCancel(context.Background())
	c.sessions.Go(func() {
		for {
			c.begin()
			select {
			case <-ctx.Done():
				return
			case <-time.After(time.Duration(c.rand.Int64N(2 * c.pace.Load()))):
			}
		}
	})
}

func (c *clients) stop() {
	c.cancel()
	c.sessions.Wait()
}

func (c *clients) usedKeys() []key {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.used)
}

func (c *clients) keysOf(l history.Limit) (names []string) {
	for _, k := range c.usedKeys() {
		if k.limit == l {
			names = append(names, k.name)
		}
	}
	return names
}

func (c *clients) begin() {
	machine := c.operator.anyMember(c.rand)
	switch n := c.rand.IntN(56) - 3; {
	case n < 0:
		c.session(key{history.Sliding, "k0"}, 1+c.rand.IntN(4), 0)
	case n < 8:
		c.session(c.keyOf(history.Plain, 6), 1+c.rand.IntN(6), 0)
	case n < 13: // a new key may exhaust its monthly limit in one session
		c.session(c.keyOf(history.Strict, 4), history.Strict.Amount()*c.rand.IntN(2)+1, 0)
	case n < 17:
		c.session(c.keyOf(history.Strict, 1000), 1+c.rand.IntN(2), 0)
	case n < 25:
		for i := range largeKeys {
			c.session(c.remember(key{history.Large, "k" + strconv.Itoa(i)}), c.rand.IntN(2), 0)
		}
	case n < 29:
		c.session(key{limit: history.Allowance}, 1+c.rand.IntN(10), 0)
	case n < 30:
		for range c.operator.members().Len() {
			c.session(key{limit: history.Rate}, 2*history.RatePerSecond, 40*time.Millisecond)
		}
	case n < 34: // half of the keys are never blocked
		name, block := "k"+strconv.Itoa(c.rand.IntN(largeKeys/2)), c.rand.IntN(3) > 0
		c.sessions.Go(func() { c.operator.override(machine, name, block) })
	case n < 39:
		c.session(c.keyOf(history.Dollars, 4), 1+c.rand.IntN(4), 300*time.Millisecond)
	case n < 40:
		c.sessions.Go(func() { c.operator.readBill(machine) })
	case n < 42:
		l := pick(c.rand, history.Invoiced()...)
		c.sessions.Go(func() { c.operator.export(machine, l, "this", c.keysOf(l)) })
	case n < 43:
		c.burst(c.rand)
	case n < 44:
		for range history.Slots.Amount() + 1 {
			c.session(key{history.Slots, "k0"}, 1+c.rand.IntN(2), 0)
		}
	case n < 47:
		c.session(c.keyOf(history.Login, 4), 1+c.rand.IntN(4), 0)
	case n < 49:
		c.hold(c.rand)
	case n < 51:
		c.retriedCall(c.rand, 0)
	default:
		c.batch(c.rand, 0)
	}
}

// keyOf returns a new key with probability 1/newEvery, and otherwise a key that was used before.
func (c *clients) keyOf(l history.Limit, newEvery int) key {
	old := c.keysOf(l)
	if len(old) == 0 || c.rand.IntN(newEvery) == 0 {
		return c.remember(key{l, "k" + strconv.Itoa(len(old))})
	}
	return key{l, pick(c.rand, old...)}
}

func (c *clients) remember(k key) key {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.used, k) {
		c.used = append(c.used, k)
	}
	return k
}

// session sends n consecutive requests in the background. It stops early if a response has a
// Retry-After of more than an hour.
func (c *clients) session(k key, n int, gap time.Duration) {
	machines := make([]int, n)
	for i := range machines {
		machines[i] = c.operator.anyMember(c.rand)
	}
	c.sessions.Go(func() {
		for _, machine := range machines {
			if r := c.send(machine, k); r.RetryAfter > time.Hour {
				return
			}
			time.Sleep(gap)
		}
	})
}

// burst makes a key so busy at one node that the node leases tokens for it.
func (c *clients) burst(r *rand.Rand) {
	machine, k := c.operator.anyMember(r), c.remember(key{history.Leased, "k" + strconv.Itoa(r.IntN(leasedKeys))})
	c.sessions.Go(func() {
		for range 8 {
			var pair sync.WaitGroup
			pair.Go(func() { c.send(machine, k) })
			c.send(machine, k)
			pair.Wait()
			time.Sleep(rushLead / 3)
		}
	})
}

// rush starts sessions of the kinds that a fault of the victims is most likely to upset, and returns
// when they are under way.
func (c *clients) rush(r *rand.Rand, victims history.Set) {
	c.burst(r)
	c.burst(r)
	for range 4 {
		c.batch(r, victims)
	}
	c.hold(r)
	time.Sleep(rushLead)
	c.retriedCall(r, victims)
}

func (c *clients) send(machine int, k key) history.Request {
	body := io.Reader(nil)
	if k.limit == history.Dollars {
		body = strings.NewReader(`{"model": "` + model + `", "max_tokens": 10, "messages": [{"role": "user", "content": "hi"}]}`)
	}
	header := http.Header{"X-Key": {k.name}, "Content-Type": {"application/json"}}
	// POST, because the transport would retry a GET automatically.
	return c.record(machine, k, c.operator.exchange(http.MethodPost, c.operator.cluster.Listener(machine), "/"+string(k.limit), header, body))
}

// record adds a listener's response to the history, unless the request has not reached the node.
func (c *clients) record(machine int, k key, a answer) history.Request {
	r := history.Request{Span: a.Span, Node: machine, Limit: k.limit, Key: k.name, Outcome: history.Unknown}
	switch {
	case errors.Is(a.err, syscall.ECONNREFUSED):
		return r
	case a.err != nil:
	case a.status == http.StatusOK, a.status == http.StatusUnauthorized && k.limit == history.Login:
		r.Outcome = history.Admitted
	case a.status == http.StatusTooManyRequests:
		var problem struct{ Cause string }
		_ = json.Unmarshal(a.body, &problem) // a 429 without a readable cause still counts as a refusal
		seconds, _ := strconv.Atoi(a.header.Get("Retry-After"))
		r.Outcome = history.Refused
		r.Cause = problem.Cause
		r.RetryAfter = time.Duration(seconds) * time.Second
	default:
		r.Outcome, r.Cause = history.Refused, fmt.Sprintf("status %d", a.status)
	}
	c.operator.log.add(func(h *history.History) { h.Requests = append(h.Requests, r) })
	return r
}
