package proxies

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// The addresses in the files that users are shown.
const (
	nginxListener = "127.0.0.1:8081" // refuses by 403
	proxyListener = "127.0.0.1:8082" // refuses by 429
	envoyAddr     = "127.0.0.1:8083"
	traefikAddr   = "127.0.0.1:8084" // where Traefik asks itself
	haproxyAddr   = "127.0.0.1:8085" // where HAProxy asks itself
	originAddr    = "127.0.0.1:9000"
)

// stage is a node, an origin and, once started, a proxy.
type stage struct {
	t         *testing.T
	dir       string
	rig       *rig.Rig
	server    *rig.Node
	origin    *origin
	node      *rig.Process      // the latest of server
	listeners map[string]string // where the node listens, by the address in the files
	site      string            // where the proxy listens

	current  bool   // nginx and HAProxy are the current releases, not the machine's
	waits    bool   // the Lua modules wait as long for the node as the policy patient
	warnings string // of the latest subak command
}

// origin is the server behind the proxy.
type origin struct {
	addr     string
	requests atomic.Int64
	checks   atomic.Int64 // of those, the ones that the node should have got
}

// newStage starts a node and an origin.
func newStage(t *testing.T) *stage {
	t.Helper()
	r := prepareStage(t)
	r.startNode()
	return r
}

// prepareStage is newStage before the node starts.
func prepareStage(t *testing.T) *stage {
	t.Helper()
	kids, err := rig.New("sbk")
	if err != nil {
		t.Fatal(err)
	}
	r := &stage{t: t, dir: kids.Dir, rig: kids, origin: serveOrigin(t)}
	t.Cleanup(func() { kids.Close(10 * time.Second) }) // a proxy that is killed leaves its workers
	if r.server, err = kids.Node("subak", "unix:"+r.dir+"/admin.sock", time.Minute); err != nil {
		t.Fatal(err)
	}
	ports := freePorts(t, 4)
	r.site, r.listeners = ports[0], map[string]string{nginxListener: ports[1], proxyListener: ports[2]}
	r.write("subak.yaml", fmt.Sprintf(clusterPart, r.dir+"/data", ports[3], r.dir+"/admin.sock")+r.addressed("listeners.yaml"))
	return r
}

// clusterPart is what the node needs beyond listeners.yaml.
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

// serveOrigin answers with what it got: method, target, client and body.
func serveOrigin(t *testing.T) *origin {
	o := &origin{}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
	}))
	t.Cleanup(s.Close)
	o.addr = s.Listener.Addr().String()
	return o
}

func freePorts(t *testing.T, n int) []string {
	t.Helper()
	ports, err := rig.FreePorts("127.0.0.1", n)
	if err != nil {
		t.Fatal(err)
	}
	return ports
}

// addressed is a file of this directory with the stage's addresses.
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

// configure changes the node's file.
func (r *stage) configure(change func(text string) string) {
	r.t.Helper()
	text, err := os.ReadFile(filepath.Join(r.dir, "subak.yaml"))
	if err != nil {
		r.t.Fatal(err)
	}
	r.write("subak.yaml", change(string(text)))
}

// launchNode starts the node and does not wait for it.
func (r *stage) launchNode(args ...string) {
	r.t.Helper()
	if err := r.server.Launch(rig.Launch{Path: rig.Subak(), Args: append([]string{"run", "--config", r.server.File}, args...)}); err != nil {
		r.t.Fatal(err)
	}
	r.node = r.server.Process()
}

// readyz is the status that the node's readiness has, 0 when nothing answers.
func (r *stage) readyz() int {
	code, _ := r.server.Get("/readyz")
	return code
}

// startNode starts the node, or starts it again, and waits until it is ready.
func (r *stage) startNode() {
	r.t.Helper()
	r.launchNode("--bootstrap")
	r.until(r.node, "readiness", func() bool { return r.readyz() == http.StatusOK })
	// A bucket starts empty; from here on the class with plenty has some.
	r.until(r.node, "tokens", func() bool { return ask(r.t, "http://"+r.listeners[proxyListener]+"/v1/check") == http.StatusOK })
}

// ask makes the check of a POST that is charged to the class with plenty.
func ask(t *testing.T, url string) int {
	t.Helper()
	return send(t, "GET", url, "", "X-Original-Method: POST", "X-Original-URI: /api/x").StatusCode
}

func (r *stage) start(l rig.Launch) *rig.Process {
	r.t.Helper()
	p, err := r.rig.Start(l)
	if err != nil {
		r.t.Fatal(err)
	}
	return p
}

// startProxy starts a proxy and waits until it listens at the site's address.
func (r *stage) startProxy(path string, args ...string) *rig.Process {
	r.t.Helper()
	p := r.start(rig.Launch{
		Name: filepath.Base(path), Path: path, Args: args,
		Env: append(os.Environ(), "XDG_DATA_HOME="+r.dir, "XDG_CONFIG_HOME="+r.dir, "HOME="+r.dir),
	})
	r.until(p, "its socket", func() bool {
		c, err := net.Dial("tcp", r.site)
		if err != nil {
			return false
		}
		return c.Close() == nil
	})
	return p
}

// until waits for what a process does.
func (r *stage) until(p *rig.Process, what string, holds func() bool) {
	r.t.Helper()
	if err := p.Await(r.t.Context(), what, holds); err != nil {
		r.t.Fatal(err)
	}
}

// tools is where scripts/setup.sh puts what Debian does not have.
const tools = "../../bin/tools/bin"

// Second releases of two proxies, which scripts/setup.sh installs. They are names for program.
const (
	currentCaddy = "current-caddy/bin/caddy"
	oldTraefik   = "old-traefik/bin/traefik"
)

// program finds a proxy or a client, or skips; where CI=true a skip is a failure.
func program(t *testing.T, name string) string {
	t.Helper()
	for _, dir := range append(filepath.SplitList(os.Getenv("PATH")), "/usr/sbin", "/usr/local/sbin", tools, "../../bin") {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path
		}
	}
	lacks(t, name)
	return ""
}

func lacks(t *testing.T, name string) {
	t.Helper()
	text := "no " + name + " on this machine: what the manual says of it is NOT tested; scripts/setup.sh installs it, or says how"
	if os.Getenv("CI") == "true" {
		t.Fatal(text)
	}
	t.Skip(text)
}

// scripts/current-proxies.sh unpacks the current releases of nginx and HAProxy here.
const (
	currentPrograms = "../../bin/current/bin"
	currentRoot     = "../../bin/current/root"
)

// program finds a proxy in the stage's release.
func (r *stage) program(name string) string {
	r.t.Helper()
	if !r.current {
		return program(r.t, name)
	}
	path, err := exec.LookPath(filepath.Join(currentPrograms, name))
	if err != nil {
		lacks(r.t, "current "+name)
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

// response is what a client got.
type response struct {
	*http.Response
	body string
}

// send makes one request on a connection of its own; header lines are "Name: value".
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
