//go:build floods

package cli

import (
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

const tenantNode = `cluster: {name: tenants, data_dir: %q}
gossip: {listen: %q, seeds: [%s], keys: [%q]}
usage: {names: true}
nodes: [{name: n0}, {name: n1}, {name: n2}, {name: n3}, {name: n4}]
budgets:
  - name: api
    limit: 520/s
    tenants: {named: [{name: limited, limit: 20/s}, {name: trial, allowances: [3000/month]}]}
listeners: [{name: edge, listen: %q, check: {enabled: true}, default: {budget: api}, trusted_peers: [127.0.0.0/8], tenant: {header: X-Key}}]
`

type tenantLoad struct {
	name      string
	perSecond int // requests per second sent to each listener
	listeners []string
}

// offer sends the loads and measures each tenant's admitted traffic after a warm-up.
func offer(t *testing.T, warm, counted time.Duration, loads ...tenantLoad) map[string]float64 {
	var mu sync.Mutex
	var senders sync.WaitGroup
	got, start := map[string]float64{}, time.Now()
	for _, l := range loads {
		for _, listener := range l.listeners {
			senders.Go(func() {
				transport := &http.Transport{}
				defer transport.CloseIdleConnections()
				r, _ := http.NewRequest(http.MethodGet, "http://"+listener+"/v1/check", nil)
				r.Header.Set("X-Key", l.name)
				for due := start; time.Since(start) < warm+counted; due = due.Add(time.Second / time.Duration(l.perSecond)) {
					time.Sleep(time.Until(due))
					if time.Since(due) > 2*time.Second {
						t.Errorf("the machine is too busy to offer the load of %s", l.name)
						return
					}
					resp, err := transport.RoundTrip(r)
					if err != nil {
						continue
					}
					_, _ = io.Copy(io.Discard, resp.Body)
					resp.Body.Close()
					if resp.StatusCode/100 == 2 && time.Since(start) >= warm {
						mu.Lock()
						got[l.name]++
						mu.Unlock()
					}
				}
			})
		}
	}
	senders.Wait()
	return got
}

// This test measures rates in real time, so it needs an otherwise idle machine.
func TestTenantsOverFiveProcesses(t *testing.T) {
	ports, err := rig.FreePorts("127.0.0.1", 10)
	if err != nil {
		t.Fatal(err)
	}
	dir, listeners, nodes := t.TempDir(), ports[5:], make([]*process, 5)
	key := rig.NewKey()
	start := func(flags ...string) {
		var all sync.WaitGroup
		for i := range nodes {
			text := fmt.Sprintf(tenantNode, fmt.Sprint(dir, "/", i), ports[i], `"`+strings.Join(ports[:5], `","`)+`"`, key, listeners[i])
			all.Go(func() { nodes[i] = launch(t, text, append([]string{"--node", fmt.Sprint("n", i)}, flags...)...) })
		}
		all.Wait()
		if t.Failed() {
			t.FailNow()
		}
	}
	start("--bootstrap")
	t.Log("dashboard: http://" + nodes[0].admin)
	got := offer(t, 10*time.Second, 30*time.Second,
		tenantLoad{"spread", 100, listeners}, tenantLoad{"b", 200, listeners[:1]}, tenantLoad{"loud", 400, listeners[:1]},
		tenantLoad{"d", 100, listeners[:2]}, tenantLoad{"e", 200, listeners[4:]}, tenantLoad{"limited", 20, listeners})
	t.Log(nodes[0].run("top"), nodes[0].run("explain", "--tenant", "spread"), nodes[0].run("explain", "api"))
	sum := got["spread"] + got["b"] + got["loud"] + got["d"] + got["e"]
	for _, name := range []string{"spread", "b", "loud", "d", "e"} {
		t.Logf("%s: %.2f %% of %.1f/s", name, 100*got[name]/sum, sum/30)
		if math.Abs(got[name]/sum-0.2) > 0.01 || sum < 0.97*500*30 {
			t.Fail()
		}
	}
	t.Logf("limited: %.1f/s", got["limited"]/30)
	if got["limited"] > 20*31 || got["limited"] < 19*30 {
		t.Fail()
	}

	before := offer(t, 0, 4*time.Second, tenantLoad{"trial", 60, listeners})["trial"]
	for _, p := range nodes {
		p.must(p.cmd.Process.Kill())
		_ = p.cmd.Wait()
	}
	start()
	after := offer(t, 0, 15*time.Second, tenantLoad{"trial", 300, listeners[:1]})["trial"]
	t.Logf("of 3000 a month: %v before all nodes were killed, %v after", before, after)
	if before+after > 3000 || before+after < 2000 {
		t.Fail()
	}
	t.Log(nodes[0].run("explain", "--tenant", "trial"))
}
