package frontend

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/atomicfile"
)

// This part hands a node's split to a proxy that sends the requests itself: Envoy, nginx
// or HAProxy.

const (
	weightPollEvery = 200 * time.Millisecond
	applyTimeout    = 10 * time.Second
)

// weightedServer is a backend with its fraction of the requests, which is 0 only if it is down.
type weightedServer struct {
	Name, Address string
	Weight        float64
}

// scaled returns an integer weight. A server that is up gets at least 1, so that the proxy can
// fail over to it without the node.
func (s weightedServer) scaled(scale float64) int {
	if s.Weight == 0 {
		return 0
	}
	return max(1, int(math.Round(s.Weight*scale)))
}

// weightedProxy is a receiver of weights.
type weightedProxy interface {
	// Apply changes nothing if the proxy has these weights already.
	Apply(context.Context, []weightedServer) error
}

// weightExporter keeps one proxy's weights up to date.
type weightExporter struct {
	Proxy   weightedProxy
	Servers []weightedServer
	// Weights returns the present weights in the order of Servers, or none if they are unknown.
	Weights func() []float64
	// Interval is the time between two updates. The loss of a server does not wait for it.
	Interval time.Duration

	err atomic.Pointer[error]
}

// Run exports until ctx ends. The proxy then keeps its last weights, as it does while all
// servers seem to be down.
func (e *weightExporter) Run(ctx context.Context) {
	ticker := time.NewTicker(weightPollEvery)
	defer ticker.Stop()
	servers := slices.Clone(e.Servers)
	var due time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		weights, anyUp, lost := e.Weights(), false, false
		for j, w := range weights {
			anyUp, lost = anyUp || w > 0, lost || w == 0 && servers[j].Weight > 0
		}
		if !anyUp || !lost && time.Now().Before(due) {
			continue
		}
		for j, w := range weights {
			servers[j].Weight = w
		}
		limited, cancel := context.WithTimeout(ctx, applyTimeout)
		e.err.Store(new(e.Proxy.Apply(limited, servers)))
		cancel()
		due = time.Now().Add(e.Interval)
	}
}

// Err returns the error of the last update. Any goroutine may call it.
func (e *weightExporter) Err() error {
	if err := e.err.Load(); err != nil {
		return *err
	}
	return nil
}

// replaceFile writes a file unless it has that content. It renames a new file, so that no reader
// sees half of it, and because Envoy watches only for renames.
func replaceFile(path string, content []byte) (changed bool, err error) {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
		return false, nil
	}
	if err := atomicfile.Publish(path, atomicfile.Bytes(content)); err != nil {
		return false, fmt.Errorf("%w; fix: let the node's user create files in that directory", err)
	}
	return true, nil
}
