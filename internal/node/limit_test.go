package node

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/internal/model/api"
)

func limitOf(name string, amounts ...string) api.ChangeRequest {
	return api.ChangeRequest{Limit: &api.LimitChange{Name: name, Amounts: amounts}}
}

func TestALimitBuildsOnAPendingChangeAndNeedsNoFlags(t *testing.T) {
	t.Parallel()
	nodes := cluster(t)
	a, b, c := nodes[0], nodes[1], nodes[2]
	awaitLimitEverywhere(t, nodes, 3000)
	a.expectRefused(t, limitOf("orign", "5/s"), 409, "did you mean origin?")
	a.expectRefused(t, limitOf("origin", "5"), 400)

	trial := a.change(api.ChangeRequest{File: budgetFile(2000, 50), Canary: "a", CanarySeconds: 600})
	a.expectRefused(t, limitOf("origin", "5/s"), 409, "subak change abandon")
	if _, err := a.client().Abandon(t.Context()); err != nil {
		t.Fatal(err)
	}
	a.awaitChange(trial.Epoch, api.ChangeAbandoned)
	awaitLimitEverywhere(t, nodes, 3000)

	c.end()
	a.change(api.ChangeRequest{File: budgetFile(3000, 70)})
	eventually(t, "b has the pending change", func() bool { return b.status().Budgets[0].Classes[0].Reservation == 2100 })
	for _, step := range []struct {
		rate           string
		limit, reserve float64
	}{{"1000/s", 1000, 700}, {"3000/s", 3000, 2100}, {"4000/s", 4000, 2800}} {
		if made := b.change(limitOf("origin", step.rate)); made.Disrupts {
			t.Errorf("%s disrupts: %v", step.rate, made.Warnings)
		}
		eventually(t, "a has "+step.rate+" with the pending reserves", func() bool {
			got := a.status().Budgets[0]
			return got.Limit == step.limit && got.Classes[0].Reservation == step.reserve
		})
	}
}

func TestALimitKeepsAnExplicitBurst(t *testing.T) {
	t.Parallel()
	s := setup{name: "a", dir: t.TempDir(), roster: []string{"a"}}
	a := beginText(t, s, strings.NewReplacer("cluster: {", "cluster: {single: true, ", "limit: 3000/s", "limit: 600/min\n    burst: 1s").Replace(s.yaml()))
	eventually(t, "a is ready", func() bool { return a.status().Ready })
	a.change(limitOf("origin", "1200/min"))
	awaitLimitEverywhere(t, []*testNode{a}, 20)
	if got := a.status().Budgets[0].BurstSeconds; got != 1 {
		t.Errorf("the burst is %v s", got)
	}
}

const withoutClasses = "budgets: [{name: origin, limit: 6000/s}]\n"

func (l *testNode) ruleAlarm() string {
	for _, a := range l.status().Alarms {
		if a.Kind == "rule" {
			return a.Words
		}
	}
	return ""
}

// checkOf returns the status of a proxy's check of a request for path.
func (l *testNode) checkOf(path string) int {
	l.t.Helper()
	r, _ := http.NewRequest(http.MethodGet, l.url("/v1/check"), nil)
	r.Header.Set("X-Original-Method", http.MethodGet)
	r.Header.Set("X-Original-URI", path)
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		l.t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}

// pollsQuota reports whether a proxy that asks for a class of the budget origin gets a rate.
func (l *testNode) pollsQuota(class string) bool {
	l.t.Helper()
	body := `{"holder":"nginx","buckets":[{"budget":"origin","class":"` + class + `","refused":5}]}`
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Post(l.url("/v1/quota"), "application/json", strings.NewReader(body))
	if err != nil {
		l.t.Fatal(err)
	}
	defer resp.Body.Close()
	var got struct {
		Buckets []struct {
			Class string
			Rate  float64
		}
	}
	return json.NewDecoder(resp.Body).Decode(&got) == nil && len(got.Buckets) == 1 && got.Buckets[0].Class == class && got.Buckets[0].Rate > 0
}

