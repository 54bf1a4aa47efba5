//go:build recovery

package recovery

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

const tenantListener = `
listeners: [{name: door, listen: "$LISTENER", check: {enabled: true, path: /check}, default: {budget: origin}, trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}}]
`

// sized returns a configuration with the nodes n0, n1, ... and the budgets origin, b1, b2, ...
func sized(nodes, budgets int, fields string) string {
	var text strings.Builder
	text.WriteString("cluster: {state: new}\nnodes:\n")
	for i := range nodes {
		fmt.Fprintf(&text, "  - {name: n%d}\n", i)
	}
	fmt.Fprintf(&text, "budgets:\n  - {name: origin, limit: 300/s, %s}\n", fields)
	for i := 1; i < budgets; i++ {
		fmt.Fprintf(&text, "  - {name: b%d, limit: 300/s, %s}\n", i, fields)
	}
	return text.String() + tenantListener
}

func TestAThousandIdleFairBudgetsFitIn100MiB(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, sized(1, 1000, "tenants: {fair: true, each: 10/s per node}"))
	n := f.Node("n0").Start(fleet.Options{Flags: []string{"--cluster-single"}})
	f.AwaitReady(n)
	var most int64
	for start := time.Now(); time.Since(start) < 15*time.Second; time.Sleep(500 * time.Millisecond) {
		u, err := n.Process().Usage()
		if err != nil {
			t.Fatal(err)
		}
		most = max(most, u.RSS)
	}
	t.Logf("%d MiB", most>>20)
	if most > 100<<20 {
		t.Errorf("%d MiB are resident, want at most 100", most>>20)
	}
}

func TestStatusAnswersWithinASecondAtTheLargestStatedSizes(t *testing.T) {
	t.Parallel()
	for nodes, budgets := range map[int]int{300: 100, 30: 1000} {
		f := fleet.New(t, sized(nodes, budgets, ""))
		n := f.Node("n0").Start(fleet.Options{})
		f.AwaitReady(n)
		// Other tests run in parallel, and may keep all cores busy for this entire timeout.
		f.Patience = 5 * time.Minute
		f.Await("a status with a new snapshot takes less than a second", func() bool { // retried, because the machine may be busy
			asked := time.Now()
			out, _ := n.Run("status", "--json", "--page", "1")
			var s api.Status
			return json.Unmarshal([]byte(out), &s) == nil && s.Time.After(asked) && time.Since(asked) < time.Second
		})
		n.Kill()
	}
}

func TestTheStatusOfAHugeClusterComesInPages(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, sized(300, 1000, ""))
	n := f.Node("n0").Start(fleet.Options{})
	if out, _ := n.Run("config", "check", n.File, "--cluster-name", "fleet", "--node", "n0", "--gossip-seeds", n.Gossip, "--gossip-key-file", f.File(f.Key)); !strings.Contains(out, "300 nodes times 1000 budgets") {
		t.Errorf("config check does not warn of the size:\n%.1000s", out)
	}
	for want, args := range map[string][]string{"Page 1 of 50": nil, "Page 50 of 50": {"--page", "50"}, "BUDGET b777: 300/s": {"b777"}} {
		start := time.Now()
		out, _ := n.Run(append([]string{"status", "--timeout", "1m"}, args...)...)
		t.Logf("status %v: %d bytes in %v", args, len(out), time.Since(start))
		if !strings.Contains(out, want) || len(out) > 20_000 {
			t.Errorf("status %v has %d bytes, and should have %q:\n%.1000s", args, len(out), want, out)
		}
	}

	// These are the requests that the dashboard makes.
	const span = 6 * time.Second
	resp, err := (&http.Client{Timeout: 2 * time.Minute}).Get("http://" + n.AdminAddress + "/v1/events?limit=24&budget=origin")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	events := bufio.NewReader(resp.Body)
	for field, _ := events.Peek(5); string(field) != "data:"; field, _ = events.Peek(5) { // start measuring at the first event
		if _, err := events.ReadString('\n'); err != nil {
			t.Fatal("no event: ", err)
		}
	}
	began := time.Now()
	time.AfterFunc(span, func() { resp.Body.Close() })
	size, _ := io.Copy(io.Discard, events)
	rate := int64(float64(size) / max(span, time.Since(began)).Seconds())
	_, overview := n.Get(api.OverviewPath + "?chart=")
	t.Logf("the overview has %d bytes", len(overview))
	rate += int64(len(overview) / 2) // it is fetched every two seconds
	t.Logf("the dashboard takes %d kB/s", rate/1000)
	if rate == 0 || rate > 200_000 {
		t.Errorf("the dashboard takes %d B/s, want at most 200 kB/s", rate)
	}

	var whole api.Status
	f.Await("the whole status has every cell", func() bool {
		out, _ := n.Run("status", "--json", "--timeout", "1m")
		return json.Unmarshal([]byte(out), &whole) == nil && len(whole.Budgets) == 1000 && len(whole.Budgets[999].Cells) == 300
	})
}

