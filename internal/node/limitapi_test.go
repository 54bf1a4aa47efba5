package node

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/subak-io/subak/internal/base/fastpath/fastpathtest"
)

type apiReply struct {
	status  int
	Allowed bool
	Cause   string
	ResetMs int64 `json:"reset_ms"`
	RetryMs int64 `json:"retry_after_ms"`
}

func postJSON(t *testing.T, url, token, body string) (reply apiReply) {
	r, _ := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	r.Header = http.Header{"Content-Type": {"application/json"}, "Authorization": {"Bearer " + token}}
	res, err := httpClient(t).Do(r)
	if err != nil {
		t.Error(err)
		return reply
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	json.Unmarshal(text, &reply)
	reply.status = res.StatusCode
	return reply
}

func (l *testNode) apiURL(route string) string {
	fastpathtest.Repeat(l.t)
	addrs := l.node.frontends.Addrs()
	return fmt.Sprintf("http://%s/v1/%s", addrs[len(addrs)-1], route)
}

func (l *testNode) callAPI(route, body string) apiReply {
	return postJSON(l.t, l.apiURL(route), "", body)
}

// singleWith returns the file of a single node with the given limits and frontends.
func singleWith(admin, sections string) string {
	return `cluster: {name: test, single: true}
node: {name: a}
nodes: [{name: a}]
gossip: {listen: "127.0.0.1:0", profile: local, tick: 100ms, term: 1s}
admin: {listen: "127.0.0.1:0"` + admin + "}\n" + sections
}

func TestCallersCannotLiftAnOperatorsBlockAndNoLogHasTheirKey(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const call = `{"name":"own","key":"sk-4f9a","limit":"5/min"}`
		log := filepath.Join(t.TempDir(), "access.log")
		a := beginText(t, setup{name: "a"}, singleWith("", "limit_api: {listen: '127.0.0.1:0'}\nusage: {names: true}\naccess_log: {requests: all, file: "+log+"}"))
		eventually(t, "a call is allowed", func() bool { return a.callAPI("limit", call).Allowed })
		if got := postJSON(t, "http://"+a.node.web.Addr()+"/v1/keys/block", "", `{"name":"own","key":"sk-4f9a"}`); got.status != http.StatusOK {
			t.Fatalf("the operator's block: %+v", got)
		}
		for _, route := range []string{"reset", "refund", "limit"} {
			if got := a.callAPI(route, call); got.Cause != "blocked" {
				t.Errorf("%s: %+v", route, got)
			}
		}
		a.callAPI("sk-4f9a", call)
		batch, err := httpClient(t).Post(a.apiURL("batch"), "application/x-ndjson", strings.NewReader(strings.Replace(call, "own", "batched", 1)+"\nsk-4f9a"))
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, batch.Body)
		a.end()
		text, _ := os.ReadFile(log)
		for _, want := range []string{`"door":"api"`, `"path":"/v1/reset"`, `"decision":"refused","cause":"blocked"`, `"key_limit":"own"`, `"status":404`, `"key_limit":"batched"`, `"status":400`} {
			mustLog(t, string(text), want)
		}
		if strings.Contains(string(text)+a.logged.String(), "sk-4f9a") {
			t.Errorf("a log has the key:\n%s", text)
		}
	})
}

func TestABlockedCallerIsToldWhenTheBlockEnds(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const call, day, slack = `{"name":"own","key":"k","limit":"5/min"}`, 86_400_000, 600_000
		a := beginText(t, setup{name: "a"}, singleWith("", "limit_api: {listen: '127.0.0.1:0'}"))
		eventually(t, "a call is allowed", func() bool { return a.callAPI("limit", call).Allowed })
		block := "http://" + a.node.web.Addr() + "/v1/keys/block"

		postJSON(t, block, "", `{"name":"own","key":"k","seconds":86400}`)
		for _, route := range []string{"limit", "reset"} {
			if got := a.callAPI(route, call); got.Cause != "blocked" || got.RetryMs > day || got.RetryMs < day-slack || got.ResetMs != got.RetryMs {
				t.Errorf("%s during a block of a day: %+v", route, got)
			}
		}
		postJSON(t, block, "", `{"name":"own","key":"k"}`)
		if got := a.callAPI("limit", call); got.Cause != "blocked" || got.RetryMs != -1 || got.ResetMs != 0 {
			t.Errorf("during a block without an end: %+v", got)
		}
	})
}

func TestARemovedLimitAPIDoesNotReturnWithItsOldToken(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const token = "p7q2Jd81hQw0Lc6TnR4y"
		dir := t.TempDir()
		os.WriteFile(dir+"/api", []byte(token), 0o600)
		file := singleWith("", "budgets: [{name: origin, limit: 10/s}]\n")
		withAPI := file + "limit_api: {listen: '127.0.0.1:0', token_file: " + dir + "/api}"
		a := beginText(t, setup{name: "a"}, withAPI)
		a.reload(file)
		os.Remove(dir + "/api")
		a.reload(withAPI)
		if got := postJSON(t, a.apiURL("limit"), token, `{"budget":"origin"}`); got.status != http.StatusUnauthorized {
			t.Errorf("got %+v, want 401", got)
		}
	})
}

func TestTheLimitAPIFollowsReloadsAndDrains(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const admin, first, second = "k3v9Jd81hQw0Lc6TnR4y", "p7q2Jd81hQw0Lc6TnR4y", "z5m8Jd81hQw0Lc6TnR4y"
		const call = `{"name":"own","key":"k","limit":"1/5min"`
		dir := t.TempDir()
		os.WriteFile(dir+"/admin", []byte(admin), 0o600)
		file := singleWith(", token_file: "+dir+"/admin", "budgets: [{name: origin, limit: 10/s}]\n")
		a := beginText(t, setup{name: "a", drain: time.Minute}, file)
		reloadWith := func(token string) {
			os.WriteFile(dir+"/api", []byte(token), 0o600)
			a.reload(file + "limit_api: {listen: '127.0.0.1:0', token_file: " + dir + "/api}")
		}
		reloadWith(first)
		url := a.apiURL("limit")
		eventually(t, "a call is allowed", func() bool { return postJSON(t, url, first, call+"}").Allowed })
		reloadWith(second)
		reloadWith(admin) // is refused, so the second token stays
		for token, want := range map[string]int{first: 401, admin: 401, "": 401, second: 200} {
			if got := postJSON(t, url, token, call+"}"); got.status != want || got.Allowed {
				t.Errorf("token %q: got %+v, want %d and a count that has outlasted the reloads", token, got, want)
			}
		}
		if got := postJSON(t, "http://"+a.node.web.Addr()+"/v1/keys/show", second, `{"name":"own","key":"k"}`); got.status != http.StatusUnauthorized {
			t.Errorf("the admin API with a caller's token: %+v", got)
		}

		waiter := make(chan apiReply, 1)
		go func() { waiter <- postJSON(t, url, second, call+`,"wait":"10m"}`) }()
		eventually(t, "the call waits", func() bool {
			families, _ := a.node.reg.Gather()
			return slices.ContainsFunc(families, func(f *dto.MetricFamily) bool {
				return f.GetName() == "budget_limit_api_requests_waiting" && f.GetMetric()[0].GetGauge().GetValue() == 1
			})
		})
		a.end()
		if got := <-waiter; got.status != http.StatusServiceUnavailable {
			t.Errorf("a waiting call at a stopping node: %+v", got)
		}
	})
}
