//go:build adapting

package upstream

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"
)

// origin is a simulated backend that shares no code with the nodes. Its workers sleep instead of
// computing, so a busy machine does not change its capacity.
type origin interface {
	http.Handler
	setDegraded(bool)
}

type state struct {
	mu       sync.Mutex // guards all fields of the origin
	degraded bool
}

func (s *state) setDegraded(degraded bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.degraded = degraded
}

// around returns a random duration between 0.5 and 1.5 times mean.
func around(mean time.Duration) time.Duration { return mean/2 + rand.N(mean) }

func hold(r *http.Request, d time.Duration) {
	select {
	case <-time.After(d):
	case <-r.Context().Done():
	}
}

// quota is an origin that refuses requests when its token bucket is empty.
type quota struct {
	state
	healthy, lowered float64       // units per second
	depth            time.Duration // bucket size, as a duration at the current rate
	// setHeaders writes the rate limit headers of a response. It may be nil.
	setHeaders func(h http.Header, rate, left float64, full time.Duration, refused bool)

	level float64
	at    time.Time
}

// setDegraded also removes the stored tokens, which would otherwise hide the lower rate for a
// minute.
func (q *quota) setDegraded(degraded bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.degraded = degraded
	if degraded {
		q.level = min(q.level, q.lowered)
	}
}

func (q *quota) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	cost, _ := strconv.Atoi(r.URL.Query().Get("cost"))
	if !q.take(w.Header(), float64(cost)) {
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	hold(r, around(50*time.Millisecond))
	w.Header().Set("Content-Type", "application/json")
	fmt.Fprintf(w, `{"usage":{"prompt_tokens":%d,"completion_tokens":%d,"total_tokens":%d}}`, cost/2, cost-cost/2, cost)
}

func (q *quota) take(h http.Header, cost float64) (ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now, rate := time.Now(), q.healthy
	if q.degraded {
		rate = q.lowered
	}
	size := rate * q.depth.Seconds()
	q.level, q.at = min(size, q.level+rate*now.Sub(q.at).Seconds()), now
	if ok = q.level >= cost; ok {
		q.level -= cost
	}
	if q.setHeaders != nil {
		q.setHeaders(h, rate, q.level, time.Duration((size-q.level)/rate*float64(time.Second)), !ok)
	}
	return ok
}

func retryAfterHeader(h http.Header, _, _ float64, _ time.Duration, refused bool) {
	if refused {
		h.Set("Retry-After", "1")
	}
}

func ietfHeaders(h http.Header, rate, left float64, full time.Duration, _ bool) {
	h.Set("RateLimit-Policy", fmt.Sprintf(`"default";q=%.0f;w=1`, rate))
	h.Set("RateLimit", fmt.Sprintf(`"default";r=%d;t=%.0f`, int(left), math.Ceil(full.Seconds())))
}

func openAIHeaders(what string) func(http.Header, float64, float64, time.Duration, bool) {
	return func(h http.Header, rate, left float64, full time.Duration, _ bool) {
		h.Set("X-Ratelimit-Limit-"+what, fmt.Sprintf("%.0f", 60*rate))
		h.Set("X-Ratelimit-Remaining-"+what, strconv.Itoa(int(left)))
		h.Set("X-Ratelimit-Reset-"+what, full.Round(time.Millisecond).String())
	}
}

// workerPool is a number of workers and the service time of one request.
type workerPool struct {
	workers int
	service time.Duration
}

func (c workerPool) capacity() float64 { return float64(c.workers) / c.service.Seconds() }

// queue is an origin with an unbounded FIFO queue in front of its workers.
type queue struct {
	state
	healthy, lowered workerPool
	free             []time.Time // when each worker becomes free
}

func (q *queue) ServeHTTP(_ http.ResponseWriter, r *http.Request) { hold(r, q.enter()) }

func (q *queue) enter() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	now, c := time.Now(), q.healthy
	if q.free == nil {
		q.free = make([]time.Time, c.workers)
	}
	if q.degraded {
		c = q.lowered
	}
	next := slices.Index(q.free, slices.MinFunc(q.free[:c.workers], time.Time.Compare))
	takes := max(0, q.free[next].Sub(now)) + around(c.service)
	q.free[next] = now.Add(takes)
	return takes
}

// model is an origin without a queue. Its response times are log-uniform between 50 ms and 60 s.
type model struct{ state }

func (*model) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	hold(r, time.Duration(float64(50*time.Millisecond)*math.Pow(1200, rand.Float64())))
}

// fixedResponse is an origin that sends the same status and headers for every request while it is
// degraded.
type fixedResponse struct {
	state
	status int
	fields map[string]string
}

func (l *fixedResponse) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.degraded {
		for name, value := range l.fields {
			w.Header().Set(name, value)
		}
		w.WriteHeader(l.status)
	}
}
