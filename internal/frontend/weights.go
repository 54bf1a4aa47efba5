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

// This file exports a node's backend weights to a proxy that forwards the requests itself: Envoy,
// nginx or HAProxy.

const (
	weightPollEvery = 200 * time.Millisecond
	applyTimeout    = 10 * time.Second
)

// weightedServer is a backend with its fraction of the requests, which is 0 only if it is down.
type weightedServer struct {
	Name, Address string
	Weight        float64
}

// scaled returns the weight multiplied by the given factor, as an integer. A server that is up gets
// at least 1, so that the proxy can fail over to it without the node's help.
func (s weightedServer) scaled(scale float64) int {
	if s.Weight == 0 {
		return 0
	}
	return max(1, int(math.Round(s.Weight*scale)))
}

// weightedProxy is a proxy whose backend weights can be set.
type weightedProxy interface {
	// Apply sets the weights. It changes nothing if the proxy already has them.
	Apply(context.Context, []weightedServer) error
}

// weightExporter keeps one proxy's weights up to date.
type weightExporter struct {
	Proxy   weightedProxy
	Servers []weightedServer
	// Weights returns the current weights in the order of Servers, or an empty slice if they are
	// unknown.
	Weights func() []float64
	// Interval is the time between two updates. When a server goes down, the update is sent without
	// waiting for the interval.
	Interval time.Duration

	err atomic.Pointer[error]
}

// Run exports the weights until ctx ends. The proxy keeps its last weights after that, and also
// while all servers appear to be down.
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
		weights := e.Weights()
		anyUp := false
		lost := false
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

// replaceFile writes a file unless it already has the given content. It renames a temporary file,
// so that readers never see a partial file, and because Envoy watches only for renames.
func replaceFile(path string, content []byte) (changed bool, err error) {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
		return false, nil
	}
	if err := atomicfile.Publish(path, atomicfile.Bytes(content)); err != nil {
		return false, fmt.Errorf("%w; fix: let the node's user create files in that directory", err)
	}
	return true, nil
}
