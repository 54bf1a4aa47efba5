package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/subak-io/subak/internal/model/api"
)

// reload makes a node reload the given configuration, and returns its log output once it has logged
// the result.
func (l *testNode) reload(text string) (said string) {
	l.t.Helper()
	before := len(l.logged.String())
	l.file.Store(&text)
	l.hangup <- os.Signal(syscall.SIGHUP)
	eventually(l.t, l.name+" has reloaded", func() bool {
		said = l.logged.String()[before:]
		return strings.Contains(said, "reload: listeners ") || strings.Contains(said, "nothing is changed")
	})
	return said
}

// mustLog fails the test unless the log contains all the given fragments.
func mustLog(t *testing.T, said string, message ...string) {
	t.Helper()
	for _, w := range message {
		if !strings.Contains(said, w) {
			t.Errorf("want %q in the log:\n%s", w, said)
		}
	}
}

// metric returns the sum and the number of the series in a metric family that have the given label
// values.
func metric(t *testing.T, l *testNode, name string, values ...string) (sum float64, series int) {
	t.Helper()
	families, err := l.node.reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			labels := ""
			for _, p := range m.GetLabel() {
				labels += p.GetName() + "=" + p.GetValue() + " "
			}
			ok := f.GetName() == name
			for _, v := range values {
				ok = ok && strings.Contains(labels, v+" ")
			}
			if ok {
				series++
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return sum, series
}

// sendSteadily sends a request every few milliseconds over keep-alive connections, until stop is
// called. It fails the test if a request gets no response, or an error caused by the node.
func sendSteadily(t *testing.T, l *testNode, paths ...string) (stop func()) {
	t.Helper()
	over := make(chan struct{})
	address := l.node.frontends.Addrs()[0].String()
	client := &http.Client{Transport: &http.Transport{}}
	var load sync.WaitGroup
	answers := map[int]int{}
	load.Go(func() {
		pace := time.NewTicker(5 * time.Millisecond)
		defer pace.Stop()
		for i := 0; ; i++ {
			select {
			case <-over:
				return
			case <-pace.C:
			}
			resp, err := client.Get("http://" + address + paths[i%len(paths)])
			if err != nil {
				t.Errorf("a request had no answer: %v", err)
				return
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
			answers[resp.StatusCode]++
			if resp.StatusCode >= 500 {
				t.Errorf("answer %d", resp.StatusCode)
			}
		}
	})
	return sync.OnceFunc(func() {
		close(over)
		load.Wait()
		client.CloseIdleConnections()
		if answers[200] == 0 {
			t.Errorf("nothing was served: %v", answers)
		}
	})
}

// get sends a GET request to the node's first listener, on a new connection.
func (l *testNode) get(path string) int {
	l.t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	resp, err := client.Get(l.url(path))
	if err != nil {
		l.t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}

func backend(t *testing.T) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "served") }))
	t.Cleanup(s.Close)
	return s.URL
}

const extraBudget = "\n  - name: extra\n    limit: 300/s\n    classes: [{name: one, reserve: 50%}, {name: two, reserve: 50%}]\n"

