package origin

import (
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
)

// HealthPath is the health check path of a [Queue]. Requests to it bypass the queue and are not
// recorded.
const HealthPath = "/healthz"

const queueWorkers = 4

// Queue is a backend of limited capacity. Requests wait in order for one of four workers,
// whose service times are exponential. Workers sleep, so a busy machine does not change the
// capacity.
type Queue struct {
	origin  *Origin
	service float64 // mean, ns

	mu       sync.Mutex // guards all below
	rand     *rand.Rand
	free     [queueWorkers]time.Time // when each worker becomes idle
	dead     bool
	weak     bool
	arrivals []time.Time
}

// NewQueue returns a backend that serves capacity requests a second. o records them on arrival.
func (o *Origin) NewQueue(capacity float64, seed uint64) *Queue {
	return &Queue{origin: o, service: queueWorkers * float64(time.Second) / capacity, rand: rand.New(rand.NewPCG(seed, 0))}
}

// SetDead makes the backend close connections instead of responding. Unlike a closed port, it still
// counts the requests.
func (q *Queue) SetDead(dead bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.dead = dead
}

// SetWeak reduces the backend to a single worker, or restores all workers.
func (q *Queue) SetWeak(weak bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.weak = weak
}

func (q *Queue) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	done, dead := q.enter(r)
	if dead {
		panic(http.ErrAbortHandler)
	}
	clock.Sleep(r.Context(), time.Until(done))
}

func (q *Queue) enter(r *http.Request) (done time.Time, dead bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	if r.URL.Path == HealthPath {
		return now, q.dead
	}
	q.arrivals = append(q.arrivals, now)
	if q.dead {
		return now, true
	}
	q.origin.record(r)
	if !q.weak {
		slices.SortFunc(q.free[:], time.Time.Compare)
	}
	q.free[0] = now.Add(max(0, q.free[0].Sub(now)) + time.Duration(q.rand.ExpFloat64()*q.service))
	return q.free[0], false
}

// Arrivals returns the number of requests that arrived in each of bins consecutive intervals of
// length bin, beginning at start.
func (q *Queue) Arrivals(start time.Time, bin time.Duration, bins int) []uint32 {
	q.mu.Lock()
	defer q.mu.Unlock()
	counts := make([]uint32, bins)
	for _, at := range q.arrivals {
		if b := int(at.Sub(start) / bin); b >= 0 && b < bins {
			counts[b]++
		}
	}
	return counts
}
