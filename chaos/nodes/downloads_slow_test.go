//go:build slow

package nodes

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// edgeCluster runs the files of "subak init --job edge", with a cap of 10/s for each domain.
type edgeCluster struct {
	*virtual
	client *http.Client
}

func withEdge(t *testing.T, nodes int, roundTrip time.Duration, test func(*testing.T, edgeCluster)) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var p Plan
		p.Nodes, p.Disks = nodes, true
		v := newVirtual(t, &p, root, slog.DiscardHandler)
		defer v.close()
		v.net.Change(func() { v.net.delay = roundTrip / 2 })
		file := v.useInitFiles(initJobNamed("edge"), false)
		// All virtual clients have one address.
		file = strings.Replace(file, "connections_per_client: 2000", "connections_per_client: 20000", 1)
		// A single node gossips on the loopback address, which useInitFiles takes for the listener's.
		file = strings.Replace(file, "gossip: {listen: $LISTENER", fmt.Sprintf("gossip: {listen: %q", gossipAddress(0)), 1)
		for machine := range nodes {
			v.Start(machine, file+bootstrapLine)
		}
		awaitWithin(t, time.Minute, "all nodes are ready members", func() bool {
			return !slices.ContainsFunc(v.processes, func(p *process) bool {
				s := p.node.Status()
				return !s.Ready || len(s.Members) < nodes
			})
		})
		if nodes > 1 { // a single node is tested from its first moment
			time.Sleep(10 * time.Second) // until the owners use the parts of all nodes
		}
		e := withNewClient(v)
		defer e.client.CloseIdleConnections()
		test(t, e)
	})
}

func withNewClient(v *virtual) edgeCluster {
	return edgeCluster{v, &http.Client{Transport: &http.Transport{DialContext: v.net.Dial, MaxIdleConnsPerHost: 10_000}}}
}

// get returns the status of a response, or 0, and whether it is the challenge.
func (e edgeCluster) get(ctx context.Context, machine, domain int, header http.Header) (status int, challenged bool) {
	r, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+e.Listener(machine), nil)
	r.Host, r.Header = domainOf(domain), header
	res, err := e.client.Do(r)
	if err != nil {
		return 0, false
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return res.StatusCode, strings.Contains(string(body), `data-token="challenge`)
}

func navigation() http.Header { return http.Header{"Accept": {"text/html"}} }

// download requests slices of domain 0 one after the other, each with the visitor's header, as nginx does.
// It returns how many have arrived before the first refusal.
func (e edgeCluster) download(machine, slices int, header http.Header) (arrived int) {
	for ; arrived < slices; arrived++ {
		header.Set("Range", fmt.Sprintf("bytes=%d-%d", arrived<<20, (arrived+1)<<20-1))
		if status, _ := e.get(e.t.Context(), machine, 0, header); status != http.StatusOK {
			break
		}
	}
	return arrived
}

// page requests resources all at once, and returns how many have arrived.
func (e edgeCluster) page(machine, domain, resources int) int {
	var arrived atomic.Int64
	var all sync.WaitGroup
	for range resources {
		all.Go(func() {
			if status, _ := e.get(e.t.Context(), machine, domain, http.Header{}); status == http.StatusOK {
				arrived.Add(1)
			}
		})
	}
	all.Wait()
	return int(arrived.Load())
}

// flood opens connections to each machine for each domain. Each sends its next request after a response.
func (e edgeCluster) flood(machines, domains, connections int) (stop func()) {
	e = withNewClient(e.virtual) // the node pauses these connections, so a visitor must not reuse one
	ctx, cancel := context.WithCancel(e.t.Context())
	var all sync.WaitGroup
	for i := range machines * domains * connections {
		all.Go(func() {
			for ctx.Err() == nil {
				pause := 20 * time.Millisecond
				if status, _ := e.get(ctx, i%machines, i/machines%domains, http.Header{}); status != http.StatusOK && connections > 1 {
					pause = time.Second // saves CPU time
				}
				time.Sleep(pause)
			}
		})
	}
	return func() {
		cancel()
		all.Wait()
		e.client.CloseIdleConnections()
	}
}

