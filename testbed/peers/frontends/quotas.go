package frontends

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/measure"
)

// nginx and HAProxy run one worker each, and forward to a backend over persistent connections.
// Every limiter distinguishes the same two classes by path. The node shares the proxy's cores, so
// its work counts against the proxy.

const nginxMain = `load_module /usr/lib/nginx/modules/ndk_http_module.so;
load_module /usr/lib/nginx/modules/ngx_http_lua_module.so;
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
    access_log off;
    keepalive_requests 1000000000;
    keepalive_timeout 1h;
    proxy_http_version 1.1;
    upstream origin { server BACKEND; keepalive 64; keepalive_requests 1000000000; }
    %s
}
`

const (
	nginxForward = `proxy_pass http://origin; proxy_set_header Connection "";`
	nginxOwn     = `limit_req_zone $server_port zone=api:1m rate=10000000r/s;
limit_req_zone $server_port zone=rest:1m rate=10000000r/s;
server {
    listen SITE;
    location /api/ { limit_req zone=api burst=10000000 nodelay; ` + nginxForward + ` }
    location / { limit_req zone=rest burst=10000000 nodelay; ` + nginxForward + ` }
}`
	nginxSite = "server { listen SITE;\nlocation / { %s }\nlocation @origin { " + nginxForward + " } }"

	haproxyMain = "global\n nbthread 1\n maxconn 500\n%s"
	haproxySite = `defaults
    mode http
    timeout connect 3s
    timeout client 50s
    timeout server 50s
%s
    no log
    bind SITE
    default_backend site
backend site
    server origin BACKEND
`
	haproxyOwn = `frontend web
    stick-table type integer size 10 expire 10s store http_req_rate(1s)
    http-request track-sc0 int(1) if { path_beg /api/ }
    http-request track-sc0 int(2)
    http-request deny deny_status 429 if { sc0_http_req_rate gt 10000000 }`
)

// otherProxy is nginx, HAProxy or Caddy.
type otherProxy struct {
	name, limiter   string
	main            string // template of the top-level configuration
	own             string // site configuration that uses the proxy's built-in limiter
	site            string // a site template with a placeholder for the lines that a snippet requires
	forwardAuthFile string // the manual's file for forward-auth
}

var (
	nginx   = otherProxy{"nginx", "limit_req", nginxMain, nginxOwn, nginxSite, "nginx.conf"}
	haproxy = otherProxy{"haproxy", "stick table", haproxyMain, fmt.Sprintf(haproxySite, haproxyOwn), haproxySite, "haproxy.cfg"}
)

func (b *Bench) quotaCases() (cases []measure.Case) {
	for _, p := range []otherProxy{nginx, haproxy} {
		id := "quotas/" + p.name
		cases = append(cases, b.frontendCase(id, fmt.Sprintf("%s: one small GET to a backend, %d connections", p.name, httpConns), proxyTarget(), []measure.Expectation{
			atLeast(id, p.name+" with quotas: requests/s beside its own "+p.limiter, 0, 1, 0.9),
			reportOnly(atMost(id+"-cpu", "its CPU for each request, the node's included", measure.CPU, 0)),
			reportOnly(atLeast(id+"-asking", "asking for each request: requests/s beside its own "+p.limiter, 2, 1, 0)),
		}, contender{"quotas", p.withQuotas}, contender{p.limiter, p.withOwn}, contender{"forward-auth", p.withChecks}))
	}
	return append(cases, b.cacheHits(), b.placements())
}

func (p otherProxy) withOwn(ctx context.Context, r *harness) (server, error) {
	return p.start(ctx, r, p.own, nil)
}

// quotaNode is a node that assigns quotas to a proxy.
type quotaNode struct {
	server
	// snippet returns the output of subak snippet, and the lines that its comment tells users to add.
	snippet func(flags ...string) (text, added string, err error)
}

func (p otherProxy) startQuotaNode(ctx context.Context, r *harness) (quotaNode, error) {
	node, err := r.node(ctx, "", checkListener+"    quota: {enabled: true}\n")
	if err != nil {
		return quotaNode{}, err
	}
	module := filepath.Join(r.rig.Dir, "module.lua")
	snippet := func(flags ...string) (text, added string, err error) {
		args := append([]string{"snippet", p.name, node.node.File, "--module", module, "--fallback", r.bench.Scale.fallback()}, flags...)
		out, err := exec.CommandContext(ctx, r.bench.Node, args...).Output()
		if err != nil {
			return "", "", fmt.Errorf("subak snippet: %w", err)
		}
		return string(out), linesToAdd(string(out)), nil
	}
	lua, _, err := snippet("--lua")
	return quotaNode{node, snippet}, errors.Join(err, os.WriteFile(module, []byte(lua), 0o600))
}