func TestRulesWhoseClassHasGonePayInTheLowestClassAndRaiseAnAlarm(t *testing.T) {
	t.Parallel()
	s := setup{name: "a", dir: t.TempDir(), roster: []string{"a"}, more: envoyLines("127.0.0.1:0", "")}
	text := strings.NewReplacer("cluster: {", "cluster: {single: true, ", "check: {", "quota: {enabled: true}, trusted_hops: 1, check: {refusal_status: 429, ", "term: 1s", "term: 3s").Replace(s.yaml())
	a := beginText(t, s, text)
	eventually(t, "a is ready", func() bool { return a.status().Ready })
	conn := a.dialEnvoy(t, insecure.NewCredentials())

	a.change(api.ChangeRequest{File: withoutClasses})
	eventually(t, "the listener admits", func() bool { return a.checkOf("/high") == 200 && a.checkOf("/low") == 200 })
	eventually(t, "Envoy's service admits", func() bool {
		res, err := callEnvoy(t, conn, "/high", 1)
		return err == nil && res.OverallCode == rlsv3.RateLimitResponse_OK
	})
	eventually(t, "a proxy gets a quota", func() bool { return a.pollsQuota("high") })
	if n, _ := metric(t, a, "budget_gate_decisions_total", "class=default"); n < 2 {
		t.Errorf("%v requests were charged to the remaining class", n)
	}
	eventually(t, "the alarm is raised", func() bool { n, _ := metric(t, a, "budget_node_alarm", "kind=rule"); return n == 1 })
	mustLog(t, a.ruleAlarm(), "listener edge charges origin/high", "envoy frontend envoys", "pay in origin/default", "--revert")

	a.expectRefused(t, api.ChangeRequest{File: text}, 409, "limit 6000/s -> 3000/s", "repeat the command with --revert")
	a.change(api.ChangeRequest{File: text, Revert: true})
	eventually(t, "the alarm ends", func() bool { return a.ruleAlarm() == "" })

	eventually(t, "an outdated snippet gets a quota, and is named", func() bool {
		return a.pollsQuota("older") && strings.Contains(a.ruleAlarm(), "origin/older")
	})

	a.reload(strings.Replace(text, "default: {budget: origin, class: low}", "on_unknown: deny", 1))
	a.change(api.ChangeRequest{File: withoutClasses, Revert: true})
	eventually(t, "on_unknown decides", func() bool { return a.checkOf("/high") == 403 && strings.Contains(a.ruleAlarm(), "are refused") })
	if a.pollsQuota("high") {
		t.Error("a proxy gets a quota despite on_unknown: deny")
	}
}

func TestAPlanSaysWhetherItDisruptsTraffic(t *testing.T) {
	t.Parallel()
	nodes := cluster(t)
	awaitLimitEverywhere(t, nodes, 3000)
	check := func(file, warning string) {
		t.Helper()
		plan := nodes[0].change(api.ChangeRequest{File: file, DryRun: true})
		warned := slices.ContainsFunc(plan.Warnings, func(w string) bool { return strings.Contains(w, warning) })
		if plan.Disrupts != (warning != "") || plan.Disrupts && !warned {
			t.Errorf("%s: disrupts: %v, warnings: %q, want %q", file, plan.Disrupts, plan.Warnings, warning)
		}
	}
	allowance := budgetFile(3000, 60) + "    allowances: [1M/day]\n"
	check(budgetFile(10, 30), "")
	check(allowance, "")
	check(withoutClasses, "pay in origin/default")
	check("budgets: [{name: renamed, limit: 5/s}]", "are refused")
	check("nodes: [{name: a}, {name: b}]", "will admit nothing: c")
	check("key_limits: [{name: k, per: {client: true}, limit: 0/s}]", "will refuse every key")
	check("key_limits: [{name: k, per: {client: true}, limit: $5/day}]", "has no prices")
	nodes[2].end()
	eventually(t, "c is unreachable", func() bool { return nodes[0].liveMembers() == 2 })
	check(allowance, "")
	nodes[1].end()
	eventually(t, "a has no majority", func() bool { return nodes[0].liveMembers() == 1 })
	check(allowance, "admit nothing")
}
