//go:build pages

package pages

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/internal/admin/snippet"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/testbed/fleet"
)

// These tests repeat the scorecard's named cases on real nodes, at rates that two cores can send.

func TestTrafficOfTheHighestClassBorrowsBeforeAFlood(t *testing.T) {
	s := setup{
		nodes: 3, limit: 300, listener: byPath,
		budget: "classes: [{name: first, reserve: 20%}, {name: idle, reserve: 60%}, {name: second, reserve: 20%}]",
	}
	cluster, single := s.start(t)
	got, one := offer(t, cluster, single, func(at *site) (streams []load.Stream) {
		for node := range s.nodes {
			streams = append(streams, at.steady("first", node, 60))
		}
		for node := range s.nodes {
			streams = append(streams, at.steady("second", node, 200))
		}
		return streams
	})
	for name, r := range map[string]load.Report{cluster.name: got, single.name: one} {
		first := r.Sum(0, s.nodes, 1)
		t.Logf("%s: %d of the first class's %d requests were served", name, first.Admitted, first.Offered)
		if 100*first.Admitted < 99*first.Offered {
			t.Error("want 99 %")
		}
	}
}

// caller sends single requests of the first class, each from a new client, and records their outcomes.
type caller struct {
	t       *testing.T
	site    *site
	client  *http.Client
	clients atomic.Uint32

	mu              sync.Mutex
	served, refused []time.Duration // how long each request took
}

// newCaller starts a cluster, and returns once its buckets are full.
func newCaller(t *testing.T, s setup) *caller {
	t.Helper()
	c := &caller{t: t, site: s.launchReady(t), client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1024}}}
	t.Cleanup(c.client.CloseIdleConnections)
	t.Cleanup(func() { c.site.checkBound(t) })
	return c
}

func (c *caller) get(node int) (served bool) {
	req, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, "http://"+c.site.front(node)+"/first/item", nil)
	if err != nil {
		c.t.Error(err)
		return false
	}
	id := c.clients.Add(1)
	req.Header.Set("X-Forwarded-For", fmt.Sprintf("10.%d.%d.%d", byte(id>>16), byte(id>>8), byte(id)))
	began := time.Now()
	res, err := c.client.Do(req)
	if err != nil {
		c.t.Error(err)
		return false
	}
	_, _ = io.Copy(io.Discard, res.Body) // only the status matters
	_ = res.Body.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if res.StatusCode == http.StatusTooManyRequests {
		c.refused = append(c.refused, time.Since(began))
		return false
	}
	c.served = append(c.served, time.Since(began))
	return true
}

// pausingClient sends at most one request in each interval, and sleeps for a second after a refusal. It
// returns how many were served.
func pausingClient(interval, span time.Duration, send func() (served bool)) (served int) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for end := time.Now().Add(span); time.Now().Before(end); <-tick.C {
		if send() {
			served++
		} else {
			<-time.After(time.Second)
		}
	}
	return served
}

func TestTrafficInABatchThatFitsTheBucketIsServed(t *testing.T) {
	c := newCaller(t, setup{nodes: 7, limit: 3000, budget: twoClasses, listener: byPath})
	const batch = 1500
	fleet.Send(time.Now(), batch*20, 50*time.Millisecond, func(int) { c.get(3) })
	t.Logf("%d requests were served, and %d refused", len(c.served), len(c.refused))
	if len(c.refused) > 0 {
		t.Error("want no refusal")
	}
}

func TestTrafficOfWorkersThatPauseAfterARefusalUsesTheLimit(t *testing.T) {
	const limit, workers = 500, 16
	c := newCaller(t, setup{nodes: 7, limit: limit, budget: twoClasses, listener: byPath})
	var all sync.WaitGroup
	for range workers {
		all.Go(func() { pausingClient(workers*time.Second/(3*limit), measured, func() bool { return c.get(3) }) })
	}
	all.Wait()
	used := 100 * perSecond(uint64(len(c.served))) / limit
	t.Logf("%.0f %% of the limit was used", used)
	if used < 90 {
		t.Error("want 90 %")
	}
}

func TestTrafficOfAMovingFloodRarelyWaitsInVain(t *testing.T) {
	const limit, long = 200, 500 * time.Millisecond
	c := newCaller(t, setup{nodes: 7, limit: limit, budget: twoClasses, listener: byPath})
	const rate = 2 * limit
	fleet.Send(time.Now(), rate, measured, func(turn int) { c.get(turn / (2 * rate)) }) // it moves every 2 s
	short := func(took time.Duration) bool { return took < long }
	used := 100 * perSecond(uint64(len(c.served))) / limit
	served, refused := len(slices.DeleteFunc(c.served, short)), len(slices.DeleteFunc(c.refused, short))
	t.Logf("%.0f %% of the limit was used; after more than %s, %d requests were served and %d refused", used, long, served, refused)
	if used < 90 || 50*refused > served+refused {
		t.Error("want 90 % of the limit used, and at most 2 % of those requests refused")
	}
}

func TestTrafficThroughEnvoyGetsItsReserveBesideAFlood(t *testing.T) {
	s := setup{nodes: 5, limit: 100, budget: twoClasses, envoy: true}
	cluster := s.launchReady(t)
	timeout := generatedTimeout(t, s.policy("127.0.0.1:8081", ""))
	dial := func(node int, path string) func() bool {
		conn, err := grpc.NewClient(cluster.front(node), grpc.WithTransportCredentials(insecure.NewCredentials()))
		must(t, err)
		t.Cleanup(func() { must(t, conn.Close()) })
		request := &rlsv3.RateLimitRequest{
			Domain:      "edge",
			Descriptors: []*commonv3.RateLimitDescriptor{{Entries: []*commonv3.RateLimitDescriptor_Entry{{Key: "path", Value: path}}}},
		}
		return func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			res, err := rlsv3.NewRateLimitServiceClient(conn).ShouldRateLimit(ctx, request)
			if err != nil { // Envoy would let the request pass
				t.Error(err)
			}
			return res.GetOverallCode() == rlsv3.RateLimitResponse_OK
		}
	}
	flood, client := dial(1, "/second/item"), dial(0, "/first/item")
	var flooding sync.WaitGroup
	flooding.Go(func() { fleet.Send(time.Now(), 200, warmUp+measured, func(int) { flood() }) })
	<-time.After(warmUp)
	rate := perSecond(uint64(pausingClient(time.Second/30, measured, client)))
	flooding.Wait()
	t.Logf("the client got %.1f/s of 30/s", rate)
	if rate < 29 {
		t.Error("want 29/s")
	}
}

// generatedTimeout returns the timeout in the file that Subak generates for Envoy.
func generatedTimeout(t *testing.T, policy string) time.Duration {
	t.Helper()
	cfg, err := config.Parse("subak.yaml", []byte("cluster: {name: test, single: true}\nnodes: [{name: a}]\n"+policy))
	must(t, err)
	generated, err := snippet.Write("envoy", cfg, snippet.Options{})
	must(t, err)
	timeout, err := time.ParseDuration(regexp.MustCompile(` timeout: (\S+)`).FindStringSubmatch(generated.Text)[1])
	must(t, err)
	return timeout
}
