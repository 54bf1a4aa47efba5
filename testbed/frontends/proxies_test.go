//go:build linux && frontends

package frontends

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/testbed/internal/operator"
)

// proxy is a real proxy with a minimal site, to which Subak is added as the snippet's comment says.
type proxy interface {
	// install writes the proxy's files, and returns the command that starts it.
	install(t *testing.T, m *machine) (command []string)
	reload(t *testing.T, m *machine)
}

// snippet returns the output of subak snippet for the machine's node.
func (m *machine) snippet(t *testing.T, proxy string, flags ...string) string {
	args := append([]string{m.generator, "snippet", proxy, "-c", scaffold.SharedFile}, flags...)
	return m.MustRun(t, args...)
}

// writeModule saves a proxy's Lua module, and returns its path.
func (m *machine) writeModule(t *testing.T, proxy string) string {
	return m.Write(t, "subak.lua", m.MustRun(t, m.generator, "snippet", proxy, "--lua"))
}

type nginx struct{ workers int }

// Without reuseport, one worker would accept nearly all connections.
const nginxSite = `
server {
    listen ` + siteAddress + ` reuseport;
    %s
}
`

const nginxPass = "proxy_pass http://" + originAddress + ";"

func (n nginx) install(t *testing.T, m *machine) []string {
	snippet := m.snippet(t, "nginx", "--module", m.writeModule(t, "nginx"))
	return n.command(t, m, operator.NginxLua(""), snippet+fmt.Sprintf(nginxSite, operator.NginxLimited(operator.LinesToAdd(snippet), "", nginxPass)))
}

func (n nginx) command(t *testing.T, m *machine, modules, site string) []string {
	return operator.Nginx{Head: modules, Site: site, Workers: n.workers}.Install(t, m.Dir)
}

func (nginx) reload(t *testing.T, m *machine) { must(t, m.proxy.Signal(syscall.SIGHUP)) }

// nginxSecondServer is an nginx without Lua, with the two files of subak snippet.
type nginxSecondServer struct{ nginx }

func (n nginxSecondServer) install(t *testing.T, m *machine) []string {
	second := m.snippet(t, "nginx", "--behind-cache")
	server, location := operator.NginxBehindCache(second, m.Write(t, "behind.conf", second), m.Dir, nginxPass)
	return n.command(t, m, "", m.snippet(t, "nginx")+server+fmt.Sprintf(nginxSite, "location / {\n"+location+"}"))
}

type haproxy struct{ threads int }

const haproxySite = `
global
    nbthread %d
defaults
    mode http
    timeout connect 5s
    timeout client 50s
    timeout server 50s
%s
    bind ` + siteAddress + `
    default_backend site
backend site
    %s
    server origin ` + originAddress + `
`

func (h haproxy) install(t *testing.T, m *machine) []string {
	module := m.writeModule(t, "haproxy")
	snippet := m.snippet(t, "haproxy", "--module", module)
	added := operator.LinesToAdd(snippet)
	command := []string{operator.Program(t, "haproxy"), "-W", "-db"}
	if strings.HasPrefix(added, "frontend") { // a release without --into
		site := m.Write(t, "haproxy.cfg", fmt.Sprintf(haproxySite, h.threads, added, ""))
		return append(command, "-f", m.Write(t, "subak.cfg", snippet), "-f", site)
	}
	inFrontend, inBackend := haproxyMarkers(snippet)
	site := m.Write(t, "haproxy.cfg", fmt.Sprintf(haproxySite, h.threads, "frontend web\n    "+inFrontend, inBackend))
	m.snippet(t, "haproxy", "--module", module, "--into", site)
	return append(command, "-f", site)
}

// haproxyMarkers returns the lines that a snippet's comment wants in the frontend, and in the backend.
func haproxyMarkers(snippet string) (inFrontend, inBackend string) {
	if strings.Contains(snippet, "# backend that is to be limited") {
		return "", operator.LinesToAdd(snippet)
	}
	return operator.LinesToAdd(snippet), ""
}

func (haproxy) reload(t *testing.T, m *machine) { must(t, m.proxy.Signal(syscall.SIGUSR2)) }

type caddy struct{}

func (caddy) install(t *testing.T, m *machine) []string {
	snippet := m.snippet(t, "caddy")
	site := operator.LinesToAdd(snippet)
	if !strings.Contains(site, "ORIGIN") { // the line of an early release includes the reverse proxy
		site += "reverse_proxy ORIGIN\n"
	}
	site = strings.ReplaceAll(site, "ORIGIN", originAddress)
	_, port, _ := strings.Cut(siteAddress, ":") // without a host, the site has all hosts
	m.Write(t, "Caddyfile", fmt.Sprintf("import %s\nhttp://:%s {\n%s}\n", m.Write(t, "subak.caddy", snippet), port, site))
	return []string{operator.Program(t, "caddy"), "run"}
}

func (caddy) reload(t *testing.T, m *machine) {
	if out, err := m.Run(m.proxyCommand[0], "reload", "--force"); err != nil {
		t.Errorf("caddy reload: %v\n%s", err, out)
	}
}

type traefik struct{}

// traefikStatic continues the snippet's list of entry points.
const traefikStatic = `  web: {address: "` + siteAddress + `", asDefault: true}
providers: {file: {directory: dynamic}}
global: {checkNewVersion: false, sendAnonymousUsage: false}
`

const traefikSite = `http:
  routers: {site: {rule: 'PathPrefix("/")', middlewares: [subak@file], service: site}}
  services: {site: {loadBalancer: {servers: [{url: "http://` + originAddress + `"}]}}}
`

func (traefik) install(t *testing.T, m *machine) []string {
	snippet := m.snippet(t, "traefik")
	m.Write(t, "dynamic/subak.yaml", snippet)
	m.Write(t, "dynamic/site.yaml", traefikSite)
	static := m.Write(t, "traefik.yaml", operator.LinesToAdd(snippet)+traefikStatic)
	return []string{operator.Program(t, "traefik"), "--configFile=" + static}
}

// reload adds a router, because Traefik reloads only if its configuration has changed.
func (traefik) reload(t *testing.T, m *machine) {
	m.Write(t, "dynamic/other.yaml", `http: {routers: {other: {rule: 'Path("/other")', service: site}}}`)
}