func TestLongDownloadsAreSlowButWhole(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes     int
		roundTrip time.Duration
		at        []int // the machine of each download
		slices    int
		byLink    bool
	}{
		"one node":                {nodes: 1, at: []int{0}, slices: 200},
		"a link in a browser":     {nodes: 1, at: []int{0}, slices: 200, byLink: true},
		"three players with both": {nodes: 1, at: []int{0, 0, 0, 0, 0, 0}, slices: 50},
		"three nodes":             {nodes: 3, at: []int{0, 1, 2}, slices: 350},
		"three distant nodes":     {nodes: 3, roundTrip: 150 * time.Millisecond, at: []int{0, 1, 2}, slices: 350},
	} {
		t.Run(name, func(t *testing.T) {
			withEdge(t, tc.nodes, tc.roundTrip, func(t *testing.T, e edgeCluster) {
				began := time.Now()
				var all sync.WaitGroup
				for _, machine := range tc.at {
					all.Go(func() {
						header := http.Header{}
						if tc.byLink {
							header = navigation()
						}
						if got := e.download(machine, tc.slices, header); got != tc.slices {
							t.Errorf("at node %d, %d of %d slices arrived", machine, got, tc.slices)
						}
					})
				}
				all.Wait()
				atCap := time.Duration(len(tc.at)*tc.slices) * time.Second / 10
				if took := time.Since(began); !t.Failed() && (took < atCap-2*time.Second || took > atCap*3/2) {
					t.Errorf("the downloads took %v, and the cap allows them in %v", took, atCap)
				}
			})
		})
	}
}

// The flood of the guide has one connection at each of two nodes, so it resembles two downloads.
func TestASequentialFloodIsChallengedAndPagesStillArrive(t *testing.T) {
	withEdge(t, 3, 0, func(t *testing.T, e edgeCluster) {
		defer e.flood(2, 1, 1)()
		time.Sleep(16 * time.Second)
		for range 20 {
			if status, challenged := e.get(t.Context(), 2, 0, navigation()); !challenged {
				t.Fatalf("a browser got status %d, and no challenge", status)
			}
			time.Sleep(37 * time.Millisecond)
		}
		for machine := range 3 {
			began := time.Now()
			if got := e.page(machine, 0, 60); got != 60 || time.Since(began) > 8*time.Second {
				t.Errorf("at node %d, %d of 60 resources arrived in %v", machine, got, time.Since(began))
			}
			time.Sleep(2 * time.Second)
		}
	})
}

// These floods would fill the node's queue, although each has fewer connections than a page may queue.
func TestFloodsAtFiftyDomainsDelayNoOtherDomain(t *testing.T) {
	withEdge(t, 1, 0, func(t *testing.T, e edgeCluster) {
		defer e.flood(1, 50, 90)()
		time.Sleep(7 * time.Second)
		began := time.Now()
		status, _ := e.get(t.Context(), 0, 0, http.Header{})
		if time.Since(began) > 0 {
			t.Errorf("a flooded domain responded with %d after %v", status, time.Since(began))
		}
		if got := e.page(0, 50, 120); got != 120 || time.Since(began) > 13*time.Second {
			t.Errorf("%d of 120 resources arrived in %v", got, time.Since(began))
		}
	})
}

func TestPagesAtSeveralNodesShareTheCap(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, 80 * time.Millisecond, 250 * time.Millisecond} {
		withEdge(t, 3, roundTrip, func(t *testing.T, e edgeCluster) {
			began := time.Now()
			var all sync.WaitGroup
			for machine := range 3 {
				all.Go(func() {
					got := e.page(machine, 0, 40)
					if took := time.Since(began); got != 40 || took > 14*time.Second {
						t.Errorf("%v apart, %d of 40 resources arrived at node %d in %v", roundTrip, got, machine, took)
					}
				})
			}
			all.Wait()
		})
	}
}

// No node has a long queue here, so only the requests of all nodes together show the flood.
func TestAFloodThatIsSpreadOverNodesIsChallengedAfterAPage(t *testing.T) {
	withEdge(t, 5, 80*time.Millisecond, func(t *testing.T, e edgeCluster) {
		defer e.flood(5, 1, 15)()
		time.Sleep(8 * time.Second) // 75 requests queue at once, and then 10 each second
		for i := range 50 {
			if status, challenged := e.get(t.Context(), i%5, 0, navigation()); !challenged {
				t.Fatalf("a browser got status %d, and no challenge", status)
			}
			time.Sleep(7 * time.Millisecond)
		}
	})
}
