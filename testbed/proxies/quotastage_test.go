//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
)

const quotaNode = `
cluster: {name: doors, single: true, data_dir: %q}
node: {name: here}
gossip: {listen: %q, term: 3s, profile: local}
admin: {listen: "unix:%s"}
nodes: [{name: here, weight: 1}]
budgets: %s
listeners:
  - name: edge
    listen: %s
    quota: {enabled: true}
`

// quotaStage starts a node whose listener assigns quotas to proxies. listener holds additional YAML
// fields for that listener.
func quotaStage(t *testing.T, budgets, listener string) *stage {
	t.Helper()
	r := prepareStage(t)
	r.write("subak.yaml", fmt.Sprintf(quotaNode, r.dir+"/data", r.listeners[nginxListener], r.dir+"/admin.sock", budgets, r.listeners[proxyListener])+listener)
	r.launchNode("--bootstrap")
	return r
}

func (r *stage) subak(args ...string) string {
	r.t.Helper()
	out, problems, err := r.machine.Output(append([]string{"subak"}, args...)...)
	if err != nil {
		r.t.Fatalf("subak %v: %v\n%s", args, err, problems)
	}
	r.warnings = problems
	return out
}

// snippet returns the output of subak snippet, and the lines that it instructs the operator to add
// to a site.
func (r *stage) snippet(proxy string, flags ...string) (text, added string) {
	r.t.Helper()
	text = r.subak(append([]string{"snippet", proxy, r.dir + "/subak.yaml"}, flags...)...)
	return text, operator.LinesToAdd(text)
}

// module saves a proxy's Lua module, and returns its path.
func (r *stage) module(proxy string) string {
	text := r.subak("snippet", proxy, "--lua")
	if r.waits { // lengthen the timeout, or a node that stalls for a second would let requests bypass their key limits
		text = replaceOnce(r.t, text, "local TIMEOUT = 1 ", "local TIMEOUT = 30 ")
		text = replaceOnce(r.t, text, "local ASK_TIMEOUT = 1.5 ", "local ASK_TIMEOUT = 30 ")
	}
	if r.holds { // a restart can take longer on a busy machine
		text = replaceOnce(r.t, text, "local HOLD = 5 ", "local HOLD = 50 ")
	}
	return r.write(proxy+".lua", text)
}

// quotaProxy is a proxy that makes decisions locally from quotas. It has its own directory and
// address.
type quotaProxy struct {
	*stage
	name    string
	process *rig.Process
	client  *http.Client
}

func eachQuotaProxy(t *testing.T, f func(t *testing.T, name string)) {
	t.Parallel()
	for _, name := range []string{"nginx", "haproxy"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f(t, name)
		})
	}
}

const nginxSite = `
server {
    listen %s reuseport;
    %s
    location /rewritten { rewrite ^ /plain last; }
    location /redirected { try_files /none /plain; }
}
`

// atEntrance is the line that limits every request of a server, also those that nginx answers itself.
const atEntrance = "server_rewrite_by_lua_block { package.loaded.subak.limit() }\n"

// nginxServer returns nginxSite at an address, limited by the lines that a snippet names.
func (r *stage) nginxServer(address, added string) string {
	plain := "location /plain { return 200 $pid; }"
	if strings.Contains(added, "@origin") {
		plain = "location /plain {" + strings.Replace(added, "@origin", "@plain", 1) + "}\nlocation @plain { return 200 $pid; }"
	}
	return fmt.Sprintf(nginxSite, address, operator.NginxLimited(added, "", "proxy_pass http://"+r.origin.addr+";")+plain)
}

const haproxySite = `
global
    nbthread %d
    stats socket %s/stats level admin expose-fd listeners
    log %[2]s/log local0 emerg
defaults
    mode http
    timeout connect 30s
    timeout client 50s
    timeout server 30s
frontend web
    bind %s
    %s
    option idle-close-on-response
    http-request return status 200 content-type text/plain lf-string %%pid if { path /plain }
    default_backend site
backend site
    server origin %s
`

// startQuotaProxy starts nginx or HAProxy with the unmodified output of subak snippet.
func (r *stage) startQuotaProxy(name string, workers int, fallbacks ...string) *quotaProxy {
	r.t.Helper()
	own := *r
	own.site = fleet.FreeAddress(r.t)
	var err error
	if own.dir, err = os.MkdirTemp(r.dir, ""); err != nil {
		r.t.Fatal(err)
	}
	d := own.quotaProxy(name)
	flags := append(fallbacks, "--module", d.module(name))
	text, added := r.snippet(name, flags...)
	if name == "nginx" {
		d.startNginx(workers, text)
	} else {
		file := d.write("haproxy.cfg", fmt.Sprintf(haproxySite, workers, d.dir, d.site, added, r.origin.addr))
		r.snippet(name, append(flags, "--into", file)...)
		d.process = d.startProxy(d.program(name), "-W", "-db", "-f", file)
	}
	d.checkWith(r, len(fallbacks) > 0)
	return d
}

