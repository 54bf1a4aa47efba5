//go:build linux && drill

package drill

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/drill"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

func TestMain(m *testing.M) {
	fleet.Main(m, wan.Isolate, func() error {
		rig.RaisePriority() // the session ends with the tests
		return nil
	})
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

func TestTheFileOfEveryJobPasses(t *testing.T) {
	for _, job := range scaffold.Jobs() {
		for name, flags := range map[string][]string{"one": nil, "three": {"--nodes=3"}, "auto": {"--nodes=3", "--auto"}} {
			t.Run(job.Name+"/"+name, func(t *testing.T) {
				dir := t.TempDir()
				for _, args := range [][]string{append([]string{"init", "-y", "--job", job.Name}, flags...), {"drill", "-c", scaffold.SharedFile}} {
					cmd := exec.CommandContext(t.Context(), rig.Subak(), args...)
					cmd.Dir, cmd.Env = dir, rig.CleanEnv()
					if out, err := cmd.CombinedOutput(); err != nil {
						t.Fatalf("subak %s: %v\n%s", args[0], err, out)
					}
				}
			})
		}
	}
}

func TestADrillAgreesWithRealProcesses(t *testing.T) {
	const head = "cluster: {name: shop, data_dir: data}\ngossip: {seeds: [\"127.0.0.1:7946\"]}\n"
	const classes = "classes: [{name: paid, reserve: 70%}, {name: free, reserve: 30%}]"
	for name, text := range map[string]string{
		"listed": "nodes: [{name: ams}, {name: iad}, {name: sin}]\nbudgets: [{name: api, limit: 30/s, " + classes + "}]\n" +
			"key_limits: [{name: per-key, per: {header: X-Api-Key}, limit: 200/min}]",
		"takeover": "nodes: [{name: ams, weight: 4}, {name: fra, weight: 3}, {name: gru, weight: 2}]\nbudgets: [{name: api, limit: 2400/min, takeover: 50%, " + classes + "}]",
		"auto":     "nodes: auto\nbudgets: [{name: api, limit: 50/s, " + classes + "}]",
	} {
		cfg := must(config.Parse(name, []byte(head+text)))(t)
		plan := must(drill.NewPlan(cfg, drill.Options{Seed: 1}))(t)
		report := must(plan.Run(t.Context(), nil))(t)
		for i, ph := range plan.Phases {
			t.Run(name+"/"+ph.Name, func(t *testing.T) {
				t.Parallel()
				c := newProcesses(t, plan)
				logLongestStall(t)
				for l, measured := range must(plan.RunPhase(t.Context(), &ph, c, &c.origin))(t) {
					compare(t, report.Limits[l].Name, report.Limits[l].Results[i], measured)
				}
			})
		}
	}
}

// logLongestStall shows whether the machine was too busy for the real processes, which explains a difference.
func logLongestStall(t *testing.T) {
	longest := make(chan time.Duration)
	go func() {
		most, last := time.Duration(0), time.Now()
		_ = rig.Every(t.Context(), 20*time.Millisecond, func() error { // until the test ends
			most, last = max(most, time.Since(last)), time.Now()
			return nil
		})
		longest <- most
	}()
	t.Cleanup(func() { t.Logf("this process stalled for up to %v", (<-longest).Round(time.Millisecond)) })
}

// compare allows 5 points: of the central limiter's rate, and of the first class's requests.
func compare(t *testing.T, limit string, drilled, measured drill.Result) {
	points := func(r drill.Result) (rate, served float64) {
		return 100 * r.Rate / r.CentralRate, 100 * float64(r.FirstClass.Served) / float64(r.FirstClass.Sent)
	}
	rate, served := points(drilled)
	realRate, realServed := points(measured)
	t.Logf("%s: rate %.1f, real %.1f; first class %.1f, real %.1f", limit, rate, realRate, served, realServed)
	if !(math.Abs(rate-realRate) <= 5 && math.Abs(served-realServed) <= 5) {
		t.Errorf("%s: the drill is off by more than 5 points", limit)
	}
}

// processes is a drill.Cluster of real nodes, each on its own host. The last host has the origin.
type processes struct {
	plan    *drill.Plan
	net     *wan.Net
	nodes   []*rig.Node
	machine drill.Machine
	origin  drill.Origin
}

func newProcesses(t *testing.T, plan *drill.Plan) *processes {
	names := plan.Names()
	c := &processes{plan: plan, net: must(wan.New(wan.Config{Hosts: append(plan.Names(), "origin"), Seed: 1}))(t)}
	t.Cleanup(func() {
		if err := c.net.Close(); err != nil {
			t.Error(err)
		}
	})
	r := must(rig.New("drill-"))(t)
	t.Cleanup(func() { r.Close(0) })
	for i, name := range names {
		c.nodes = append(c.nodes, must(r.Node(name, "", 5*time.Second))(t))
		c.machine.Gossip = append(c.machine.Gossip, netip.AddrPortFrom(c.net.Hosts()[i].V4, 7946).String())
	}
	host := c.net.Hosts()[len(names)]
	l := must(host.Listen("tcp", netip.AddrPortFrom(host.V4, 80).String()))(t)
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { c.origin.Arrive(r) })}
	go func() { _ = server.Serve(l) }() // until it is closed
	t.Cleanup(func() { _ = server.Close() })
	c.machine.Proxy, c.machine.Origin = "127.0.0.1:8080", "http://"+l.Addr().String()
	c.Disturb(nil, 0)
	return c
}

func (c *processes) Start(i int, first bool) error {
	n, m := c.nodes[i], c.machine
	m.Admin, m.DataDir, m.First = n.AdminAddress, n.DataDir, first
	text, err := c.plan.File(i, m)
	if err != nil {
		return err
	}
	if err := n.Configure(string(text)); err != nil {
		return err
	}
	return n.Launch(rig.Launch{Path: rig.Subak(), Args: []string{"run", "-c", n.File}, Start: c.net.Hosts()[i].Start})
}

func (c *processes) Ready(i int) bool { return c.nodes[i].Ready() }

func (c *processes) Stop(i int) error {
	if c.nodes[i].Process().Stop(time.Minute) {
		return fmt.Errorf("%s did not stop", c.nodes[i].Name)
	}
	return nil
}

func (c *processes) Kill(i int) error {
	c.nodes[i].Kill()
	return nil
}

func (c *processes) Disturb(isolated []int, loss float64) {
	c.net.Set(func(from, to int, r *wan.Rule) {
		if max(from, to) < len(c.nodes) {
			*r = wan.Rule{Delay: time.Duration(c.plan.Delay[from][to]), Loss: int64(loss * 1e6), Block: slices.Contains(isolated, from) != slices.Contains(isolated, to)}
		}
	})
}

func (c *processes) Dial(ctx context.Context, i int) (net.Conn, error) {
	return c.net.Hosts()[i].DialContext(ctx, "tcp", c.machine.Proxy)
}
