//go:build clients

package clients

import (
	"crypto/rand"
	"maps"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// Both applications allow 100 requests a minute for each X-User, and fail closed.
func TestTwoProcessesOfAnApplicationShareALimit(t *testing.T) {
	for _, app := range []struct{ name, runtime, file, limit, blockedKey string }{
		{"Express", "node", "node/app.cjs", "express-rate-limit", "rl:mallory"},
		{"Flask", "python3", "python/app.py", "limits", "LIMITS:LIMITER/mallory/hello/100/1/minute"},
	} {
		t.Run(app.name, func(t *testing.T) {
			c := startCluster(t)
			nodes, pauses := c.nodes, c.fleet.WatchPauses()
			var processes []string
			for i := range 2 { // each process prefers another node
				order := "NODES=" + nodes[i].Listener + "," + nodes[2].Listener + "," + nodes[1-i].Listener
				processes = append(processes, startServer(t, []string{order}, app.runtime, installed(t, app.file)))
			}

			admits100 := func() {
				t.Helper()
				want := map[int]int{http.StatusOK: 100, http.StatusTooManyRequests: 50}
				if got := send150(processes, rand.Text(), func() {}); !maps.Equal(got, want) {
					t.Fatalf("got the statuses %v, want %v", got, want)
				}
			}
			admits100()

			nodes[0].MustRun("key", "block", app.limit, app.blockedKey)
			if got := send150(processes[:1], "mallory", func() {}); got[http.StatusTooManyRequests] != 150 {
				t.Errorf("for a blocked key: got the statuses %v, want only 429", got)
			}

			// The killed node may lose its last counts, and a call that it had received may count twice.
			start := time.Now()
			got := send150(processes, "bob", nodes[0].Kill)
			t.Logf("statuses while a node is killed: %v", got)
			if got[http.StatusOK]+got[http.StatusTooManyRequests] != 150 || got[http.StatusOK] < 100-inFlight && !pauses.Since(start) {
				t.Error("requests failed, or too few were admitted")
			}
			admits100()

			nodes[1].Kill()
			nodes[2].Kill()
			if got := send150(processes, "dave", func() {}); got[http.StatusServiceUnavailable] != 150 {
				t.Errorf("without nodes: got the statuses %v, want only 503", got)
			}
		})
	}
}

const inFlight = 10

// send150 sends 150 requests to the processes in turn, inFlight at a time, and counts the statuses.
// It calls midway after the 30th request has started.
func send150(processes []string, user string, midway func()) map[int]int {
	client := &http.Client{Timeout: patience, Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	var (
		wg       sync.WaitGroup
		mu       sync.Mutex
		statuses = map[int]int{}
		slots    = make(chan struct{}, inFlight)
	)
	for i := range 150 {
		if i == 30 {
			midway()
		}
		slots <- struct{}{}
		wg.Go(func() {
			status := fleet.Get(client, "http://"+processes[i%len(processes)], http.Header{"X-User": {user}})
			<-slots
			mu.Lock()
			defer mu.Unlock()
			statuses[status]++
		})
	}
	wg.Wait()
	return statuses
}
