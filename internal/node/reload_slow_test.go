//go:build slow

package node

import (
	"context"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/subak-io/subak/internal/model/api"
)

func TestRulesFollowBudgetsThatComeAndGoUnderLoad(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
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

		mustLog(t, a.reload(withRule), "the cluster's configuration changes", "extra: added", "listeners are as in the file")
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

		deny := strings.NewReplacer("default: {budget: origin, class: low}", "on_unknown: deny")
		mustLog(t, a.reload(deny.Replace(withRule)), "older than the cluster's configuration", "subak apply -f FILE --revert", "listeners stay as they are")
		mustLog(t, a.reload(deny.Replace(plain)), "listeners are as in the file")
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
	})
}

// A node stops all its goroutines, at whatever moment it is shut down. TestMain checks for leaks.
func TestANodeMayEndInTheMiddleOfAnything(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		ended := make(chan struct{})
		slow := newServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
		client := httpClient(t)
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
	})
}

// sendSteadily sends a request every few milliseconds over keep-alive connections, until stop is
// called. It fails the test if a request gets no response, or an error caused by the node.
func sendSteadily(t *testing.T, l *testNode, paths ...string) (stop func()) {
	t.Helper()
	over := make(chan struct{})
	address := l.node.frontends.Addrs()[0].String()
	client := &http.Client{Transport: &http.Transport{DialContext: networkOf(t).Dial}}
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

const extraBudget = "\n  - name: extra\n    limit: 300/s\n    classes: [{name: one, reserve: 50%}, {name: two, reserve: 50%}]\n"
