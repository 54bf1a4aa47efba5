//go:build linux && idle

package idle

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

func TestMain(m *testing.M) { fleet.Main(m, wan.Isolate) }

// plan describes a cluster.
type plan struct {
	binary  string // by default, that of this source
	nodes   int
	edge    bool // the job edge instead of a budget
	budgets int  // further ones
	byName  bool // the seed is one name for all nodes, instead of three addresses
}

// cluster is a set of nodes that are ready.
type cluster struct {
	t      *testing.T
	nodes  []*fleet.Node
	formed time.Duration
}

func address(node int) string { return fmt.Sprintf("127.0.1.%d", node+1) }

// start starts all nodes at once, and changes only the addresses in their files.
func start(t *testing.T, p plan) *cluster {
	binary := cmp.Or(p.binary, fleet.Binary())
	workstation, f := fleet.NewMachine(t, "workstation", nil), fleet.New(t, "")
	f.Patience = 2 * time.Minute
	var machines []string
	for i, name := range fleet.Names(p.nodes) {
		f.Add(name, "")
		machines = append(machines, fmt.Sprintf("%s=10.0.0.%d", name, i+1))
	}
	job := []string{"--limit", "1000/s"}
	if p.edge {
		job = []string{"--job", "edge"}
	}
	workstation.Install(t, binary)
	workstation.Init(t, append(job, "--nodes", strings.Join(machines, ","), "--backend", "http://"+f.FreeAddress())...)
	budgets := "\nbudgets:\n"
	for i := range p.budgets {
		budgets += fmt.Sprintf("  - {name: other%d, limit: 1000/s}\n", i)
	}
	seeds := fmt.Sprintf("%s:7946,%s:7946,%s:7946", address(0), address(1), address(2))
	if p.byName {
		seeds = nameAll(t, p.nodes) + ":7946"
	}
	began := time.Now()
	for i, n := range f.Nodes() {
		local := strings.NewReplacer("0.0.0.0:8080", n.Listener, "\nbudgets:\n", budgets)
		own := workstation.Write(t, n.Name+".yaml", local.Replace(workstation.Read(t, "subak.yaml")))
		// With Args, the fleet sends no probes, which would cost CPU time.
		n.Launch(fleet.Options{Binary: binary, Args: []string{
			"run", "--config", own, "--node", n.Name, "--bootstrap", "--cluster-data-dir", n.DataDir,
			"--gossip-listen", address(i) + ":7946", "--gossip-seeds", seeds, "--admin-listen", n.AdminAddress,
		}})
	}
	f.AwaitReady(f.Nodes()...)
	c := &cluster{t: t, nodes: f.Nodes(), formed: time.Since(began)}
	t.Logf("%d nodes are ready after %.1f s", p.nodes, c.formed.Seconds())
	return c
}

// nameAll makes one name resolve to all nodes, in this namespace's own view of /etc/hosts.
func nameAll(t *testing.T, nodes int) (name string) {
	name = "nodes.test"
	var hosts strings.Builder
	for i := range nodes {
		fmt.Fprintln(&hosts, address(i), name)
	}
	file := filepath.Join(t.TempDir(), "hosts")
	must(t, os.WriteFile(file, []byte(hosts.String()), 0o600))
	must(t, syscall.Mount(file, "/etc/hosts", "", syscall.MS_BIND, ""))
	t.Cleanup(func() { must(t, syscall.Unmount("/etc/hosts", 0)) })
	return name
}

// usage is what one node uses in a second, on average.
type usage struct{ cpu, packets, bytes float64 }

// measure lets the cluster come to rest, and then measures it for the given time.
func (c *cluster) measure(length time.Duration) usage {
	time.Sleep(*rest)
	before, began := c.totals(), time.Now()
	time.Sleep(length)
	after, seconds := c.totals(), time.Since(began).Seconds()*float64(len(c.nodes))
	u := usage{(after.cpu - before.cpu) / seconds, (after.packets - before.packets) / seconds, (after.bytes - before.bytes) / seconds}
	c.t.Logf("each node takes %.2f %% of a core, and sends %.0f packets and %.0f kbit a second", 100*u.cpu, u.packets, u.bytes*8/1000)
	return u
}

// totals reads the CPU time of all threads, and the traffic of the namespace, which has only the nodes'.
func (c *cluster) totals() (sum usage) {
	for _, n := range c.nodes {
		threads, err := procfs.AllThreads(n.Process().PID())
		must(c.t, err)
		for _, thread := range threads {
			times, err := thread.Schedstat()
			must(c.t, err)
			sum.cpu += float64(times.RunningNanoseconds) / 1e9
		}
	}
	self, err := procfs.Self()
	must(c.t, err)
	interfaces, err := self.NetDev()
	must(c.t, err)
	sum.packets, sum.bytes = float64(interfaces["lo"].TxPackets), float64(interfaces["lo"].TxBytes)
	return sum
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
