//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/internal/sim/rig"
)

// requestHeader has a request's own path, which tells it from others that go to the same URL.
const requestHeader = "X-Request"

// statusHeader has the status with which the origin responds, if that is not 200.
const statusHeader = "X-Status"

// delayHeader has the time that the origin takes to respond.
const delayHeader = "X-Delay"

// sizeHeader has the size of the origin's response in bytes, and costHeader the cost that it states in X-Cost.
const (
	sizeHeader = "X-Size"
	costHeader = "X-Work"
)

// origin is the service that a cluster protects. It records when each request arrives. The zero value
// is ready, and is safe for concurrent use.
type origin struct {
	mu       sync.Mutex // guards what follows
	expected int
	arrivals map[string][]time.Time // by path; a proxy or client may send a request again
}

// expect returns a request that the origin can tell from all others.
func (o *origin) expect(from caller) *request {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.expected++
	from.key = cmp.Or(from.key, fmt.Sprint("key-", o.expected))
	return &request{caller: from, path: fmt.Sprint("/item/", o.expected)}
}

func (o *origin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if delay, err := time.ParseDuration(r.Header.Get(delayHeader)); err == nil {
		rig.Sleep(r.Context(), delay)
	}
	switch folder, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/"); folder {
	case "pictures":
		w.Header().Set("Cache-Control", "max-age=3600")
	case "news":
		w.Header().Set("Cache-Control", "max-age=1, stale-while-revalidate=3600, stale-if-error=3600")
		fmt.Fprint(w, "The news") // Traffic Server drops a stale page that is empty
	case "sign-in":
		w.Header().Set("Subak-Clear", "true")
	}
	if cost := r.Header.Get(costHeader); cost != "" {
		w.Header().Set("X-Cost", cost)
	}
	if size, err := strconv.Atoi(r.Header.Get(sizeHeader)); err == nil {
		defer func() { _, _ = w.Write(make([]byte, size)) }() // without the lock, because the client may be slow
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.arrivals == nil {
		o.arrivals = map[string][]time.Time{}
	}
	path := cmp.Or(r.Header.Get(requestHeader), r.URL.Path)
	o.arrivals[path] = append(o.arrivals[path], time.Now())
	if status, err := strconv.Atoi(r.Header.Get(statusHeader)); err == nil {
		w.WriteHeader(status)
	}
}

func (o *origin) arrivalsOf(r *request) []time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.arrivals[r.path])
}

// excess returns the most requests that any window admitted beyond the limit, and that window's length.
// A request was admitted between its start and its arrival, so no delay can raise the result.
func excess(requests traffic, limit int) (most float64, window time.Duration) {
	var admitted []bound.Exchange
	for _, r := range requests {
		for _, at := range r.arrivals {
			admitted = append(admitted, bound.Exchange{Sent: r.sent, Received: at})
		}
	}
	slices.SortFunc(admitted, func(a, b bound.Exchange) int { return a.Received.Compare(b.Received) })
	return bound.Excess(admitted, float64(limit))
}