// linesToAdd returns the lines that the comment of a snippet tells users to add.
func linesToAdd(snippet string) (added string) {
	for line := range strings.Lines(snippet) {
		if rest, ok := strings.CutPrefix(line, "#     "); ok {
			added += rest
		}
	}
	return added
}

func (p otherProxy) withQuotas(ctx context.Context, r *harness) (server, error) {
	node, err := p.startQuotaNode(ctx, r)
	if err != nil {
		return server{}, err
	}
	text, added, err := node.snippet()
	if err != nil {
		return server{}, err
	}
	if p.name == "haproxy" { // the snippet's defaults section has the rules for an HAProxy frontend
		added = "frontend web from subak"
	}
	return p.start(ctx, r, text+fmt.Sprintf(p.site, added), &node.server)
}

func (p otherProxy) withChecks(ctx context.Context, r *harness) (server, error) {
	dir, err1 := filepath.Abs(filepath.Join(r.bench.Repo, "testbed/proxies"))
	text, err2 := os.ReadFile(filepath.Join(dir, p.forwardAuthFile))
	node, err3 := r.node(ctx, "", checkListener)
	if err := errors.Join(err1, err2, err3); err != nil {
		return server{}, err
	}
	return p.start(ctx, r, strings.NewReplacer(
		"listen 80", "listen SITE", "bind :80", "bind SITE", "127.0.0.1:8081", node.addr, "127.0.0.1:8082", node.addr, "127.0.0.1:8085", "SPARE",
		"proxy_pass       http://127.0.0.1:9000;", nginxForward, "127.0.0.1:9000", "BACKEND", "/etc/haproxy", dir,
	).Replace(string(text)), &node)
}

// start runs the proxy in front of the harness's backend. The backend is an nginx, which is fast
// enough to leave the proxy as the bottleneck.
func (p otherProxy) start(ctx context.Context, r *harness, text string, node *server) (s server, err error) {
	if r.backend == "" {
		if s, err = nginx.launch(ctx, r, "server { listen SITE; return 200 ok; }", true); err != nil {
			return s, err
		}
		r.backend = s.addr
	}
	s, err = p.launch(ctx, r, text, false)
	s.beside = node
	return s, err
}

func (p otherProxy) launch(ctx context.Context, r *harness, text string, isBackend bool) (server, error) {
	s, err := p.run(r, text, isBackend)
	if err != nil {
		return s, err
	}
	client := &http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	return s, s.process.Await(ctx, "an admitted request", func() bool {
		res, err := client.Get("http://" + s.addr + proxyPath)
		return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK
	})
}

// run starts the proxy's process without waiting for it to listen.
func (p otherProxy) run(r *harness, text string, isBackend bool) (server, error) {
	program, err := findProgram(p.name)
	if err != nil {
		return server{}, err
	}
	ports, err1 := rig.FreePorts(host, 2)
	dir, err2 := os.MkdirTemp(r.rig.Dir, "")
	if err := errors.Join(err1, err2); err != nil {
		return server{}, err
	}
	s := server{addr: ports[0]}
	file := filepath.Join(dir, "proxy.conf")
	backend := r.backend
	if isBackend {
		backend = s.addr // not used
	}
	text = strings.NewReplacer("SITE_PORT", portOf(s.addr), "SITE", s.addr, "SPARE", ports[1], "BACKEND", backend).Replace(fmt.Sprintf(p.main, text))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return server{}, err
	}
	args := map[string][]string{
		"nginx":   {"-e", "stderr", "-p", dir, "-c", file},
		"haproxy": {"-db", "-f", file},
		"caddy":   {"run", "--adapter", "caddyfile", "--config", file},
	}[p.name]
	launch := r.bench.launch(p.name, r.bench.cores(isBackend), program, args...)
	launch.Env = append(os.Environ(), "XDG_CONFIG_HOME="+dir, "XDG_DATA_HOME="+dir) // where Caddy stores its state
	s.process, err = r.rig.Start(launch)
	return s, err
}

// findProgram also searches /usr/sbin, which the PATH of most users lacks.
func findProgram(name string) (string, error) {
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if program, err := exec.LookPath(candidate); err == nil {
			return program, nil
		}
	}
	return "", fmt.Errorf("%s is not installed; run make setup", name)
}
