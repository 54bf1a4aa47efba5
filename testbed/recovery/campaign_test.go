//go:build recovery

package recovery

import (
	"cmp"
	"flag"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/chaos/nodes"
	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/testbed/fleet"
)

var campaignSeed = flag.Uint64("campaign-seed", 0, "the seed of the campaign on real processes, instead of the usual ones") //nolint:gochecknoglobals // a flag

func TestCampaignOnRealProcesses(t *testing.T) {
	t.Parallel()
	runCampaign(t, nodes.GenerateShort(cmp.Or(*campaignSeed, 1)), "")
}

func TestCampaignBesideTheLastRelease(t *testing.T) {
	t.Parallel()
	runCampaign(t, nodes.GenerateShort(cmp.Or(*campaignSeed, 2)), fleet.Released(t))
}

func runCampaign(t *testing.T, plan *nodes.Plan, release string) {
	t.Log(plan)
	c := &processes{Fleet: fleet.New(t, ""), t: t, transport: &http.Transport{MaxIdleConnsPerHost: 8}, release: release, released: map[int]bool{}}
	t.Cleanup(c.transport.CloseIdleConnections)
	for machine := range plan.Nodes {
		c.nodes, c.limitAPIs = append(c.nodes, c.Node(history.Name(machine))), append(c.limitAPIs, c.FreeAddress())
	}
	pauses := c.WatchPauses()
	h, err := nodes.Run(plan, c)
	c.check(err)
	for _, p := range pauses.Seen() {
		h.Stalls = append(h.Stalls, history.Span{Sent: p.From, Done: p.To})
	}
	t.Logf("%d requests, %d readings, %d overrides, %d exports and %d bills; the machine caused %d pauses", len(h.Requests), len(h.Readings), len(h.Overrides), len(h.Exports), len(h.Bills), len(h.Stalls))
	if len(h.Requests) == 0 || len(h.Readings) == 0 || len(h.Exports) == 0 {
		t.Error("the run has nothing to check")
	}
	for _, v := range h.Check() {
		t.Errorf("%s\n%s", &v, h.Explain(v))
	}
}

// processes implements [nodes.Cluster] with real processes on loopback.
type processes struct {
	*fleet.Fleet
	t         *testing.T
	nodes     []*fleet.Node
	limitAPIs []string // addresses, by machine
	transport *http.Transport
	release   string       // the binary of a release, or "" to run only the current build
	released  map[int]bool // for each machine, whether its last process ran the release
}

func (c *processes) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// Start starts a node. In a mixed-version run, node b begins on the last release, and every restart
// switches a node to the other version.
func (c *processes) Start(machine int, config string) {
	// On a busy machine, loopback latency may exceed the default time that a node waits for a key's
	// owner.
	o := fleet.Options{Disk: true, Flags: []string{"--node-key-wait", "1s"}}
	was, ran := c.released[machine]
	if c.released[machine] = c.release != "" && (ran && !was || !ran && machine == 1); c.released[machine] {
		o.Binary = c.release
	}
	c.Config = strings.Replace(config, "$LIMIT_API", c.limitAPIs[machine], 1)
	c.nodes[machine].Start(o)
}

func (c *processes) Reload(machine int, config string) {
	c.nodes[machine].Reload(strings.Replace(config, "$LIMIT_API", c.limitAPIs[machine], 1))
}

func (c *processes) Stop(set history.Set) {
	var some []*fleet.Node
	for machine := range set.Each {
		some = append(some, c.nodes[machine])
	}
	for i, code := range c.Fleet.Stop(2*time.Minute, some...) {
		if code != 0 {
			c.t.Errorf("%s exits with %d", some[i].Name, code)
		}
	}
}

func (c *processes) Kill(set history.Set) {
	for machine := range set.Each {
		c.nodes[machine].Kill()
	}
}

func (c *processes) Pause(machine int, paused bool) {
	p := c.nodes[machine].Process()
	if paused {
		c.check(p.Pause())
	} else {
		c.check(p.Resume())
	}
}

func (c *processes) Cut(int, int, bool) { c.t.Fatal("processes on loopback cannot be partitioned") }

func (c *processes) Drop(int) { c.t.Fatal("loopback loses no packets") }

func (c *processes) FillDisk(int, bool) { c.t.Fatal("the processes share one file system") }

func (c *processes) HangDisk(int, bool) { c.t.Fatal("the processes share one file system") }

func (c *processes) Replace(int) { c.t.Fatal("the processes share one address") }

func (c *processes) Move(int, bool) { c.t.Fatal("the processes share one address") }

func (c *processes) Block(int, bool, bool) { c.t.Fatal("loopback has no firewall") }

func (c *processes) LimitAPI(machine int) string  { return c.limitAPIs[machine] }
func (c *processes) DataDir(machine int) string   { return c.nodes[machine].DataDir }
func (c *processes) Transport() http.RoundTripper { return c.transport }
func (c *processes) Listener(machine int) string  { return c.nodes[machine].Listener }
func (c *processes) Admin(machine int) string     { return c.nodes[machine].AdminAddress }

func (c *processes) ServeBackend(h http.Handler) string {
	server := httptest.NewServer(h)
	c.t.Cleanup(server.Close)
	return server.URL
}
