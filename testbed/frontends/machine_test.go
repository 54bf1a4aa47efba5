//go:build linux && frontends

package frontends

import (
	"cmp"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

// Each machine has its own loopback, so the default ports are free. The first four are those of subak init.
const (
	originAddress   = "127.0.0.1:9000"
	listenerAddress = "127.0.0.1:8080"
	adminAddress    = "127.0.0.1:7947"
	limitAPIAddress = "127.0.0.1:7900"
	siteAddress     = "127.0.0.1:8000"
)

// patience is the timeout of a request and of a planned stop. Only a fault should reach it.
const patience = 20 * time.Second

// machine is a network namespace with a node and its frontend.
type machine struct {
	*fleet.Machine
	cluster *cluster
	host    *wan.Host
	dialer  dialer
	client  *http.Client
	send    sender
	origin  *http.Server
	// entrance is the address of a balancer in front of the proxy, or "".
	entrance string

	generator    string // the executable that writes the proxy's files
	daemon       *fleet.Daemon
	proxyCommand []string
	node, proxy  *rig.Process // nil unless the process should be running
}

func newMachine(t *testing.T, c *cluster, host *wan.Host) *machine {
	d, err := newDialer(host)
	must(t, err)
	c.onClose(d.close)
	m := &machine{Machine: fleet.NewMachine(c.owner, host.Name, host), cluster: c, host: host, dialer: d}
	c.onClose(m.Close)
	m.Install(t, cmp.Or(*nodesFlag, fleet.Binary()))
	m.client = &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: d.dial, MaxIdleConnsPerHost: 128}}
	c.onClose(m.client.CloseIdleConnections)
	m.origin = m.Serve(t, originAddress, &c.origin)
	return m
}

// installNode prepares the node of a command line. Its log goes to the machine's report, and its access log nowhere.
func (m *machine) installNode(t *testing.T, line string) {
	line, _, _ = strings.Cut(line, " >")
	if m.cluster.frontend.embedded {
		self, err := os.Executable()
		must(t, err)
		line = applicationVariable + "=" + m.Name + " " + self + strings.TrimPrefix(line, "subak")
	}
	// Dozens of nodes share the cores, and would waste them on idle threads that look for work.
	m.daemon = m.Daemon("GOMAXPROCS=1 " + line + " >/dev/null")
}

func (m *machine) startNode(t *testing.T) { m.node = m.daemon.Start(t).Process }

// restartNode does what systemctl restart does.
func (m *machine) restartNode(t *testing.T) {
	if killed := m.node.Stop(patience); killed {
		t.Errorf("%s did not stop within %s", m.node.Name(), patience)
	}
	m.startNode(t)
}

// restartNodeSlowly leaves the node stopped for 4 s, which is within the 5 s that the guides allow.
func (m *machine) restartNodeSlowly(t *testing.T) {
	m.node.Stop(patience)
	rig.Sleep(t.Context(), 4*time.Second)
	m.startNode(t)
}

func (m *machine) killNode() {
	if m.node != nil {
		m.node.Kill()
		m.node = nil
	}
}

// installFrontend makes the edits to a proxy's files before it starts the proxy.
func (m *machine) installFrontend(t *testing.T, edits ...fileEdit) {
	f := m.cluster.frontend
	if f.mock != nil {
		m.send = f.mock(t, m)
		return
	}
	m.send = func(r *request) int { return m.forward(r, cmp.Or(f.address, siteAddress)) }
	if f.proxy != nil {
		m.proxyCommand = f.proxy.install(t, m)
		for _, e := range edits {
			m.edit(t, e.file, e.old, e.with)
		}
		m.startProxy(t)
	}
}

// startProxy waits until the proxy listens. Five that start at once would take the CPU from other clusters.
func (m *machine) startProxy(t *testing.T) {
	m.proxy = m.StartServer(t, siteAddress, m.proxyCommand...)
}

