//go:build recovery

package recovery

import (
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

var hangUpRequests = flag.Int("hang-up-requests", 2000, "the number of requests in the search for leaked slots")

const (
	// proxyHoldTTL is the documented time after which the holds of a crashed node expire.
	proxyHoldTTL = 10 * time.Second
	// hangUpNoticed is long enough for the proxy to notice a hang-up, and too short for a hold to expire.
	hangUpNoticed = 4 * time.Second
)

func holdLimits(slots int) string {
	return fmt.Sprintf(`
key_limits:
  - {name: export, match: {path: /export/*}, per: {header: X-Key}, concurrent: %d}
  - {name: login, match: [{path: /login}, {path: /guess}], per: {header: X-Key}, limit: 5/15min, count_status: [401], ban: 1h}
`, slots)
}

func holdBackend(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/guess":
		w.WriteHeader(http.StatusUnauthorized)
	case "/export/stream":
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}
}

func TestHoldsAtTheProxiesOfThreeNodes(t *testing.T) {
	for _, s := range []keyShape{{3, false, true}, {3, true, false}} {
		t.Run(s.String(), func(t *testing.T) {
			f := newKeyFleetFor(t, s, holdLimits(4), http.HandlerFunc(holdBackend))
			f.pauses = f.WatchPauses()
			f.expect("30 parallel streams", f.openStreams(f.t.Context(), "dave", 30, f.members...), 4, 4)
			checkLogins(f)
			checkHangUps(f)
			checkChangesWithOpenHolds(f)
			checkCrashWithOpenHolds(f)
		})
	}
}

// get returns nil if there is no response.
func (f *keyFleet) get(ctx context.Context, n *fleet.Node, path, key string) *http.Response {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Listener+path, nil)
	r.Header.Set("X-Key", key)
	res, _ := f.client.Transport.RoundTrip(r)
	return res
}

// openStreams starts parallel streams at the nodes in turn. Those that are admitted last until ctx
// is done.
func (f *keyFleet) openStreams(ctx context.Context, key string, requests int, nodes ...*fleet.Node) codes {
	seen, responses := codes{}, make(chan *http.Response)
	for i := range requests {
		go func() { responses <- f.get(ctx, nodes[i%len(nodes)], "/export/stream", key) }()
	}
	for range requests {
		if res := <-responses; res == nil {
			seen[0]++
		} else {
			seen[res.StatusCode]++
		}
	}
	return seen
}

func checkLogins(f *keyFleet) {
	f.expect("correct logins in a row", f.burst(f.nginx+"/login", 30, 1, only("alice")), 30, 30)
	if seen := f.burst(f.nginx+"/guess", 40, 40, only("alice")); seen[401] != 5 || seen[429] != 35 {
		f.t.Errorf("40 parallel guesses: %v", seen)
	}
	for _, n := range f.members {
		var body []byte
		if res := f.get(f.t.Context(), n, "/login", "alice"); res != nil {
			body, _ = io.ReadAll(res.Body)
		}
		if !strings.Contains(string(body), `"cause":"banned"`) {
			f.t.Errorf("a login after the guesses, at %s: %s", n.Name, body)
		}
	}
	f.burst(f.nginx+"/guess", 4, 1, only("bob"))
	f.expect("correct logins with one attempt left", f.burst(f.nginx+"/login", 30, 1, only("bob")), 30, 30)
}

// checkHangUps abandons a quarter of the requests: before, during or after their admission.
func checkHangUps(f *keyFleet) {
	const clients, keys = 10, 100
	var running sync.WaitGroup
	var admitted, unanswered atomic.Int64
	for client := range clients {
		running.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(client)))
			for range *hangUpRequests / clients {
				path, patience := "/export/short", time.Minute
				if random.IntN(4) == 0 {
					patience = 100 * time.Microsecond << random.IntN(9)
					if random.IntN(4) == 0 {
						path = "/export/stream"
					}
				}
				ctx, hangUp := context.WithTimeout(f.t.Context(), patience)
				if res := f.get(ctx, f.members[random.IntN(3)], path, fmt.Sprint("busy", random.IntN(keys))); res == nil {
					unanswered.Add(1)
				} else {
					io.Copy(io.Discard, res.Body)
					if res.StatusCode == http.StatusOK {
						admitted.Add(1)
					}
				}
				hangUp()
			}
		})
	}
	running.Wait()
	f.t.Logf("of %d requests, %d were admitted and %d hung up before the response", *hangUpRequests, admitted.Load(), unanswered.Load())
	if admitted.Load() == 0 || unanswered.Load() == 0 {
		f.t.Errorf("the load had no admissions or no early hang-ups")
	}
	_ = rig.Sleep(f.t.Context(), hangUpNoticed)
	for k := range keys {
		ctx, hangUp := context.WithCancel(f.t.Context())
		if seen := f.openStreams(ctx, fmt.Sprint("busy", k), 5, f.members...); seen[http.StatusOK] != 4 {
			f.t.Errorf("five streams of key %d after the hang-ups: %v", k, seen)
		}
		hangUp()
	}
}

func (f *keyFleet) awaitSlots(slots int, nodes ...*fleet.Node) {
	for _, n := range nodes {
		f.Await(fmt.Sprint(n.Name, " allows ", slots), func() bool {
			ctx, hangUp := context.WithCancel(f.t.Context())
			defer hangUp()
			return f.openStreams(ctx, fmt.Sprint(rand.Uint64()), slots+1, n)[http.StatusOK] == slots
		})
	}
}

func checkChangesWithOpenHolds(f *keyFleet) {
	ctx, hangUp := context.WithCancel(f.t.Context())
	defer hangUp()
	other, canary := f.members[0], f.members[1]
	f.expect("streams before the changes", f.openStreams(ctx, "carol", 3, f.members...), 3, 3)
	f.reload(f.frame + holdLimits(6))
	f.awaitSlots(6, f.members...)
	other.MustRun("apply", "-f", f.File(holdLimits(5)), "--canary", canary.Name, "--trial", "20m")
	f.awaitSlots(5, canary)
	f.expect("streams at the canary", f.openStreams(ctx, "carol", 10, canary), 2, 2)
	f.expect("streams beside the canary", f.openStreams(ctx, "carol", 10, other), 1, 1)
	other.MustRun("change", "promote")
	f.awaitSlots(5, f.members...)
	hangUp()
	_ = rig.Sleep(f.t.Context(), hangUpNoticed)
	f.expect("streams after the changes", f.openStreams(f.t.Context(), "carol", 30, f.members...), 5, 5)
}

// checkCrashWithOpenHolds uses enough keys for the crashed node to own some of them. Each has five
// slots by now.
func checkCrashWithOpenHolds(f *keyFleet) {
	const keys = 12
	ctx, survivors, victim := f.t.Context(), f.members[:2], f.members[2]
	for k := range keys {
		f.expect("streams before the crash", f.openStreams(ctx, fmt.Sprint(k), 4, victim, victim, victim, survivors[k%2]), 4, 4)
	}
	_ = rig.Sleep(ctx, 400*time.Millisecond) // until the replicas have the holds
	victim.Kill()
	_ = rig.Sleep(ctx, proxyHoldTTL+time.Second)
	for k := range keys {
		f.expect("streams beside the one that has survived", f.openStreams(ctx, fmt.Sprint(k), 8, survivors...), 4, 4)
	}
	f.expect("the banned key", f.burst("http://"+survivors[0].Listener+"/login", 2, 1, only("alice")), 0, 0)
}