func TestRulesFollowBudgetsThatComeAndGoUnderLoad(t *testing.T) {
	t.Parallel()
	url := backend(t)
	two := []string{"a", "b"}
	a := begin(t, setup{name: "a", dir: t.TempDir(), backend: url, roster: two})
	b := begin(t, setup{name: "b", dir: t.TempDir(), backend: url, seed: a.node.gossip.Addr(), roster: two})
	eventually(t, "both are ready and live", func() bool {
		return a.status().Ready && b.status().Ready && a.liveMembers() == 2 && b.liveMembers() == 2
	})
	stop := sendSteadily(t, a, "/high", "/low", "/new")
	defer stop()
	plain := setup{name: "a", backend: url, roster: two}.yaml()
	withExtra := strings.Replace(plain, "\nlisteners:", extraBudget+"listeners:", 1)
	withRule := strings.Replace(withExtra, "rules: [", `rules: [{match: {path: "/new"}, budget: extra, class: one}, `, 1)
	decided := func(budget string) float64 {
		sum, _ := metric(t, a, "budget_gate_decisions_total", "budget="+budget)
		return sum
	}

	mustLog(t, a.reload(withRule), "nodes and budgets change", "extra: added", "listeners are as in the file")
	eventually(t, "b works under it, and the rule of the new budget is met", func() bool { return len(b.status().Budgets) == 2 && decided("extra") > 0 })
	if said := a.logged.String(); strings.Contains(said, "a rule's budget or class is not in force") {
		t.Error("new rules met the old budgets")
	}
	origin := decided("origin")
	awaitLimitEverywhere(t, []*testNode{a, b}, a.status().Budgets[0].Limit) // until then, b refuses another change

	gone := b.change(api.ChangeRequest{Name: "f.yaml", File: budgetFile(3000, 60), Revert: true})
	b.awaitChange(gone.Epoch, api.ChangeInForce)
	eventually(t, "a has adopted it, and says that a rule has no budget", func() bool {
		return len(a.status().Budgets) == 1 && strings.Contains(a.logged.String(), "a rule's budget or class is not in force")
	})
	unknown, _ := metric(t, a, "budget_gate_unknown_total")
	eventually(t, "its requests are handled by on_unknown", func() bool { n, _ := metric(t, a, "budget_gate_unknown_total"); return n > unknown })
	for _, family := range []string{"budget_gate_decisions_total", "budget_class_offered_units_total", "budget_limit_rate"} {
		if _, n := metric(t, a, family, "budget=extra"); n != 0 {
			t.Errorf("%s: %d series of a budget that is gone", family, n)
		}
	}
	eventually(t, "the counters go on", func() bool { return decided("origin") > origin })
	if status := a.get("/new"); status != 200 && status != 429 {
		t.Errorf("a request of the default class: %d", status)
	}

	deny := strings.Replace(withRule, "default: {budget: origin, class: low}", "on_unknown: deny", 1)
	mustLog(t, a.reload(deny), "older than the cluster's configuration", "subak apply -f FILE --revert", "listeners are as in the file")
	if status := a.get("/new"); status != 403 {
		t.Errorf("a request without a budget where unknown ones are denied: %d, want 403", status)
	}
	problems, err := testutil.GatherAndLint(a.node.reg)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
	stop()
}

// This test is not parallel, because it releases ports and binds them again.
func TestAReloadOpensAndClosesFrontendsOrChangesNothing(t *testing.T) {
	release := make(chan struct{})
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "first\n")
		_ = http.NewResponseController(w).Flush()
		<-release
		_, _ = io.WriteString(w, "last\n")
	}))
	defer slow.Close()
	a := begin(t, setup{name: "a", dir: t.TempDir(), roster: []string{"a", "b"}})
	eventually(t, "a is ready", func() bool { return a.status().Ready })
	plain := setup{name: "a", roster: []string{"a", "b"}}.yaml()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	second := free.Addr().String()
	withSecond := plain + fmt.Sprintf("  - {name: second, listen: %q, backends: [{url: %q}], default: {budget: origin, class: low}}\n", second, slow.URL)

	mustLog(t, a.reload(withSecond), "listeners stay as they are", "listeners[1].listen", "address already in use", "another port")
	if n := len(a.node.frontends.Addrs()); n != 1 {
		t.Errorf("%d frontends, want the one from before", n)
	}
	free.Close()
	mustLog(t, a.reload(withSecond), "frontend opens", "listener=second", "listeners are as in the file")

	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	var resp *http.Response
	eventually(t, "a slow request is admitted", func() bool { // a bucket begins empty
		if resp, err = client.Get("http://" + second + "/"); err != nil {
			t.Fatal(err)
		}
		if resp.StatusCode != 200 {
			resp.Body.Close()
		}
		return resp.StatusCode == 200
	})
	defer resp.Body.Close()
	mustLog(t, a.reload(plain), "frontend closes", "listener=second")
	if c, err := net.Dial("tcp", second); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a removed frontend: %v, want connection refused", err)
		if c != nil {
			c.Close()
		}
	}
	mustLog(t, a.reload(withSecond), "frontend opens") // immediately, while the old frontend is still draining
	mustLog(t, a.reload(plain), "frontend closes")
	close(release)
	if body, err := io.ReadAll(resp.Body); err != nil || string(body) != "first\nlast\n" {
		t.Errorf("a request under way ended with %q, %v", body, err)
	}

	for name, tc := range map[string]struct{ text, says string }{
		"no YAML":          {plain + "]", "invalid YAML"},
		"unknown class":    {strings.Replace(plain, "class: high}]", "class: higher}]", 1), "higher"},
		"a tick of no use": {strings.Replace(plain, "tick: 100ms", "tick: 100h", 1), "gossip.tick"},
	} {
		before, addrs := a.status().Epoch, a.node.frontends.Addrs()
		said := a.reload(tc.text)
		mustLog(t, said, tc.says, "nothing is changed")
		if a.status().Epoch != before || !slices.Equal(a.node.frontends.Addrs(), addrs) || strings.Contains(said, "reload: listeners") {
			t.Errorf("%s: something changed", name)
		}
	}
	mustLog(t, a.reload(strings.Replace(plain, "tick: 100ms", "tick: 150ms", 1)), "gossip.tick", "at the next start")
}

