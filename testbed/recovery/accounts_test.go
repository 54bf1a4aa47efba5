//go:build recovery

package recovery

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// billedGateway returns a gateway cluster in which every call costs one dollar.
func billedGateway(t *testing.T, roster string) *fleet.Fleet {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"choices":[],"usage":{"prompt_tokens":0,"completion_tokens":1000,"total_tokens":1000}}`)
	}))
	t.Cleanup(provider.Close)
	return fleet.New(t, roster+fmt.Sprintf(`
gossip: {tick: 100ms, term: 1s}
usage: {names: true}
budgets: [{name: origin, limit: 3000/s, allowances: [60/month], tenants: {fair: true}}, {name: tokens, limit: 100M tokens/s}]
prices: {models: {m: {input: 0, output: 1000}}}
listeners: [{name: g, listen: "$LISTENER", trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}, backends: [{url: %q}], budget: origin, charges: [{budget: tokens, measure: llm-tokens}]}]
`, provider.URL))
}

func billedCall(n *fleet.Node) bool {
	r, _ := http.NewRequest(http.MethodPost, "http://"+n.Listener+"/v1/chat/completions", strings.NewReader(`{"model":"m","max_tokens":1000,"messages":[]}`))
	r.Header, r.Close = http.Header{"X-Tenant": {"acme"}, "Content-Type": {"application/json"}}, true
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	return res.StatusCode == http.StatusOK
}

func billedCalls(f *fleet.Fleet, n *fleet.Node, calls int) {
	f.Await(fmt.Sprintf("%s serves %d calls", n.Name, calls), func() bool {
		for calls > 0 && billedCall(n) {
			calls--
		}
		return calls == 0
	})
}

func TestABillIsIncompleteWhenCallsAreLostWithADisk(t *testing.T) {
	t.Parallel()
	f := billedGateway(t, "nodes: [{name: a}, {name: b}, {name: c}]")
	nodes := f.Start(firstWithDisk(), "a", "b", "c")
	f.AwaitShared(nodes...)
	a, b := nodes[0], nodes[1]
	// A node that became ready before it reached a peer reports its part of the bill slightly
	// later.
	f.Await("all nodes answer", func() bool { bill, _ := a.Admin.Usage(t.Context(), ""); return bill.Complete })
	billedCalls(f, b, 3)
	b.Kill()
	b.LoseDisk()
	f.AwaitReady(b.Start(fleet.Options{Disk: true}))
	f.Await("the bill names the crash", func() bool {
		bill, _ := a.Admin.Usage(t.Context(), "")
		if bill.Complete {
			t.Fatalf("the bill is complete with $%s of $3", bill.USD)
		}
		return strings.Contains(strings.Join(bill.Gaps, "\n"), "b has crashed")
	})
}

func TestOneDeletedFileOfABillIsReported(t *testing.T) {
	t.Parallel()
	f := billedGateway(t, "cluster: {single: true}\nnodes: [{name: a}]")
	for range 2 {
		a := f.Start(firstWithDisk(), "a")[0]
		billedCalls(f, a, 2)
		a.Stop(billGrace)
	}
	a := f.Node("a")
	files, _ := filepath.Glob(a.DataDir + "/bills/*/*.part")
	if len(files) != 2 || os.Remove(files[0]) != nil {
		t.Fatalf("cannot remove one of two parts: %v", files)
	}
	a.Start(fleet.Options{Disk: true})
	if bill, err := a.Admin.Usage(t.Context(), ""); err != nil || bill.Complete {
		t.Fatalf("the bill is complete with $%s of $4, or fails: %v", bill.USD, err)
	}
	awaitMetricOf(f, a, `budget_node_alarm{kind="loss"`, 1)
	a.MustRun("loss", "accept", "--all")
	if out := a.MustRun("usage"); !strings.Contains(out, "INCOMPLETE") || !strings.Contains(out, filepath.Base(files[0])) {
		t.Errorf("after the loss is accepted, the bill is:\n%s", out)
	}
}

// The re-bootstrapped cluster has the same configuration file and node names as the old one, and
// therefore the same lineage (cluster identity).
func TestARestoreAddsToWhatAClusterHasSpentSinceItWasFoundedAgain(t *testing.T) {
	t.Parallel()
	f := billedGateway(t, "nodes: [{name: a}, {name: b}]")
	found := func(calls int) (a, b *fleet.Node) {
		nodes := f.Start(firstWithDisk(), "a", "b")
		f.AwaitShared(nodes...)
		for _, n := range nodes {
			billedCalls(f, n, calls)
		}
		return nodes[0], nodes[1]
	}
	awaitTotals := func(n *fleet.Node, calls int) {
		awaitMetricOf(f, n, "budget_allowance_used", float64(calls))
		f.Await(fmt.Sprint("bill and usage have ", calls), func() bool {
			bill, _ := n.Admin.Usage(t.Context(), "")
			return bill.USD == fmt.Sprint(calls, ".00") && strings.Contains(n.MustRun("usage", "--tenants", "--csv"), fmt.Sprintf(",acme,%d,%[1]d,", calls))
		})
	}
	a, b := found(15)
	awaitTotals(a, 30)
	file := filepath.Join(t.TempDir(), "backup.snap")
	a.MustRun("snapshot", "save", file)
	a.MustRun("snapshot", "restore", file)
	awaitTotals(b, 30)
	for _, n := range []*fleet.Node{a, b} {
		n.Kill()
		n.LoseDisk()
	}

	a, b = found(5)
	a.MustRun("snapshot", "restore", file)
	b.MustRun("snapshot", "restore", file)
	awaitTotals(a, 40)
	billedCalls(f, b, 20)
	for end := time.Now().Add(time.Second); time.Now().Before(end); {
		if billedCall(a) || billedCall(b) {
			t.Fatal("61 calls were served, of 60 a month")
		}
	}
	t.Log(a.MustRun("usage"))
}
