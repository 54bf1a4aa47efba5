//go:build cpu

package scaling

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

var (
	older  = flag.String("older", "", "the binary to compare with; by default, that of the last release")
	newer  = flag.String("newer", "", "the binary to measure; by default, that of this source")
	rate   = flag.Float64("rate", 30, "requests per second, over all nodes; 0 for idle nodes")
	length = flag.Duration("length", 15*time.Second, "how long each turn is measured; 1m includes a periodic network test")
	turns  = flag.Int("turns", 2, "how often each binary runs")
)

const (
	calmNodes = 22
	// warmUp outlasts the time in which a node sends every row to peers that have just started.
	warmUp = 8 * time.Second
	// cpuGoal is the highest CPU time under calm traffic, as a part of the older binary's. It allows for the
	// variation between runs of one binary.
	cpuGoal = 1.2
)

// The binaries take turns, so that a change in the machine's speed affects both.
func TestCalmTrafficCostsLittleCPU(t *testing.T) {
	if *older == "" {
		*older = fleet.Released(t)
	}
	defer rig.RaisePriority()() // nodes that wait for a core gossip more, and may not become ready
	var was, is cost
	for range *turns {
		t.Run("older", func(t *testing.T) { was.add(measure(t, *older), 1) })
		t.Run("newer", func(t *testing.T) { is.add(measure(t, cmp.Or(*newer, fleet.Binary())), 1) })
	}
	if was.seconds == 0 || is.seconds == 0 {
		return // a turn has failed, or -run has left out a binary
	}
	ratio := (is.cpu / is.seconds) / (was.cpu / was.seconds)
	t.Logf("\nolder: %v\nnewer: %v\nCPU time, newer / older: %.2f", was, is, ratio)
	if *rate > 0 && ratio > cpuGoal {
		t.Errorf("the nodes take %.2f of the older binary's CPU time, want at most %v", ratio, cpuGoal)
	}
}

// cost is what nodes have used, in total.
type cost struct {
	seconds float64 // of running, summed over the nodes
	cpu     float64 // seconds
	wakeups float64 // times that a thread went to sleep
	packets float64 // gossip packets sent, without those of failure detection
	garbage float64 // bytes allocated
}

func (c *cost) add(other cost, sign float64) {
	c.seconds += sign * other.seconds
	c.cpu += sign * other.cpu
	c.wakeups += sign * other.wakeups
	c.packets += sign * other.packets
	c.garbage += sign * other.garbage
}

func (c cost) String() string {
	return fmt.Sprintf("each node takes %.2f %% of a core, and in a second has %.0f wake-ups, sends %.0f packets and allocates %.0f kB",
		100*c.cpu/c.seconds, c.wakeups/c.seconds, c.packets/c.seconds, c.garbage/c.seconds/1000)
}

// measure runs a cluster of the binary under calm traffic, which must all reach the origin.
func measure(t *testing.T, binary string) cost {
	origin := fleet.Origin(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "origin") })
	nodes, urls := startFromInit(t, binary, origin)
	random := rand.New(rand.NewPCG(1, 0))
	offer(t, random, urls, warmUp)

	// The metrics are read outside the timed part, because a scrape costs as much as many requests.
	var used cost
	used.add(readMetrics(nodes), -1)
	used.add(readProc(t, nodes), -1)
	start := time.Now()
	offer(t, random, urls, *length)
	used.add(readProc(t, nodes), 1)
	used.seconds = time.Since(start).Seconds() * calmNodes
	used.add(readMetrics(nodes), 1)
	t.Log(used)
	return used
}

// startFromInit starts nodes with the files of subak init, in which it changes only the addresses.
// It returns when all are ready.
func startFromInit(t *testing.T, binary, origin string) (nodes []*fleet.Node, urls []string) {
	workstation, f := fleet.NewMachine(t, "workstation", nil), fleet.New(t, "")
	var machines, seeds []string
	for i, name := range fleet.Names(calmNodes) {
		machines, seeds = append(machines, fmt.Sprintf("%s=10.0.0.%d", name, i+1)), append(seeds, f.Add(name, "").Gossip)
	}
	workstation.Install(t, binary)
	workstation.Init(t, "--nodes", strings.Join(machines, ","), "--limit", "200/s", "--backend", origin)
	for _, n := range f.Nodes() {
		own := workstation.Write(t, n.Name+".yaml", strings.ReplaceAll(workstation.Read(t, "subak.yaml"), "0.0.0.0:8080", n.Listener))
		// With Args, the fleet sends no probes, which would cost CPU time.
		n.Launch(fleet.Options{Binary: binary, Args: []string{
			"run", "--config", own, "--node", n.Name, "--bootstrap", "--cluster-data-dir", n.DataDir,
			"--gossip-listen", n.Gossip, "--gossip-seeds", strings.Join(seeds, ","), "--admin-listen", n.AdminAddress,
		}})
		urls = append(urls, "http://"+n.Listener)
	}
	f.AwaitReady(f.Nodes()...)
	return f.Nodes(), urls
}

// offer sends requests for d, at random times and to random nodes.
func offer(t *testing.T, random *rand.Rand, urls []string, d time.Duration) {
	client := &http.Client{Timeout: 10 * time.Second}
	var requests sync.WaitGroup
	defer requests.Wait()
	start := time.Now()
	for at := random.ExpFloat64() / *rate; at < d.Seconds(); at += random.ExpFloat64() / *rate {
		time.Sleep(time.Until(start.Add(time.Duration(at * float64(time.Second)))))
		url := urls[random.IntN(len(urls))]
		requests.Go(func() {
			if code := fleet.Get(client, url, nil); code != http.StatusOK {
				t.Errorf("a request to %s got the status %d, want the origin's 200", url, code)
			}
		})
	}
	time.Sleep(time.Until(start.Add(d)))
}

func readMetrics(nodes []*fleet.Node) (sum cost) {
	for _, n := range nodes {
		page := n.Metrics()
		packets, _ := page.Sum("budget_gossip_sent_packets_total")
		garbage, _ := page.Sum("go_memstats_alloc_bytes_total")
		sum.add(cost{packets: packets, garbage: garbage}, 1)
	}
	return sum
}

// readProc reads the scheduler's statistics of each thread, which are in nanoseconds. The CPU time
// in /proc/PID/stat has steps of 10 ms.
func readProc(t *testing.T, nodes []*fleet.Node) (sum cost) {
	for _, n := range nodes {
		threads, err := procfs.AllThreads(n.Process().PID())
		must(t, err)
		for _, thread := range threads {
			times, err := thread.Schedstat()
			must(t, err)
			status, err := thread.NewStatus()
			must(t, err)
			sum.add(cost{cpu: float64(times.RunningNanoseconds) / 1e9, wakeups: float64(status.VoluntaryCtxtSwitches)}, 1)
		}
	}
	return sum
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