func TestAMoreExpensiveRuleOfAReloadIsServed(t *testing.T) {
	t.Parallel()
	url := backend(t)
	a := begin(t, setup{name: "a", dir: t.TempDir(), roster: []string{"a", "b"}, backend: url})
	eventually(t, "a is ready", func() bool { return a.status().Ready })
	plain := setup{name: "a", roster: []string{"a", "b"}, backend: url}.yaml()
	expensive := strings.Replace(plain, "class: high}]", "class: high, cost: 1600}]", 1) // more than one second's worth of the share, which is 1500/s
	a.reload(expensive)
	eventually(t, "a request of cost 1600 passes", func() bool { return a.get("/high") == 200 })
}

func TestNodesThatReadTheSameFileAtOnceMakeOneEpoch(t *testing.T) {
	t.Parallel()
	nodes := cluster(t)
	awaitLimitEverywhere(t, nodes, 3000)
	for _, l := range nodes {
		text := setup{name: l.name, limit: 1500}.yaml()
		l.file.Store(&text)
	}
	for _, l := range nodes {
		l.hangup <- os.Signal(syscall.SIGHUP)
	}
	for _, l := range nodes {
		eventually(t, l.name+" has reloaded", func() bool { return strings.Contains(l.logged.String(), "reload: listeners") })
	}
	if e := awaitLimitEverywhere(t, nodes, 1500); e.Version != 2 {
		t.Errorf("version %d after one change, want 2", e.Version)
	}
	for _, l := range nodes {
		if said := l.logged.String(); hasError(said) {
			t.Errorf("%s:\n%s", l.name, said)
		}
	}
}

// A node stops all its goroutines, at whatever moment it is shut down. TestMain checks for leaks.
func TestANodeMayEndInTheMiddleOfAnything(t *testing.T) {
	t.Parallel()
	ended := make(chan struct{})
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
		close(ended)
	}))
	defer slow.Close()
	a := begin(t, setup{name: "a", dir: t.TempDir(), roster: []string{"a", "b"}, backend: slow.URL})
	b := begin(t, setup{name: "b", dir: t.TempDir(), roster: []string{"a", "b"}, seed: a.node.gossip.Addr()})
	eventually(t, "both are ready and live", func() bool {
		return a.status().Ready && b.status().Ready && a.liveMembers() == 2 && b.liveMembers() == 2
	})
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var resp *http.Response
	eventually(t, "a request that never ends is admitted", func() bool {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, a.url("/high"), nil)
		if err != nil {
			t.Fatal(err)
		}
		if resp, err = client.Do(r); err != nil {
			t.Fatal(err)
		}
		if resp.StatusCode != 200 {
			resp.Body.Close()
		}
		return resp.StatusCode == 200
	})
	defer resp.Body.Close()
	a.change(api.ChangeRequest{Name: "f.yaml", File: budgetFile(1500, 60), Canary: "b", CanarySeconds: 3600})
	moved := strings.Replace(setup{name: "a", roster: []string{"a", "b"}}.yaml(), `edge, listen: "127.0.0.1:0"`, `edge, listen: "[::1]:0"`, 1)
	mustLog(t, a.reload(moved), "frontend opens", "frontend closes")
	a.hangup <- os.Signal(syscall.SIGHUP)
	a.end()
	<-ended
	mustLog(t, a.logged.String(), "requests still under way were cut off")
	b.end()
	if hasError(b.logged.String()) {
		t.Errorf("b:\n%s", b.logged.String())
	}
}

// hasError reports whether a log has an error other than a stall, which a busy machine can cause.
func hasError(log string) bool {
	return strings.Count(log, "level=ERROR") > strings.Count(log, `level=ERROR msg="the decision loop`)
}