// killProxy kills the proxy's process group, which includes its workers.
func (m *machine) killProxy() {
	if m.proxy != nil {
		fleet.KillGroup(m.proxy)
		m.proxy = nil
		os.Remove(filepath.Join(m.Dir, "subak-nginx", "origin.sock")) // as the manual says for nginx's second server
	}
}

// reloadFrontend reloads the process that takes the clients' requests.
func (m *machine) reloadFrontend(t *testing.T) {
	if m.proxy == nil {
		must(t, m.node.Signal(syscall.SIGHUP))
		return
	}
	m.cluster.frontend.proxy.reload(t, m)
}

// crashFrontend kills the process that takes the clients' requests, and starts it again at once.
func (m *machine) crashFrontend(t *testing.T) {
	if m.proxy == nil {
		m.killNode()
		m.startNode(t)
		return
	}
	m.killProxy()
	// A worker can hold the port for a moment after its parent has ended.
	must(t, rig.Await(t.Context(), 10*time.Millisecond, func() bool { return !m.Listens(siteAddress) }))
	m.startProxy(t)
}

// awaitReady waits until the node is ready and a request reaches the origin.
func (m *machine) awaitReady(t *testing.T) {
	t.Helper()
	must(t, m.node.Await(t.Context(), "readiness", paced(m.ready)))
	served := func() bool { return m.send(m.cluster.origin.expect(m.cluster.policy.anyone())) == http.StatusOK }
	must(t, cmp.Or(m.proxy, m.node).Await(t.Context(), "a served request", paced(served)))
}

// paced evaluates a condition at most ten times a second, so that waiting for it is no flood.
func paced(holds func() bool) func() bool {
	var last time.Time
	return func() bool {
		if time.Since(last) < 100*time.Millisecond {
			return false
		}
		last = time.Now()
		return holds()
	}
}

func (m *machine) ready() bool {
	status, _ := m.call(http.MethodGet, adminAddress+"/readyz", nil, "")
	return status == http.StatusOK
}

func (m *machine) processes() []*rig.Process {
	return slices.DeleteFunc([]*rig.Process{m.node, m.proxy}, func(p *rig.Process) bool { return p == nil })
}

// mustRun runs a script on the machine.
func (m *machine) mustRun(t *testing.T, script string) {
	t.Helper()
	m.MustRun(t, "sh", "-ec", script)
}

// shell runs a script on the machine until a command fails, and returns its output.
func (m *machine) shell(script string) (string, error) { return m.Run("sh", "-ec", script) }

// forward sends a client's request to an address of this machine, and returns the status.
func (m *machine) forward(r *request, address string) int {
	client := m.client
	if r.source.IsValid() {
		client = &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: m.dialer.from(r.source).dial, DisableKeepAlives: true}}
	}
	res, _ := exchange(client, cmp.Or(r.method, http.MethodGet), address+cmp.Or(r.url, r.path), r.header(), "")
	r.response = res.Header
	return res.StatusCode
}

// call sends an HTTP request to a target, which is an address of this machine and a path.
func (m *machine) call(method, target string, header http.Header, body string) (status int, response string) {
	res, text := exchange(m.client, method, target, header, body)
	return res.StatusCode, text
}

// exchange returns the head and the body of the response, or else the status noResponse and the error.
func exchange(client *http.Client, method, target string, header http.Header, body string) (head http.Response, text string) {
	failed := http.Response{StatusCode: noResponse}
	req, err := http.NewRequest(method, "http://"+target, strings.NewReader(body))
	if err != nil {
		return failed, err.Error()
	}
	req.Header = header
	req.Host = header.Get("Host")
	direct := *client
	direct.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	res, err := direct.Do(req)
	if err != nil {
		return failed, err.Error()
	}
	defer res.Body.Close()
	all, err := io.ReadAll(res.Body)
	if err != nil {
		return failed, err.Error()
	}
	return *res, string(all)
}