func TestStatusIsNeverBrokenWhileCapacityMoves(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, sized(3, 1, ""))
	nodes := f.Start(fleet.Options{}, "n0", "n1", "n2")
	f.AwaitShared(nodes...)
	lent, over, looks := 0, 0, 0
	for round := range 24 {
		for start := time.Now(); time.Since(start) < 500*time.Millisecond; time.Sleep(30 * time.Millisecond) {
			for range 3 + round%3*6 {
				nodes[round/4%2].Check(nil)
			}
			for _, n := range nodes {
				b := n.Status().Budgets[0]
				looks, lent = looks+1, lent+len(b.Loans)
				if b.SumShare > b.Limit {
					over++
				}
			}
		}
		if out, _ := nodes[2].Run("status"); strings.Contains(out, "BROKEN") {
			t.Errorf("the idle node says:\n%s", out)
		}
	}
	if over > 0 || lent == 0 {
		t.Errorf("%d of %d sums are over the limit, with %d loans seen", over, looks, lent)
	}
}

func TestFiguresSayWhatTheyAreOf(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, `
cluster: {state: new}
nodes: [{name: a}, {name: b}, {name: c}]
usage: {names: true}
budgets:
  - {name: origin, limit: 90/s, tenants: {named: [{name: slow, limit: 100/min}]}}
  - {name: minute, limit: 100/min, burst: 1s}`+tenantListener)
	nodes := f.Start(fleet.Options{}, "a", "b", "c")
	f.AwaitShared(nodes...)
	a, b := nodes[0], nodes[1]
	t.Run("a limit per minute", func(t *testing.T) {
		for command, want := range map[string]string{"status": "BUDGET minute: 100/min", "top": " 100/min "} {
			if out, _ := a.Run(command); !strings.Contains(out, want) || strings.Contains(out, "1.7/s") {
				t.Errorf("%s should say %q:\n%s", command, want, out)
			}
		}
	})
	if out, _ := a.Run("status", "origin/slow"); !strings.Contains(out, "BUDGET origin/slow: 100/min") {
		t.Errorf("the limit of a tenant does not have its name:\n%s", out)
	}
	f.Await("a names a tenant that calls only b", func() bool {
		b.Check(http.Header{"X-Tenant": {"only-at-b"}})
		return strings.Contains(a.MustRun("top"), "only-at-b")
	})
}

func TestTheLogNamesAKilledPeerAndItsReturn(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, sized(3, 1, ""))
	nodes := f.Start(fleet.Options{Disk: true}, "n0", "n1", "n2")
	f.AwaitShared(nodes...)
	logged := func(message string) func() bool {
		return func() bool {
			for line := range strings.Lines(nodes[0].Log()) {
				if strings.Contains(line, message) && strings.Contains(line, "n2") {
					return true
				}
			}
			return false
		}
	}
	nodes[2].Kill()
	f.Await("the loss is logged", logged("a peer is lost"))
	nodes[2].Start(fleet.Options{Disk: true})
	f.Await("the return is logged", logged("a peer is back"))
}

func TestTopNamesWhomABoundRefuses(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, sized(1, 1, "tenants: {each: 2/s per node}")+"usage: {names: true}\n")
	n := f.Node("n0").Start(fleet.Options{Flags: []string{"--cluster-single"}})
	f.AwaitReady(n)
	f.Await("the budget has tokens", func() bool { return n.Check(http.Header{"X-Tenant": {"modest"}}) == http.StatusOK })
	refused := 0
	f.Await("30 requests are refused", func() bool {
		if n.Check(http.Header{"X-Tenant": {"greedy"}}) == http.StatusForbidden {
			refused++
		}
		return refused == 30
	})
	if out := n.MustRun("top"); !strings.Contains(out, " 30  greedy") {
		t.Errorf("top does not show 30 refusals of greedy:\n%s", out)
	}
	if out := n.MustRun("explain", "--tenant", "greedy"); !strings.Contains(out, "refused 30 of its requests") {
		t.Errorf("explain says:\n%s", out)
	}
}
