package rig

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// testConfig returns a loopback cluster with short timers. All nodes but the last are initial
// members.
func testConfig(t *testing.T, nodes int) ClusterConfig {
	t.Helper()
	origin := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(origin.Close)
	cfg := ClusterConfig{
		Binary: Subak(), Origin: origin.Listener.Addr().String(),
		Limit: 1000, Burst: 500 * time.Millisecond, Insurance: 100_000,
		Classes: []Class{{"confirmed", 600_000}, {"uncleared", 400_000}},
		Tick:    50 * time.Millisecond, Term: 400 * time.Millisecond, Profile: "local",
	}
	for i := range nodes {
		cfg.Nodes = append(cfg.Nodes, ClusterNode{
			Name: fmt.Sprintf("n%d", i), Weight: int64(i + 1), Absent: i > 0 && i == nodes-1,
		})
	}
	return cfg
}

func newClusterRig(t *testing.T) *Rig {
	r, err := New("sbk")
	must(t, err)
	t.Cleanup(func() { r.Close(0) })
	return r
}

func newCluster(t *testing.T, cfg ClusterConfig) *Cluster {
	t.Helper()
	c, err := NewCluster(newClusterRig(t), cfg)
	must(t, err)
	return c
}

// soon returns a context whose timeout is long enough that only a real failure reaches it.
func soon(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// run returns a cluster whose initial members are up.
func run(t *testing.T, cfg ClusterConfig) *Cluster { return up(t, newCluster(t, cfg)) }

func up(t *testing.T, c *Cluster) *Cluster {
	t.Helper()
	for _, i := range c.Roster() {
		must(t, c.Start(i))
	}
	must(t, c.AwaitReady(soon(t), nil, nil))
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// until waits until a condition holds.
func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	ctx := soon(t)
	for !holds() {
		if Sleep(ctx, 10*time.Millisecond) != nil {
			t.Fatalf("never: %s", what)
		}
	}
}
