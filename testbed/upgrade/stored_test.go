//go:build upgrade

package upgrade

import (
	"encoding/csv"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// These tests check that allowances, usage, votes and membership survive an upgrade and a
// rollback. They check behavior that an operator can observe, not the layout of the files.

const (
	listed = "nodes: [{name: ams}, {name: fra}, {name: sin}]\n"
	// The long remove_after keeps a stalled machine from looking like a node crash.
	auto = "nodes: auto\nmembership: {remove_after: 30s}\n"

	monthly = 60
	rest    = `
gossip: {tick: 100ms, term: 1s}
usage: {names: true}
budgets:
  - name: origin
    limit: 60/s
    takeover: 100%
    allowances: [1M/month]
    classes:
      - name: high
        reserve: 100%
        tenants: {fair: true, named: [{name: trial, allowances: [60/month]}, {name: acme, limit: 30/s}]}
listeners:
  - {name: door, listen: "$LISTENER", check: {enabled: true, path: /check}, trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}, default: {budget: origin, class: high}}
`
)

var (
	first      = []string{"--bootstrap"}
	founderIsA = []string{"--bootstrap", "--founder", "a"}
	allTenants = []string{"trial", "acme", "walk-in"}
	// slowerBudgets is a file to apply, with a limit of 48/s.
	slowerBudgets = listed + strings.Replace(rest[strings.Index(rest, "budgets:"):strings.Index(rest, "listeners:")], "60/s", "48/s", 1)
)

// newFleet returns a new cluster. Near the end of a month it first waits for the next one, because
// all counts reset then.
func newFleet(t *testing.T, roster string) *fleet.Fleet {
	now := time.Now().UTC()
	if left := time.Until(time.Date(now.Year(), now.Month()+1, 1, 0, 0, 0, 0, time.UTC)); left < 5*time.Minute {
		time.Sleep(left)
	}
	return fleet.New(t, roster+rest)
}

// tally counts admitted requests by tenant.
type tally map[string]int

// spend sends a tenant's requests to the nodes in turn, until count more are admitted.
func (admitted tally) spend(f *fleet.Fleet, tenant string, count int) {
	nodes, want, turn := f.Running(), admitted[tenant]+count, 0
	f.Await(fmt.Sprintf("%d requests of %s are admitted", want, tenant), func() bool {
		for range min(3, want-admitted[tenant]) {
			if turn++; nodes[turn%len(nodes)].Check(http.Header{"X-Tenant": {tenant}})/100 == 2 {
				admitted[tenant]++
			}
		}
		return admitted[tenant] == want
	})
}

func allowanceOfTrial(t *testing.T, n *fleet.Node) api.Allowance {
	all, err := n.Admin.Tenants(t.Context(), api.TenantQuery{By: "use", Top: api.TenantsDefault})
	must(t, err)
	if i := slices.IndexFunc(all.Allowances, func(a api.Allowance) bool { return a.Amount == monthly }); i >= 0 {
		return all.Allowances[i]
	}
	return api.Allowance{}
}

// awaitCounted waits until each node reports the exact usage of the tenant trial.
func awaitCounted(t *testing.T, f *fleet.Fleet, used int) {
	t.Helper()
	for _, n := range f.Running() {
		last := int64(-1)
		f.Await(fmt.Sprintf("%s counts %d of the allowance", n.Name, used), func() bool {
			if now := allowanceOfTrial(t, n).Used; now != last {
				last = now
				t.Logf("%s counts %d", n.Name, now)
			}
			return last == int64(used)
		})
	}
}

// spendAll checks that the tenant trial gets the rest of its monthly allowance, and no more.
func (admitted tally) spendAll(t *testing.T, f *fleet.Fleet) {
	t.Helper()
	admitted.spend(f, "trial", monthly-admitted["trial"])
	load := f.Offer(fleet.Traffic{Rate: 30, Tenants: []string{"trial"}})
	f.Await("90 more requests are answered", func() bool { return load.Counts().Offered >= 90 })
	load.End()
	if more := load.Counts().Admitted; more > 0 {
		t.Errorf("the tenant got %d of its %d a month", monthly+more, monthly)
	}
}

// bill adds up the usage files of stopped nodes, as docs/reference/usage.md says.
func bill(t *testing.T, nodes []*fleet.Node) tally {
	used := tally{}
	for _, n := range nodes {
		text := read(t, filepath.Join(n.DataDir, "usage", time.Now().UTC().Format("2006-01")+".csv"))
		lines, err := csv.NewReader(strings.NewReader(text)).ReadAll()
		must(t, err)
		if got, want := strings.Join(lines[0], ","), "month,node,budget,class,tenant,name,requests,used,refusals,refused"; got != want {
			t.Fatalf("the usage file begins with %s, want %s", got, want)
		}
		for _, line := range lines[1:] {
			amount, err := strconv.Atoi(line[7])
			must(t, err)
			if amount > 0 {
				used[line[5]] += amount
			}
		}
	}
	return used
}

// readsItsFiles fails if a node logged an error or a damaged file in its data directory. It ignores
// reports of a stall, which a busy machine causes, and of the peers that a test has stopped.
func readsItsFiles(t *testing.T, nodes []*fleet.Node) {
	t.Helper()
	for _, n := range nodes {
		for line := range strings.Lines(n.Log()) {
			isError := strings.Contains(line, "level=ERROR") && !strings.Contains(line, `msg="the decision loop`) && !strings.Contains(line, "kind=unreachable")
			if isError || strings.Contains(line, "torn") || strings.Contains(line, "damaged") {
				t.Errorf("%s logged: %s", n.Name, line)
			}
		}
	}
}

// All nodes are down at each change of version, so the counts survive only in their files.
func TestUpgradeKeepsAllowancesAndUsageOnDisk(t *testing.T) {
	old := lastRelease(t)
	f, admitted := newFleet(t, listed), tally{}
	for i, binary := range []string{old.binary, present, old.binary, present} {
		o := fleet.Options{Disk: true, Binary: binary}
		if i == 0 {
			o.Flags = first
		}
		nodes := f.Start(o, "ams", "fra", "sin")
		f.AwaitShared(nodes...)
		awaitCounted(t, f, admitted["trial"])
		for _, tenant := range allTenants {
			admitted.spend(f, tenant, 12)
		}
		if i == 3 {
			admitted.spendAll(t, f)
		}
		awaitClusterUsage(t, f, nodes[0], admitted)
		if codes := f.Stop(patience, nodes...); slices.Max(codes) != 0 || slices.Min(codes) != 0 {
			t.Errorf("%s: the nodes exit with %v", binary, codes)
		}
		if got := bill(t, nodes); !maps.Equal(got, admitted) {
			t.Fatalf("after %s, the usage files have %v, want %v", binary, got, admitted)
		}
		readsItsFiles(t, nodes)
	}
}

// One node is dead. The other nodes are killed after they have taken over its capacity, so their
// state files record that takeover. A node that could not read its state file would lose the
// applied limit.
func TestUpgradeOpensTheVotesOfTakeover(t *testing.T) {
	old := lastRelease(t)
	f := newFleet(t, listed)
	nodes := f.Start(fleet.Options{Disk: true, Binary: old.binary, Flags: first}, "ams", "fra", "sin")
	f.AwaitShared(nodes...)
	nodes[0].MustRun("apply", "--wait", "-f", f.File(slowerBudgets))
	load := f.Offer(fleet.Traffic{Rate: 100})
	nodes[2].Kill()
	f.AwaitShared(nodes[:2]...)
	for _, binary := range []string{present, old.binary} {
		for _, n := range nodes[:2] {
			n.Kill()
			text, err := os.ReadFile(filepath.Join(n.DataDir, "state.json"))
			must(t, err)
			if !strings.HasPrefix(string(text), `{"format":3,`) {
				t.Errorf("the state file of %s begins with %.20s, want format 3", n.Name, text)
			}
		}
		f.Start(fleet.Options{Disk: true, Binary: binary}, "ams", "fra")
		for _, n := range nodes[:2] { // the epoch that records their file is not active until sin returns
			f.Await(n.Name+" has 24/s of 48/s with "+binary, func() bool {
				s := n.Status()
				return s.Ready && s.Budgets[0].Limit == 48 && s.Budgets[0].Ceiling == 24
			})
		}
		load.AwaitRate(40)
	}
	nodes[2].Start(fleet.Options{Disk: true, Binary: present})
	f.AwaitShared(nodes...)
	load.CheckBound(48, 48+3)
	readsItsFiles(t, nodes)
}

func TestUpgradeWithAutomaticMembership(t *testing.T) {
	old := lastRelease(t)
	for name, c := range map[string]struct {
		disk            bool
		founding, other string
	}{
		"founded by the release, with disks":    {true, old.binary, present},
		"founded by the release, without disks": {false, old.binary, present},
		"founded by this tree, with disks":      {true, present, old.binary},
		"founded by this tree, without disks":   {false, present, old.binary},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			replacesAllNodes(t, c.disk, c.founding, c.other)
		})
	}
}

