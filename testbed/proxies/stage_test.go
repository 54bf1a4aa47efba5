//go:build slow

package proxies

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
)

// The addresses used in the configuration files that the manual shows.
const (
	nginxListener = "127.0.0.1:8081" // refuses with 403
	proxyListener = "127.0.0.1:8082" // refuses with 429
	envoyAddr     = "127.0.0.1:8083"
	traefikAddr   = "127.0.0.1:8084" // Traefik's internal entry point for checks
	haproxyAddr   = "127.0.0.1:8085" // HAProxy's internal frontend for checks
	originAddr    = "127.0.0.1:9000"
)

// stage is the test fixture: a node, an origin and, once started, a proxy.
type stage struct {
	t         *testing.T
	dir       string
	machine   *fleet.Machine
	server    *fleet.Node
	origin    *origin
	node      *rig.Process      // the current process of server
	listeners map[string]string // actual address for each address in the documented files
	site      string            // where the proxy listens

	current  bool   // use the current releases of nginx and HAProxy, not the machine's
	waits    bool   // give the Lua modules timeouts that a busy machine cannot trigger
	holds    bool   // a proxy with quotas holds its requests for as long as a restart takes
	warnings string // printed by the latest subak command
}

// origin is the server behind the proxy.
type origin struct {
	addr     string
	requests atomic.Int64
	checks   atomic.Int64 // check requests that wrongly reached the origin instead of the node
}

// newStage starts a node and an origin.
func newStage(t *testing.T) *stage {
	t.Helper()
	r := prepareStage(t)
	r.startNode()
	return r
}

// prepareStage is like newStage, but does not start the node.
func prepareStage(t *testing.T) *stage {
	t.Helper()
	r := &stage{t: t, origin: serveOrigin(t), machine: fleet.NewMachine(t, "stage", nil), site: fleet.FreeAddress(t)}
	r.dir = r.machine.Dir
	r.server = fleet.New(t, "").Add("here", "unix:"+r.dir+"/admin.sock")
	r.listeners = map[string]string{nginxListener: fleet.FreeAddress(t), proxyListener: r.server.Listener}
	r.write("subak.yaml", fmt.Sprintf(clusterPart, r.dir+"/data", r.server.Gossip, r.dir+"/admin.sock")+r.addressed("listeners.yaml"))
	return r
}

// clusterPart is the configuration that the node needs in addition to listeners.yaml.
const clusterPart = `
cluster: {name: doors, single: true, data_dir: %q}
node: {name: here}
gossip: {listen: %q, tick: 20ms, term: 200ms, profile: local}
admin: {listen: "unix:%s"}
nodes: [{name: here, weight: 1}]
budgets:
  - name: origin
    limit: 1000/s
    burst: 100ms
    revocable: false
    classes:
      - {name: confirmed, reserve: 999.999/s, lend: 0%%, borrow: 0%%}
      - {name: uncleared, reserve: 0.001/s, lend: 0%%, borrow: 0%%}
`

// serveOrigin starts an origin that echoes each request's method, target, client address and body.
func serveOrigin(t *testing.T) *origin {
	o := &origin{}
	o.addr = fleet.Origin(t, func(w http.ResponseWriter, r *http.Request) {
		o.requests.Add(1)
		if r.URL.Path == "/v1/check" {
			o.checks.Add(1)
		}
		body, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		fmt.Fprintf(w, "origin: %s %s %s for %s", r.Method, r.RequestURI, body, strings.Join(r.Header.Values("X-Forwarded-For"), ", "))
	})
	return o
}

// addressed reads a file of this directory and substitutes the stage's addresses.
func (r *stage) addressed(name string) string {
	r.t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		r.t.Fatal(err)
	}
	from := []string{originAddr, r.origin.addr}
	for file, here := range r.listeners {
		if r.listeners[file] != "" {
			from = append(from, file, here)
		}
	}
	return strings.NewReplacer(from...).Replace(string(text))
}

// write puts a file into the stage's directory and returns its path.
func (r *stage) write(name, text string) string {
	r.t.Helper()
	path := filepath.Join(r.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		r.t.Fatal(err)
	}
	return path
}

