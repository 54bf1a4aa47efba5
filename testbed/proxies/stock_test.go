//go:build slow

package proxies

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/internal/operator"
)

const (
	// usersGlobal has settings that HAProxy accepts only before the first Lua file is loaded.
	usersGlobal = `	nbthread 3
.if version_atleast(3.1)
	tune.lua.bool-sample-conversion normal
.endif
	lua-load %s
`
	usersLua = `core.register_fetches("closed", function(txn) return txn.sf:path() == "/closed" and txn.f:always_true() end)`
	// usersSite has its own rate limit, on the stick counter that the snippet would choose first.
	usersSite = `
# The shop.
frontend web
	bind %s
	stick-table type ip size 10 store http_req_cnt
	http-request track-sc2 src if { path /own }
	http-request deny deny_status 410 if { path /own } { sc2_http_req_cnt gt 1 }
	http-request deny if { lua.closed -m bool }
	# subak
	default_backend site

backend site
	server origin %s
`
)

// stockHAProxy returns the configuration file of Debian's package, with a user's additions and the
// stage's paths.
func (r *stage) stockHAProxy(syslog string) string {
	text, err := os.ReadFile(currentRoot + "/etc/haproxy/haproxy.cfg")
	if err != nil {
		operator.Lacks(r.t, "current haproxy")
	}
	moved := []string{
		"/dev/log", syslog, "/run/haproxy/admin.sock", r.dir + "/stats", "/etc/haproxy/errors", absolute(r.t, currentRoot+"/etc/haproxy/errors"),
		"\tdaemon\n", fmt.Sprintf(usersGlobal, r.write("own.lua", usersLua)),
	}
	if os.Geteuid() == 0 {
		moved = append(moved, "/var/lib/haproxy", r.t.TempDir(), "user haproxy", "uid 65534", "group haproxy", "gid 65534")
	} else {
		moved = append(moved, "chroot /var/lib/haproxy", "", "user haproxy", "", "group haproxy", "")
	}
	return strings.NewReplacer(moved...).Replace(string(text)) + fmt.Sprintf(usersSite, r.site, r.origin.addr)
}

func (r *stage) askHAProxy(command string) string {
	conn, err := net.Dial("unix", r.dir+"/stats")
	if err != nil {
		return err.Error()
	}
	defer func() { _ = conn.Close() }()
	fmt.Fprintln(conn, command)
	said, _ := io.ReadAll(conn)
	return string(said)
}

func TestAStockHAProxyKeepsItsSettingsAndItsTenantsLimits(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup
	for _, current := range []bool{false, true} {
		for _, way := range []string{"-W", "-sf"} { // Debian's systemd unit uses -W
			all.Go(func() { t.Run(withRelease(way, current), func(t *testing.T) { stockHAProxyKeeps(t, way, current) }) })
		}
	}
	all.Wait()
}

func stockHAProxyKeeps(t *testing.T, way string, current bool) {
	r := quotaStage(t, "[{name: b, limit: 10000/s, classes: [{name: c, reserve: 100%, tenants: {fair: true, each: 10/h per node}}]}]", "    budget: b\n    trusted_peers: [127.0.0.0/8]\n    tenant: {header: X-Tenant}\n")
	r.current = current
	syslog, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syslog.Close() }()
	file, module := r.write("haproxy.cfg", r.stockHAProxy(syslog.LocalAddr().String())), r.module("haproxy")
	r.snippet("haproxy", "--module", module, "--into", file)
	args := []string{"-db", "-f", file}
	if way == "-W" {
		args = append(args, way)
	}
	d := r.quotaProxy("haproxy")
	d.process = r.startProxy(r.program("haproxy"), args...)
	d.checkWith(r, false)

	d.await("/", http.StatusOK)
	d.get("/own")
	if own, closed := d.get("/own").StatusCode, d.get("/closed").StatusCode; own != 410 || closed != 403 {
		t.Errorf("the user's own rules answer %d and %d, want 410 and 403", own, closed)
	}
	_ = syslog.SetDeadline(time.Now().Add(time.Minute))
	for line := make([]byte, 4096); !regexp.MustCompile(`web site/origin .* 200 .*"GET /own`).Match(line); {
		if _, _, err := syslog.ReadFrom(line); err != nil {
			t.Fatal("no line in the access log: ", err)
		}
	}

	admitted := 0
	for round := range 3 {
		d.await("/", http.StatusOK, fmt.Sprint("X-Tenant: new-", round))
		for range 7 {
			if d.get("/", "X-Tenant: a").StatusCode == http.StatusOK {
				admitted++
			}
		}
		if round < 2 {
			r.snippet("haproxy", "--module", module, "--into", file)
			d.reloadBy(way, args)
		}
	}
	if admitted != 10 {
		t.Errorf("%d requests passed a limit of 10, with two reloads", admitted)
	}
}

func (d *quotaProxy) reloadBy(way string, args []string) {
	if way == "-W" {
		d.reload()
		return
	}
	d.client.CloseIdleConnections()
	old := d.process
	d.process = d.startProxy(d.program("haproxy"), append(args, way, strconv.Itoa(old.PID()))...)
	d.pollSlowly("the end of the old process", func() bool { ended, _ := old.Ended(); return ended })
	if _, err := old.Ended(); err != nil {
		d.t.Errorf("the old process crashed: %v\n%s", err, old.Last(20))
	}
}

// A package upgrade replaces the Lua modules, but keeps the snippets. Those in testdata are
// the output of the last release.
func TestTheSnippetsOfAReleaseRunWithTodaysModuleAndNode(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := quotaStage(t, "[{name: b, limit: 10000/s, classes: [{name: c, reserve: 100%, tenants: {fair: true, each: 0.001/s per node}}]}]", "    budget: b\n    trusted_peers: [127.0.0.0/8]\n    tenant: {header: X-Tenant}\n")
		released, err := os.ReadFile("../../internal/admin/snippet/testdata/released." + name)
		if err != nil {
			t.Fatal(err)
		}
		_, port, _ := net.SplitHostPort(r.listeners[proxyListener])
		text := strings.NewReplacer("8082", port, "/usr/share/subak/"+name+".lua", r.module(name)).Replace(string(released))
		d := r.quotaProxy(name)
		if name == "nginx" {
			d.startNginx(1, text)
		} else {
			site := strings.Replace(fmt.Sprintf(haproxySite, 1, d.dir, d.site, "", r.origin.addr), "frontend web", "frontend web from subak", 1)
			d.process = d.startProxy(d.program(name), "-W", "-db", "-f", d.write("subak.cfg", text), "-f", d.write("site.cfg", site))
		}
		d.checkWith(r, false)
		d.await("/", http.StatusOK, "X-Tenant: a")
		d.await("/", http.StatusTooManyRequests, "X-Tenant: a")
		if a := d.get("/", "X-Tenant: a"); a.StatusCode != http.StatusTooManyRequests || len(a.Header.Get("Retry-After")) < 3 {
			t.Errorf("a tenant above its limit got %d, %v", a.StatusCode, a.Header)
		}
		d.await("/", http.StatusOK, "X-Tenant: b")
		d.pollSlowly("the tenant's counts", func() bool { return len(r.usage()) == 2 || d.lostCounts() })
		if r.wantsNewSnippet() {
			t.Error("the node calls the snippet outdated")
		}
	})
}
