//go:build edge

package edge

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// proxySetup is one way to connect a proxy to a node, with the files that subak snippet or the manual
// provides. Each site also rewrites /old-login to /login.
type proxySetup struct {
	name         string
	listener     string // the fields that the node's listener needs
	start        func(*proxiedSite)
	ignoresClear bool // the proxy cannot turn Subak-Clear into the cookie
}

const (
	proxyWithQuotas = "quota: {enabled: true}"
	proxyWith403    = "check: {enabled: true}, trusted_hops: 1"
	proxyWith429    = "check: {enabled: true, refusal_status: 429}, trusted_hops: 1"
)

// scripts/setup.sh installs the programs under bin.
func proxySetups() []proxySetup {
	const bin = "../../bin/"
	with := func(start func(*proxyFiles), program string) func(*proxiedSite) {
		return func(s *proxiedSite) { start(newProxyFiles(s, program)) }
	}
	return []proxySetup{
		{name: "nginx", listener: proxyWith403, start: with((*proxyFiles).nginxWithChecks, "/usr/sbin/nginx")},
		{name: "nginx current", listener: proxyWith403, start: with((*proxyFiles).nginxWithChecks, bin+"current/bin/nginx")},
		{name: "nginx with quotas", listener: proxyWithQuotas, start: with((*proxyFiles).nginxWithQuotas, "/usr/sbin/nginx")},
		{name: "haproxy", listener: proxyWith429, start: with((*proxyFiles).haproxyWithChecks, "/usr/sbin/haproxy")},
		{name: "haproxy current", listener: proxyWith429, start: with((*proxyFiles).haproxyWithChecks, bin+"current/bin/haproxy")},
		{name: "haproxy with quotas", listener: proxyWithQuotas, start: with((*proxyFiles).haproxyWithQuotas, "/usr/sbin/haproxy")},
		{name: "haproxy current with quotas", listener: proxyWithQuotas, start: with((*proxyFiles).haproxyWithQuotas, bin+"current/bin/haproxy")},
		{name: "caddy", listener: proxyWith429, start: with((*proxyFiles).caddy, "caddy")},
		{name: "caddy current", listener: proxyWith429, start: with((*proxyFiles).caddy, bin+"current-caddy/bin/caddy")},
		{name: "traefik", listener: proxyWith429, start: with((*proxyFiles).traefik, bin+"tools/bin/traefik"), ignoresClear: true},
	}
}

// proxyFiles writes the files of one proxy, and starts it.
type proxyFiles struct {
	*proxiedSite
	rig     *rig.Rig
	program string
	names   *strings.Replacer // fills in the placeholders of the files below
}

func newProxyFiles(s *proxiedSite, program string) *proxyFiles {
	path, err := exec.LookPath(program)
	must(s.t, err)
	p := &proxyFiles{proxiedSite: s}
	p.program, err = filepath.Abs(path)
	must(s.t, err)
	p.rig, err = rig.New("sbk")
	must(s.t, err)
	s.t.Cleanup(func() { p.rig.Close(10 * time.Second) }) // a killed nginx leaves its workers running
	p.names = strings.NewReplacer("$DIR", p.rig.Dir, "$PLAIN", s.plain, "$SECURE", s.secure, "$ORIGIN", s.origin)
	cert, key := rig.NewCertificate()
	p.write("site.pem", string(cert)+string(key))
	return p
}

func (p *proxyFiles) write(name, text string) string {
	path, err := p.rig.Write(name, p.names.Replace(text))
	must(p.t, err)
	return path
}

// snippet returns the output of subak snippet for the node's file.
func (p *proxyFiles) snippet(proxy string, flags ...string) string {
	cmd := exec.Command(rig.Subak(), append([]string{"snippet", proxy, p.node.File, p.write("name.yaml", "cluster: {name: fleet}\ngossip: {seeds: [\""+p.node.Gossip+"\"]}")}, flags...)...)
	var problems strings.Builder
	cmd.Env, cmd.Stderr = rig.CleanEnv(), &problems
	out, err := cmd.Output()
	if err != nil {
		p.t.Fatalf("%v: %v\n%s", cmd.Args, err, &problems)
	}
	return string(out)
}

// instructed returns the lines that the comment of a snippet tells the operator to add.
func (*proxyFiles) instructed(snippet string) (lines string) {
	for line := range strings.Lines(snippet) {
		if rest, ok := strings.CutPrefix(line, "#     "); ok {
			lines += rest
		}
	}
	return lines
}

func (p *proxyFiles) run(args ...string) *rig.Process {
	dir := p.rig.Dir
	process, err := p.rig.Start(rig.Launch{
		Name: filepath.Base(p.program), Path: p.program, Args: args, Env: append(os.Environ(), "XDG_DATA_HOME="+dir, "XDG_CONFIG_HOME="+dir, "HOME="+dir),
	})
	must(p.t, err)
	p.t.Cleanup(func() {
		if p.t.Failed() {
			p.t.Logf("the proxy said:\n%s", process.Last(10))
		}
	})
	return process
}

