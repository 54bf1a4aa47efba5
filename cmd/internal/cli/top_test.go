package cli

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/model/epoch"
)

const billedNode = `cluster: {name: billed, single: true, data_dir: %q}
gossip: {listen: "127.0.0.1:0"}
nodes: [{name: ams}]
budgets:
  - name: api
    limit: 1000/s
    tenants: {named: [{name: sk-secret, limit: 500/s, allowances: [40/month]}]}
listeners: [{name: edge, listen: "127.0.0.1:0", check: {enabled: true}, default: {budget: api}, trusted_peers: [127.0.0.0/8], tenant: {header: X-Key}}]
`

// call sends one request of a tenant and reports whether it was admitted.
func (p *process) call(tenant string) bool {
	listener := p.await(p.log, `listener=edge[^\n]*?(127\.0\.0\.1:\d+)`)[1]
	r, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://"+listener+"/v1/check", nil)
	p.must(err)
	r.Header.Set("X-Key", tenant)
	resp, err := http.DefaultClient.Do(r)
	p.must(err)
	p.must(resp.Body.Close())
	return resp.StatusCode/100 == 2
}

func TestUsageAndAllowancesSurviveAStopAndAKill(t *testing.T) {
	t.Parallel()
	_, end := calendar.Calendar{}.Window(calendar.Month, time.Now())
	if left := time.Until(end); left < time.Minute {
		<-time.After(left) // wait for the next month, so that the counts do not reset during the test
	}
	dir, id, admitted := t.TempDir(), epoch.IDOf("sk-secret").String(), 0
	text := fmt.Sprintf(billedNode, dir)
	p := launch(t, text)
	spend := func() string {
		if p.call("sk-secret") {
			admitted++
		}
		return fmt.Sprint(admitted, " ", p.run("top"))
	}
	file := func() string {
		data, _ := os.ReadFile(filepath.Join(dir, "usage", time.Now().UTC().Format("2006-01")+".csv"))
		return string(data)
	}
	p.await(spend, `^10 `)
	p.must(p.cmd.Process.Signal(syscall.SIGTERM))
	p.must(p.cmd.Wait())
	p.await(file, `,ams,api,default,`+id+`,,10,10,`)

	p = launch(t, text)
	p.await(func() string { return p.run("top") }, ` 500/s +10 +10 [^\n]*`+id+`.*40/month +10 `)
	p.await(spend, `^20 `)
	p.await(file, id+`,,20,20,`)
	p.await(p.metrics, `budget_tenant_requests_total{[^}]*`+id+`"} 20\n`)
	explained := p.await(func() string { return p.run("explain", "--tenant", "sk-secret") }, `^exit 0.*500/s.*admitted 20 of.*`)[0]
	if all := explained + p.run("top", "--json") + p.run("status", "--json") + p.metrics() + p.log() + file(); strings.Contains(all, "secret") {
		t.Errorf("the tenant's name is shown:\n%s", all)
	}
	p.must(p.cmd.Process.Kill())
	_ = p.cmd.Wait()

	p = launch(t, text, "--usage-names")
	p.await(spend, `sk-secret +40/month +40 .*spent`)
	if admitted > 40 || p.call("sk-secret") {
		t.Errorf("%d of 40 were admitted, or one more", admitted)
	}
	p.await(func() string { return fmt.Sprint(p.call("=A1,\xff"), p.run("top", "--by", "cost")) }, `^true.*%3DA1,%FF`)
	for args, want := range map[string]string{
		"top nope": "exit 5", "top api nope": "exit 5", "top --by size": "exit 2", "top -n 0": "exit 2",
		"explain --tenant %3DA1,%FF": "exit 0",
		"explain --tenant nobody":    "exit 5", "explain --tenant-id acme": "exit 2", "explain api --tenant-id " + id: "exit 0",
	} {
		p.await(func() string { return p.run(strings.Fields(args)...) }, "^"+want)
	}
}

func TestTenantsRatesAreShownInThePeriodOfTheLimit(t *testing.T) {
	t.Parallel()
	p := launch(t, strings.ReplaceAll(fmt.Sprintf(billedNode, t.TempDir()), "00/s", "40/min"))
	p.await(func() string { return p.run("top") }, ` 0/min +0/min .* 540/min `)
	p.await(func() string { return p.run("explain", "--tenant", "sk-secret") }, `over all nodes is 540/min`)
}
