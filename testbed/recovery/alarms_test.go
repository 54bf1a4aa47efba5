//go:build recovery

package recovery

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// verdictTime is longer than nodes take to decide the fate of an absent node.
const verdictTime = 18 * time.Second

// paidAPI is a cluster with a monthly limit, and the clients' own count of its admitted requests.
type paidAPI struct {
	*fleet.Fleet
	t        *testing.T
	origin   *slowOrigin
	keys     string
	admitted []time.Time
}

const paidAPIKeys = 50

func newPaidAPI(t *testing.T, nodes string) *paidAPI {
	t.Parallel()
	p := &paidAPI{t: t, origin: newSlowOrigin(t)}
	p.Fleet = fleet.New(t, nodes+fmt.Sprintf(`
node: {key_wait: 1s, drain: 10m}
budgets: [{name: origin, limit: 100000/s}]
key_limits: [{name: plan, per: {header: X-Tenant}, limit: 1M/month}]
listeners: [{name: web, listen: "$LISTENER", backends: [{url: %q}], default: {budget: origin}}]`, p.origin.URL))
	keys := "acme\n" // the key of slow requests
	for i := range paidAPIKeys {
		keys += fmt.Sprintln("customer", i)
	}
	p.keys = p.File(keys)
	return p
}

func (p *paidAPI) send(n *fleet.Node, requests int) {
	p.Await("the requests are admitted", func() bool {
		for requests > 0 && n.Check(http.Header{"X-Tenant": {fmt.Sprint("customer ", requests%paidAPIKeys)}}) == http.StatusOK {
			p.admitted = append(p.admitted, time.Now())
			requests--
		}
		return requests == 0
	})
}

// export returns the sum of the lower bounds, the times that may be missing, and the exit code.
func (p *paidAPI) export(n *fleet.Node) (atLeast int, missing []api.Interval, code int) {
	var usage api.KeyUsage
	p.Await("the export has figures", func() bool {
		var out string
		out, code = n.Run("key", "usage", "plan", p.keys, "--json")
		return json.NewDecoder(strings.NewReader(out[max(0, strings.Index(out, "{")):])).Decode(&usage) == nil && len(usage.Keys) > 0
	})
	for _, k := range usage.Keys[1:] {
		atLeast += int(k.AtLeast)
	}
	p.t.Logf("%d of %d requests are exported with exit code %d; missing: %v; %q", atLeast, len(p.admitted), code, usage.Missing, usage.Gaps)
	return atLeast, usage.Missing, code
}

func (p *paidAPI) expectNoAlarm(nodes ...*fleet.Node) {
	p.t.Helper()
	for start := time.Now(); time.Since(start) < verdictTime; time.Sleep(time.Second) {
		if i := slices.IndexFunc(nodes, reportsLoss); i >= 0 {
			p.t.Fatalf("%s reports:\n%s", nodes[i].Name, nodes[i].MustRun("loss", "list"))
		}
	}
}

func (p *paidAPI) expectExact(n *fleet.Node) {
	p.t.Helper()
	if got, _, code := p.export(n); got != len(p.admitted) || code != 0 {
		p.t.Error("the export is not exact")
	}
}

// expectLowerBound checks that the requests outside the missing times are all in the export, and
// that those times begin no earlier than a given time.
func (p *paidAPI) expectLowerBound(n *fleet.Node, notBefore time.Time) {
	p.t.Helper()
	got, missing, code := p.export(n)
	certain := slices.DeleteFunc(slices.Clone(p.admitted), func(at time.Time) bool {
		return slices.ContainsFunc(missing, func(x api.Interval) bool { return !at.Before(x.From) && !at.After(x.To) })
	})
	if code != 1 || len(missing) == 0 || missing[0].From.Before(notBefore) || got < len(certain) || got > len(p.admitted) {
		p.t.Errorf("want a lower bound of at least %d, which lacks nothing before %v", len(certain), notBefore)
	}
}

func (p *paidAPI) awaitAlarm(n *fleet.Node, kinds ...string) {
	p.Await("the alarm is raised", func() bool {
		list := n.MustRun("loss", "list")
		return reportsLoss(n) && !slices.ContainsFunc(kinds, func(kind string) bool { return !strings.Contains(list, kind+"-") })
	})
	p.t.Log(n.MustRun("loss", "list"))
}

// awaitHolders waits until each node's manifest lists them all as holders of counts.
func (p *paidAPI) awaitHolders(nodes ...*fleet.Node) {
	p.Await("all nodes know the holders", func() bool {
		return !slices.ContainsFunc(nodes, func(n *fleet.Node) bool {
			text, _ := os.ReadFile(filepath.Join(n.DataDir, "manifest.json"))
			var manifest struct {
				Kinds map[string]struct {
					Stored  bool
					Holders []any
				}
			}
			return json.Unmarshal(text, &manifest) != nil || !manifest.Kinds["key-counts"].Stored || len(manifest.Kinds["key-counts"].Holders) != len(nodes)
		})
	})
}

const (
	oneNode    = "cluster: {single: true}\nnodes: [{name: a}]"
	threeNodes = "nodes: [{name: a}, {name: b}, {name: c}]"
)