// proxyNginxFile needs the modules, the snippet, and the lines of the server. The site has headers of
// its own in the http block, and an error_page that would take a refusal to the origin.
const proxyNginxFile = `%s
user root; daemon off; pid $DIR/nginx.pid; error_log stderr warn;
events {}
http {
    access_log off;
    client_body_temp_path $DIR/body; proxy_temp_path $DIR/proxy; fastcgi_temp_path $DIR/f; uwsgi_temp_path $DIR/u; scgi_temp_path $DIR/s;
    proxy_set_header Host $host;
    add_header Content-Security-Policy "default-src 'self'" %s;
%s
    server {
        listen $PLAIN;
        listen $SECURE ssl;
        ssl_certificate $DIR/site.pem; ssl_certificate_key $DIR/site.pem;
        proxy_intercept_errors on;
        error_page 403 429 = @standby;
        location @standby { proxy_pass http://$ORIGIN; }
%s {
            rewrite ^/old-login$ /login last;
            proxy_pass http://$ORIGIN;
        }
    }
}
`

func (p *proxyFiles) runNginx(modules, always, snippet, server string) {
	p.run("-e", "stderr", "-p", p.rig.Dir, "-c", p.write("nginx.conf", fmt.Sprintf(proxyNginxFile, modules, always, snippet, server)))
}

func (p *proxyFiles) nginxWithChecks() {
	must(p.t, os.Mkdir(filepath.Join(p.rig.Dir, "snippets"), 0o700))
	p.write("snippets/subak.conf", p.snippet("nginx", "--server", "--fallback=refuse"))
	text := p.snippet("nginx")
	p.runNginx("", "always", text, p.instructed(text)+"location @site")
}

func (p *proxyFiles) nginxWithQuotas() { p.nginxWithModule(p.snippet("nginx", "--lua")) }

func (p *proxyFiles) nginxWithModule(module string) {
	const modules = "load_module /usr/lib/nginx/modules/ndk_http_module.so; load_module /usr/lib/nginx/modules/ngx_http_lua_module.so;"
	text := p.snippet("nginx", "--fallback=refuse", "--module", p.write("nginx.lua", module))
	server := "location / {\n" + p.instructed(text) + "}\nlocation @origin"
	if !strings.Contains(module, "function M.pass(") { // of an earlier release
		server = "server_rewrite_by_lua_block { package.loaded.subak.limit() }\nlocation /"
	}
	p.runNginx(modules, "", text, server)
}

const proxyHAProxyListens = `bind $PLAIN
    bind $SECURE ssl crt $DIR/site.pem
    http-request set-path /login if { path /old-login }`

func (p *proxyFiles) haproxyWithChecks() {
	guide, err := os.ReadFile("../proxies/haproxy.cfg")
	must(p.t, err)
	script, err := filepath.Abs("../proxies/subak.lua")
	must(p.t, err)
	p.run("-db", "-f", p.write("haproxy.cfg", strings.NewReplacer(
		"bind :80", proxyHAProxyListens, "/etc/haproxy/subak.lua", script, "127.0.0.1:8085", p.FreeAddress(), "127.0.0.1:8082", p.node.Listener,
		"127.0.0.1:9000", p.origin, "timeout server  300ms", "timeout server  1500ms", "# http-request return status 503", "http-request return status 503",
	).Replace(string(guide))))
}

func (p *proxyFiles) haproxyWithQuotas() {
	file := p.write("haproxy.cfg", `
defaults
    mode http
    timeout connect 30s
    timeout client 30s
    timeout server 30s
frontend web
    `+proxyHAProxyListens+`
    # subak
    default_backend site
backend site
    server origin $ORIGIN
`)
	p.snippet("haproxy", "--fallback=refuse", "--module", p.write("haproxy.lua", p.snippet("haproxy", "--lua")), "--into", file)
	p.run("-db", "-f", file)
}

func (p *proxyFiles) caddy() {
	port := func(address string) string { return address[strings.Index(address, ":"):] }
	text := regexp.MustCompile(`:7950\b`).ReplaceAllString(p.snippet("caddy", "--fallback=refuse"), port(p.FreeAddress()))
	site := "bind 127.0.0.1\n" + p.instructed(text) + "rewrite /old-login /login\nreverse_proxy $ORIGIN\n"
	p.run("run", "--adapter", "caddyfile", "--config", p.write("Caddyfile", fmt.Sprintf(
		"{\nadmin off\nauto_https off\n}\n%s\nhttp://%s {\n%s}\nhttps://%s {\ntls $DIR/site.pem $DIR/site.pem\n%[3]s}\n",
		text, port(p.plain), site, port(p.secure))))
}

func (p *proxyFiles) traefik() {
	must(p.t, os.Mkdir(filepath.Join(p.rig.Dir, "dynamic"), 0o700))
	text := strings.ReplaceAll(p.snippet("traefik", "--fallback=refuse"), "127.0.0.1:8084", p.FreeAddress())
	p.write("dynamic/subak.yaml", text)
	p.write("dynamic/site.yaml", "http:\n  routers: {site: {rule: PathPrefix(`/`), middlewares: [subak@file], service: site}}\n"+
		"  services: {site: {loadBalancer: {servers: [{url: 'http://$ORIGIN'}]}}}\n")
	process := p.run("--configFile=" + p.write("traefik.yaml", p.instructed(text)+`  web: {address: "$PLAIN"}
providers: {providersThrottleDuration: 1ms, file: {directory: $DIR/dynamic}}
global: {checkNewVersion: false, sendAnonymousUsage: false}
`))
	p.t.Cleanup(process.Kill) // its graceful shutdown takes seconds
}