// A rolling deploy moves all nodes to the other version, and a second deploy moves them back. Nodes
// with disks restart under their names; nodes without disks are replaced by nodes with new names.
func replacesAllNodes(t *testing.T, disk bool, founding, other string) {
	f, admitted := newFleet(t, auto), tally{}
	nodes := f.Start(fleet.Options{Disk: disk, Binary: founding, Flags: founderIsA}, "a", "b", "c")
	f.AwaitShared(nodes...)
	load := f.Offer(fleet.Traffic{Rate: 80, Tenants: []string{"walk-in"}})
	for round, binary := range []string{other, founding} {
		for i, n := range nodes {
			admitted.spend(f, "trial", 6)
			awaitCounted(t, f, admitted["trial"])
			if !disk {
				nodes[i] = f.Node(fmt.Sprintf("pod-%d-%d", round, i)).Start(fleet.Options{Binary: binary, Seeds: f.Running()})
				f.AwaitShared(f.Running()...)
				awaitCounted(t, f, admitted["trial"])
			}
			if code := n.Stop(patience); code != 0 {
				t.Fatalf("%s exits with %d", n.Name, code)
			}
			if disk {
				n.Start(fleet.Options{Disk: true, Binary: binary, Seeds: f.Running()})
			}
			f.AwaitShared(nodes...)
		}
	}
	load.AwaitRate(50)
	load.End()
	load.CheckBound(60, 60+4)
	awaitCounted(t, f, admitted["trial"])
	admitted.spendAll(t, f)
}

func TestAPIKeepsWhatTenantsAndMembershipShow(t *testing.T) {
	old := lastRelease(t)
	keepsMeaning(t, old, "cluster: {name: edge}\nnode: {name: a}\n"+auto+strings.NewReplacer(
		"$LISTENER", "127.0.0.1:8080", "gossip: {", `gossip: {listen: "127.0.0.1:7946", seeds: ["127.0.0.1:7948"], key_file: /gossip.keys, `).Replace(rest))
	f := newFleet(t, auto)
	a := f.Node("a").Start(fleet.Options{Disk: true, Binary: old.binary, Flags: founderIsA})
	b := f.Node("b").Start(fleet.Options{Disk: true, Binary: present})
	f.AwaitShared(a, b)
	f.Offer(fleet.Traffic{Rate: 20, Tenants: allTenants}).AwaitRate(5)
	keepsMetrics(t, a.AdminAddress, b.AdminAddress)
	keepsRoutes(t, old, a.AdminAddress, b.AdminAddress)
}