func (r *stage) quotaProxy(name string) *quotaProxy {
	return &quotaProxy{stage: r, name: name, client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
}

func (d *quotaProxy) startNginx(workers int, snippet string) {
	modules, text := d.withNginxLua(snippet + d.nginxServer(d.site, operator.LinesToAdd(snippet)))
	d.process = runNginx(d.stage, modules, workers, text)
}

// withNginxLua returns the lines that load the Lua module of the stage's release, and an http block that can use it.
func (r *stage) withNginxLua(block string) (modules, text string) {
	root := ""
	if r.current {
		root = absolute(r.t, currentRoot)
		block = "lua_package_path '" + root + "/usr/share/lua/5.1/?.lua';\n" + block
	}
	return operator.NginxLua(root), block
}

// checkWith registers a cleanup that checks that the stage's node accepted the proxy's usage
// reports.
func (d *quotaProxy) checkWith(r *stage, fallback bool) {
	r.t.Cleanup(func() {
		d.client.CloseIdleConnections()
		if r.server.Running() {
			r.wantReportsAccepted(fallback)
		}
	})
}

// wantReportsAccepted fails if the node has rejected or truncated a proxy's usage report as
// implausible. Truncation is allowed if fallback is set, meaning that the proxy admitted requests
// without a quota.
func (r *stage) wantReportsAccepted(fallback bool) {
	if cut := r.metric("budget_quota_cut_reports_total"); cut > 0 && !fallback {
		r.t.Errorf("%.0f reports of honest proxies were cut", cut)
	}
	if r.metric(`budget_node_alarm{kind="report"`) > 0 {
		r.t.Error("an honest proxy has raised the alarm")
	}
}

func (d *quotaProxy) get(path string, header ...string) response {
	d.t.Helper()
	a, err := request(d.client, "GET", d.url(path), "", header...)
	if err != nil {
		d.t.Fatal(err)
	}
	return a
}

// await repeats a request until the response has the given status.
func (d *quotaProxy) await(path string, status int, header ...string) (a response) {
	d.t.Helper()
	d.pollSlowly(fmt.Sprint("status ", status, " for ", path), func() bool {
		a = d.get(path, header...)
		return a.StatusCode == status
	})
	return a
}

// pollSlowly is like stage.until, but polls a tenth as often. It is for conditions that take
// seconds.
func (d *quotaProxy) pollSlowly(what string, holds func() bool) {
	d.t.Helper()
	looks := -1
	d.until(d.process, what, func() bool { looks++; return looks%10 == 0 && holds() })
}

// workers returns the process ids of the master's children.
func (d *quotaProxy) workers() []string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", d.process.PID()))
	if err != nil {
		d.t.Fatal(err)
	}
	return strings.Fields(string(text))
}

// reload reloads the proxy and waits until its old workers have exited.
func (d *quotaProxy) reload() {
	d.t.Helper()
	old := d.workers()
	d.client.CloseIdleConnections()
	signal := map[string]syscall.Signal{"nginx": syscall.SIGHUP, "haproxy": syscall.SIGUSR2}[d.name]
	var sent time.Time
	d.pollSlowly("the end of the old workers", func() bool {
		if time.Since(sent) > 5*time.Second && slices.Equal(old, d.workers()) { // a master process that is still starting ignores the signal
			sent = time.Now()
			_ = d.process.Signal(signal) // the error is ignored, because pollSlowly fails if the process has exited
		}
		return !slices.ContainsFunc(d.workers(), func(pid string) bool { return slices.Contains(old, pid) })
	})
}

func (r *stage) admin(path string) string {
	r.t.Helper()
	code, body := r.server.Get(path)
	if code == 0 {
		r.t.Fatal(body)
	}
	return body
}

// metric sums the node's metric series that match selector. It fails the test if the node does not
// respond.
func (r *stage) metric(selector string) float64 {
	sum, _ := rig.Metrics(r.admin("/metrics")).Sum(selector)
	return sum
}

type admissions struct{ fleet.Admissions }

// load offers up to a rate of requests until stop is called.
func (a *admissions) load(t *testing.T, url string, rate int) (stop func()) {
	const perSecond = 50 // the clients send their batches at the same moments, so that the proxy's workers compete
	clients := min(rate/perSecond, 20)
	var stops []func()
	for range clients {
		c := &http.Client{Transport: &http.Transport{}}
		stops = append(stops, fleet.Pace(t, perSecond, 1, func(int) {
			for range rate / perSecond / clients {
				a.Get(c, url, nil)
			}
		}), c.CloseIdleConnections)
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}
