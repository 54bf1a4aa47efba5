//go:build slow

package node

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/internal/model/api"
)

func TestRulesWhoseClassHasGonePayInTheLowestClassAndRaiseAnAlarm(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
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
	})
}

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
	resp, err := httpClient(l.t).Transport.RoundTrip(r)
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
	client := httpClient(l.t)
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
