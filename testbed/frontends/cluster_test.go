//go:build linux && frontends

package frontends

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

// The machines, by the place that they have on three continents.
const (
	amsterdam = iota
	frankfurt
	newYork
	chicago
	singapore
	machines
)

// distance is a set of round trip times between the machines.
type distance struct {
	name, title string
	millis      [machines][machines]int
}

func distances() []distance {
	return []distance{
		{name: "near", title: "One data centre"},
		{name: "far", title: "Three continents", millis: [machines][machines]int{
			{0, 8, 80, 95, 165},
			{8, 0, 85, 100, 160},
			{80, 85, 0, 20, 230},
			{95, 100, 20, 0, 210},
			{165, 160, 230, 210, 0},
		}},
	}
}

// deployment says where a cluster enforces its policy.
type deployment struct {
	computer *computer
	distance distance
	frontend frontend
	// generator is the executable that writes the proxies' files.
	generator string
	// size is the number of machines, if that is not five.
	size int
}

func clusterSizes() map[string]int { return map[string]int{"one": 1, "five": machines} }

// cluster is five machines and their origin. It may outlive the test that starts it, so its owner
// must close it, even if the start fails.
type cluster struct {
	deployment
	policy policy
	owner  *testing.T // a test that outlasts the cluster

	network  *wan.Net
	origin   origin
	machines []*machine
	cleanups []func()
}

// newCluster returns a cluster in one data centre, which is closed when the test ends.
func newCluster(t *testing.T, shared *computer, f frontend, size int, p policy) *cluster {
	d := deployment{computer: shared, distance: distances()[0], frontend: f, generator: cmp.Or(*snippetsFlag, fleet.Binary()), size: size}
	c := &cluster{deployment: d, policy: p, owner: t}
	t.Cleanup(c.close)
	return c
}

func startCluster(t *testing.T, shared *computer, f frontend, size int, p policy) *cluster {
	c := newCluster(t, shared, f, size, p)
	c.start(t)
	return c
}

// start returns when every node is ready and every frontend serves.
func (c *cluster) start(t *testing.T) {
	t.Helper()
	c.launch(t)
	for _, m := range c.machines {
		m.awaitReady(t)
	}
}

// launch starts all processes.
func (c *cluster) launch(t *testing.T) {
	t.Helper()
	network, err := wan.New(wan.Config{Hosts: []string{"ams", "fra", "nyc", "chi", "sin"}})
	must(t, err)
	c.network = network
	c.onClose(func() { network.Close() })
	network.Set(func(from, to int, rule *wan.Rule) {
		rule.Delay = time.Duration(c.distance.millis[from][to]) * time.Millisecond / 2
	})

	hosts := network.Hosts()[:cmp.Or(c.size, machines)]
	files, starts := c.initialize(t, hosts)
	for i, host := range hosts {
		m := newMachine(t, c, host)
		c.machines = append(c.machines, m)
		m.CopyFrom(t, files)
		m.generator = c.generator
		m.installNode(t, starts[i])
		m.startNode(t)
	}
	for _, m := range c.machines {
		m.installFrontend(t)
	}
}

// initialize runs subak init. It returns the machine with its files, and the command that starts each node.
func (c *cluster) initialize(t *testing.T, hosts []*wan.Host) (workstation *fleet.Machine, starts []string) {
	var nodes []string
	for _, host := range hosts {
		nodes = append(nodes, host.Name+"="+host.V4.String())
	}
	flags := append(c.policy.initFlags(), "--nodes", strings.Join(nodes, ","))
	if c.frontend.initProxy != "" {
		flags = append(flags, "--proxy", c.frontend.initProxy)
	}
	flags = append(flags, c.frontend.initFlags...)
	workstation = fleet.NewMachine(t, "workstation", nil)
	if c.policy.domains != "" {
		workstation.Write(t, scaffold.DomainFile, c.policy.domains)
	}
	starts = workstation.Init(t, flags...).Starts()
	file := c.policy.complete(t, workstation.Read(t, scaffold.SharedFile))
	if c.frontend.edit != nil {
		file = c.frontend.edit(t, file)
	}
	workstation.Write(t, scaffold.SharedFile, file)
	return workstation, starts
}

// report logs the end of each process's log.
func (c *cluster) report(t *testing.T) {
	for _, m := range c.machines {
		m.Report(t)
	}
}

func (c *cluster) onClose(f func()) { c.cleanups = append(c.cleanups, f) }

func (c *cluster) close() {
	for _, f := range slices.Backward(c.cleanups) {
		f()
	}
}