func TestAnOldDiskReturnsAfterAScaleDownWithoutAnAlarm(t *testing.T) {
	p := newPaidAPI(t, "nodes: auto")
	nodes := foundCluster(p.Fleet, true, "a", "b", "c", "d", "e", "f")
	p.send(nodes[0], 200)
	p.awaitHolders(nodes...)
	for _, n := range nodes[3:] {
		n.Stop(time.Minute)
	}
	p.send(nodes[1], 100)
	nodes[3].Start(fleet.Options{Disk: true})
	p.AwaitShared(nodes[:4]...)
	p.expectNoAlarm(nodes[:4]...)
	p.expectExact(nodes[3])

	for _, n := range nodes[:4] { // no node that e knew keeps its disk
		n.Stop(time.Minute)
		n.LoseDisk()
		n.Start(fleet.Options{Disk: true})
		p.AwaitShared(nodes[:4]...)
	}
	nodes[4].Start(fleet.Options{Disk: true})
	p.AwaitShared(nodes[:5]...)
	p.expectNoAlarm(nodes[:5]...)
	p.expectExact(nodes[4])
}

func TestNodesThatAreKilledAfterTheirHandoverLoseNothing(t *testing.T) {
	p := newPaidAPI(t, "nodes: auto")
	nodes := foundCluster(p.Fleet, true, "a", "b", "c", "d")
	p.send(nodes[2], 200)
	p.awaitHolders(nodes...)
	p.origin.hold(p.Fleet, nodes[2])
	p.origin.hold(p.Fleet, nodes[3])
	if codes := p.Stop(dockerGrace, nodes[2:]...); codes[0] != -1 || codes[1] != -1 {
		t.Fatalf("the nodes exit with %v before they are killed", codes)
	}
	p.expectNoAlarm(nodes[:2]...)
	p.expectExact(nodes[0])
	nodes[2].Start(fleet.Options{Disk: true})
	p.AwaitShared(nodes[:3]...)
	p.expectExact(nodes[2])
}

func TestTheLastNodeToStopLosesItsDisk(t *testing.T) {
	p := newPaidAPI(t, threeNodes)
	nodes := p.Start(firstWithDisk(), "a", "b", "c")
	p.AwaitReady(nodes...)
	began := time.Now()
	p.send(nodes[0], 100)
	p.awaitHolders(nodes...)
	nodes[2].Stop(time.Minute)
	p.awaitHolders(nodes[:2]...)
	nodes[1].Stop(time.Minute)
	p.send(nodes[0], 400)
	nodes[0].Run("key", "block", "plan", "thief") // reports that no other node has the block
	nodes[0].Stop(time.Minute)
	nodes[0].LoseDisk()
	p.AwaitReady(p.Start(fleet.Options{Disk: true}, "a", "b", "c")...)
	p.expectLowerBound(nodes[0], began.Add(-time.Minute))
	p.awaitAlarm(nodes[0], "key-counts", "overrides")
}

func TestAStopOnAFullDiskIsReported(t *testing.T) {
	p := newPaidAPI(t, oneNode)
	a := p.Node("a")
	if err := os.MkdirAll(a.DataDir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", a.DataDir, "tmpfs", 0, "size=4m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(a.DataDir, syscall.MNT_DETACH) })
	began := time.Now()
	p.AwaitReady(a.Start(firstWithDisk()))
	p.send(a, 100)
	a.Stop(time.Minute)
	p.AwaitReady(a.Start(fleet.Options{Disk: true}))
	p.expectExact(a)

	filler := filepath.Join(a.DataDir, "filler")
	if os.WriteFile(filler, make([]byte, 4<<20), 0o600) == nil {
		t.Fatal("the disk is not full")
	}
	p.send(a, 400)
	a.Run("key", "block", "plan", "thief") // reports that the block is not saved
	a.Stop(time.Minute)
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	p.AwaitReady(a.Start(fleet.Options{Disk: true}))
	p.expectLowerBound(a, began)
	p.awaitAlarm(a, "key-counts", "overrides")
}

func TestACrashOfAllNodesMakesTheExportALowerBound(t *testing.T) {
	for config, names := range map[string][]string{oneNode: {"a"}, threeNodes: {"a", "b", "c"}} {
		t.Run(strings.Join(names, ""), func(t *testing.T) {
			p, began := newPaidAPI(t, config), time.Now()
			nodes := p.Start(firstWithDisk(), names...)
			p.AwaitReady(nodes...)
			p.send(nodes[0], 300)
			p.awaitHolders(nodes...)
			p.send(nodes[0], 200)
			for _, n := range nodes {
				n.Kill()
			}
			p.AwaitReady(p.Start(fleet.Options{Disk: true}, names...)...)
			p.expectLowerBound(nodes[0], began.Add(-time.Second))
			p.awaitAlarm(nodes[0], "key-counts")
			nodes[0].MustRun("loss", "accept", "--all")
			p.expectLowerBound(nodes[0], began.Add(-time.Second))
		})
	}
}

func TestACrashOfOneNodeLeavesItsLastMomentsMissingAndAPauseDoesNot(t *testing.T) {
	p := newPaidAPI(t, "nodes: auto\nmembership: {remove_after: 20s}")
	nodes := foundCluster(p.Fleet, true, "a", "b", "c")
	p.send(nodes[2], 200)
	p.awaitHolders(nodes...)
	pid := nodes[2].Process().PID()
	_ = syscall.Kill(pid, syscall.SIGSTOP)
	p.expectNoAlarm(nodes[:2]...)
	_ = syscall.Kill(pid, syscall.SIGCONT)
	p.AwaitShared(nodes...)
	p.Await("the export is exact again", func() bool { _, _, code := p.export(nodes[0]); return code == 0 })
	p.expectExact(nodes[0])

	resumed := time.Now()
	p.send(nodes[2], 200)
	nodes[2].Kill()
	p.expectNoAlarm(nodes[:2]...)
	p.AwaitShared(nodes[:2]...)
	p.expectLowerBound(nodes[0], resumed.Add(-time.Minute))
	if list := nodes[0].MustRun("loss", "list"); strings.Contains(list, "key-counts") {
		t.Errorf("the crash is listed as a loss:\n%s", list)
	}
}
