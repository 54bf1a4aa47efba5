//go:build linux && frontends

package frontends

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// These tests fill a cache's pools of threads and connections.

// startMisses sends misses on connections of their own, and returns a function that waits for their statuses.
func (m *machine) startMisses(t *testing.T, host, headers string, count int) (wait func() map[int]int) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	statuses := map[int]int{}
	for range count {
		c, req := m.connect(t, false, host), m.cluster.origin.expect(caller{})
		wg.Go(func() {
			defer c.Close()
			got := c.visit(rawVisit{line: "GET " + req.path, host: host, headers: headers})
			mu.Lock()
			defer mu.Unlock()
			statuses[got.StatusCode]++
		})
	}
	return func() map[int]int {
		wg.Wait()
		return statuses
	}
}

// hitsDuring requests a stored page again and again while a function runs, and wants each response within a time.
func (m *machine) hitsDuring(t *testing.T, host string, within time.Duration, f func()) {
	hit := rawVisit{line: "GET /stored", host: host}
	m.visitRaw(t, hit)
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	var hits, failed int
	var slowest time.Duration
	for tick := time.Tick(50 * time.Millisecond); ; hits++ {
		select {
		case <-done:
			t.Logf("%d of %d hits failed, and the slowest took %s", failed, hits, slowest)
			if failed > 0 || slowest > within {
				t.Errorf("want every hit served within %s", within)
			}
			return
		case <-tick:
		}
		start := time.Now()
		if m.visitRaw(t, hit).StatusCode != http.StatusOK {
			failed++
		}
		slowest = max(slowest, time.Since(start))
	}
}

// The names are TestVarnishServesHitsThroughAFloodOfMisses/THREADS/CASE.
func TestVarnishServesHitsThroughAFloodOfMisses(t *testing.T) {
	const slow = delayHeader + ": 10s\r\n"
	shared, n := newComputer(t), newCustomerBase(t, 5, 5)
	calm, capped := domainName(0), domainName(4)
	for threads, poolSize := range map[int]int{100: 50, 10_000: 0} {
		t.Run(fmt.Sprint(threads), func(t *testing.T) {
			f := withProxy("varnish", varnishSite{cacheSetup: n.setup(), poolSize: poolSize})
			c, _ := startCDN(t, shared, n, f, 1, calm+",100000/s\n"+capped+",10/s\n")
			m := c.machines[0]
			flood := func(t *testing.T, host, headers string, count int) (statuses map[int]int) {
				m.hitsDuring(t, calm, 5*time.Second, func() {
					// Varnish itself drops connections that arrive faster than it starts threads.
					var waits []func() map[int]int
					for tick := time.Tick(10 * time.Millisecond); len(waits) < count/5; <-tick {
						waits = append(waits, m.startMisses(t, host, headers, 5))
					}
					statuses = map[int]int{}
					for _, wait := range waits {
						for status, n := range wait() {
							statuses[status] += n
						}
					}
				})
				t.Log("the misses got", statuses)
				return statuses
			}
			if threads == 100 {
				t.Run("slow-misses-that-fit", func(t *testing.T) {
					if got := flood(t, calm, slow, 35); got[http.StatusOK] != 35 {
						t.Error("Varnish alone serves them all")
					}
				})
				t.Run("waiting-at-the-node", func(t *testing.T) { flood(t, capped, "", 3*threads) })
			}
			t.Run("slow-origin", func(t *testing.T) {
				flood(t, calm, delayHeader+": "+fmt.Sprint(10*time.Second+time.Duration(threads)*3*time.Millisecond)+"\r\n", threads+threads/10)
				m.fetch(t, visitorOf(calm), "/afterwards")
			})
		})
	}
}

func TestASlowOriginUsesNoOtherOriginsConnectionsInTrafficServer(t *testing.T) {
	const most = 5
	n := newCustomerBase(t, 5, 5)
	files := map[string]string{"records.config": fmt.Sprintf("CONFIG proxy.config.http.per_server.connection.max INT %d\n", most)}
	c, _ := startCDN(t, newComputer(t), n, withProxy("trafficserver", trafficServerSite{cacheSetup: n.setup(), files: files}), 1, capsOf(n.customers, 1000))
	m, slow := c.machines[0], domainName(4)
	for range most {
		res, err := m.connect(t, false, slow).start(rawVisit{line: "GET /events", host: slow, headers: "Authorization: a\r\n"})
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("an open stream: got %v, %v", res, err)
		}
	}
	if got := m.visitRaw(t, rawVisit{line: "GET /", host: slow}); got.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("the slow origin's own limit has no effect: %s", got)
	}
	if got := m.visitRaw(t, rawVisit{line: "GET /", host: domainName(0)}); !strings.Contains(got.body, "origin 0 saw") {
		t.Errorf("another customer got %s", got)
	}
}

func TestTheSnippetAsksVarnishForItsThreads(t *testing.T) {
	m := startCluster(t, newComputer(t), withProxy("varnish", varnishSite{poolSize: 60}), 1, policy{limit: 1000}).machines[0]
	const generate = "PATH=$PWD/named:$PATH subak snippet varnish subak.yaml --from default.vcl"
	// The test's Varnish has a name, and the default one may be the machine's own.
	m.Write(t, "named/varnishadm", fmt.Sprintf("#!/bin/sh\nexec %s -t 5 -n %s \"$@\"\n", operator.Program(t, "varnishadm"), m.Path("varnish")))
	m.mustRun(t, "chmod +x named/varnishadm")
	if out, err := m.shell(generate); err != nil || !strings.Contains(out, ".max_connections = 48;") {
		t.Errorf("got %v and %.1500s", err, out)
	}
	m.killProxy()
	if out, err := m.shell(generate); err == nil || !strings.Contains(out, "with --threads") {
		t.Errorf("without Varnish, got %v and %.1500s", err, out)
	}
}