// configure edits the node's configuration file.
func (r *stage) configure(change func(text string) string) {
	r.t.Helper()
	r.machine.Edit(r.t, "subak.yaml", change)
}

// launchNode starts the node and does not wait for it.
func (r *stage) launchNode(args ...string) {
	r.t.Helper()
	r.server.Launch(fleet.Options{Args: append([]string{"run", "--config", r.machine.Path("subak.yaml")}, args...)})
	r.node = r.server.Process()
}

// readyz returns the status code of the node's /readyz, or 0 if it does not respond.
func (r *stage) readyz() int {
	code, _ := r.server.Get("/readyz")
	return code
}

// launchReady starts the node, or starts it again, and waits until it is ready.
func (r *stage) launchReady() {
	r.t.Helper()
	r.launchNode("--bootstrap")
	r.until(r.node, "readiness", r.server.Ready)
}

// startNode is like launchReady, but also waits for tokens.
func (r *stage) startNode() {
	r.t.Helper()
	r.launchReady()
	// Token buckets start empty, so wait until the class "confirmed" has tokens.
	r.until(r.node, "tokens", func() bool { return ask(r.t, "http://"+r.listeners[proxyListener]+"/v1/check") == http.StatusOK })
}

// ask sends a forward-auth check for a POST request, which is charged to the class that has tokens.
// It returns the status code.
func ask(t *testing.T, url string) int {
	t.Helper()
	return send(t, "GET", url, "", "X-Original-Method: POST", "X-Original-URI: /api/x").StatusCode
}

// startProxy starts a proxy and waits until it listens at the site's address.
func (r *stage) startProxy(path string, args ...string) *rig.Process {
	r.t.Helper()
	return r.machine.StartServer(r.t, r.site, append([]string{path}, args...)...)
}

// until waits until the condition holds. It fails the test if process p exits first.
func (r *stage) until(p *rig.Process, what string, holds func() bool) {
	r.t.Helper()
	if err := p.Await(r.t.Context(), what, holds); err != nil {
		r.t.Fatal(err)
	}
}

// Alternative releases of two proxies, which scripts/setup.sh installs. Pass these names to
// program.
const (
	currentCaddy = "current-caddy/bin/caddy"
	oldTraefik   = "old-traefik/bin/traefik"
)

// program returns the path of a proxy or client program. If it is missing, the test is skipped, or
// fails when CI=true.
func program(t *testing.T, name string) string {
	t.Helper()
	return operator.Program(t, name)
}

// scripts/current-proxies.sh unpacks the current releases of nginx and HAProxy here.
const (
	currentPrograms = "../../bin/current/bin"
	currentRoot     = "../../bin/current/root"
)

// program returns the path of a proxy, in the release that the stage selects.
func (r *stage) program(name string) string {
	r.t.Helper()
	if !r.current {
		return program(r.t, name)
	}
	path, err := exec.LookPath(filepath.Join(currentPrograms, name))
	if err != nil {
		operator.Lacks(r.t, "current "+name)
	}
	return absolute(r.t, path)
}

func withRelease(name string, current bool) string {
	if current {
		return name + " current"
	}
	return name
}

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// response is an HTTP response with its body already read.
type response struct {
	*http.Response
	body string
}

// send makes one request on a new connection. Each header line has the form "Name: value".
func send(t *testing.T, method, url, body string, header ...string) response {
	t.Helper()
	a, err := request(&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, method, url, body, header...)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func request(c *http.Client, method, url, body string, header ...string) (response, error) {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	for _, line := range header {
		name, value, _ := strings.Cut(line, ": ")
		if name == "Host" {
			req.Host = value
		}
		req.Header.Add(name, value)
	}
	res, err := c.Do(req)
	if err != nil {
		return response{}, err
	}
	defer func() { _ = res.Body.Close() }()
	var b bytes.Buffer
	if _, err := b.ReadFrom(res.Body); err != nil {
		return response{}, err
	}
	return response{res, b.String()}, nil
}
