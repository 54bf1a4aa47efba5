//go:build slow

package proxies

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
)

// policy selects how a proxy behaves when the node does not respond.
type policy int

const (
	// patient uses timeouts so long that a busy machine cannot trigger them. Tests that are not
	// about node failures use it.
	patient policy = iota
	open           // fail open, as in the documented file
	closed         // fail closed
)

// waits lengthens the given timeout lines of a proxy's file if the policy is patient.
func (p policy) waits(t *testing.T, text string, times ...string) string {
	t.Helper()
	if p != patient {
		return text
	}
	for _, line := range times {
		old := regexp.MustCompile(line + ` +\d+ms`).FindString(text)
		if old == "" {
			t.Fatalf("no time %q", line)
		}
		text = replaceOnce(t, text, old, line+" 30s")
	}
	return text
}

// replaceOnce replaces old in text, and fails the test unless old occurs exactly once.
func replaceOnce(t *testing.T, text, old, with string) string {
	t.Helper()
	if n := strings.Count(text, old); n != 1 {
		t.Fatalf("%q is there %d times, want once", old, n)
	}
	return strings.Replace(text, old, with, 1)
}

func startNginx(t *testing.T, r *stage, p policy) *rig.Process {
	return runNginx(r, "", 1, nginxFile(t, r, p))
}

func nginxFile(t *testing.T, r *stage, p policy) string {
	text := replaceOnce(t, r.addressed("nginx.conf"), "listen 80;", "listen "+r.site+";")
	if p == closed {
		text = replaceOnce(t, text, "return 204;", "return 403;")
	}
	return p.waits(t, text, "proxy_connect_timeout", "proxy_read_timeout")
}

// runNginx starts nginx with head at the top of its file and text in its http block.
func runNginx(r *stage, head string, workers int, text string) *rig.Process {
	nginx := operator.Nginx{Program: r.program("nginx"), Head: head, Site: text, Workers: workers}
	return r.machine.StartServer(r.t, r.site, nginx.Install(r.t, r.dir)...)
}

func startCaddy(t *testing.T, r *stage, p policy) *rig.Process {
	text := replaceOnce(t, caddyFile(t, r, p), "example.com {", "http://"+r.site[strings.IndexByte(r.site, ':'):]+" {\n\tbind 127.0.0.1") // matches any host name
	return r.runCaddy("caddy", "{\n\tadmin off\n\tauto_https off\n}\n"+text)
}

func caddyFile(t *testing.T, r *stage, p policy) string {
	text := r.withCaddyFallbackPort(r.addressed("Caddyfile"))
	if p == closed {
		text = replaceOnce(t, text, "respond 200", "respond 502")
	}
	return p.waits(t, text, "dial_timeout", "response_header_timeout")
}

// withCaddyFallbackPort assigns a free port to the Caddy site that responds to checks when the node
// is down.
func (r *stage) withCaddyFallbackPort(text string) string {
	_, port, _ := strings.Cut(fleet.FreeAddress(r.t), ":")
	return regexp.MustCompile(`:7950\b`).ReplaceAllString(text, ":"+port)
}

// writeCaddySnippet saves the output of subak snippet caddy and returns its path.
func (r *stage) writeCaddySnippet(text string) string {
	return r.write("subak.caddy", text)
}

func (r *stage) runCaddy(release, conf string) *rig.Process {
	return r.startProxy(program(r.t, release), "run", "--adapter", "caddyfile", "--config", r.write("Caddyfile", conf))
}

func startHAProxy(t *testing.T, r *stage, p policy) *rig.Process {
	return r.startProxy(r.program("haproxy"), "-db", "-f", r.write("haproxy.cfg", haproxyFile(t, r, p)))
}

func haproxyFile(t *testing.T, r *stage, p policy) string {
	r.listeners[haproxyAddr] = fleet.FreeAddress(t)
	text := replaceOnce(t, r.addressed("haproxy.cfg"), "bind :80", "bind "+r.site)
	text = replaceOnce(t, text, "/etc/haproxy/subak.lua", absolute(t, "subak.lua"))
	if p == closed {
		text = replaceOnce(t, text, "# http-request return status 503", "http-request return status 503")
	}
	return p.waits(t, text, "timeout connect", "timeout server")
}

func startTraefik(t *testing.T, r *stage, p policy) *rig.Process {
	r.listeners[traefikAddr] = fleet.FreeAddress(t)
	site := replaceOnce(t, traefikFile(t, r, p), "Host(`example.com`)", "PathPrefix(`/`)")
	static := replaceOnce(t, r.addressed("traefik.yaml"), "address: :80", "address: "+r.site)
	static = replaceOnce(t, static, "/etc/traefik/site.yaml", r.write("site.yaml", site))
	return runTraefik(t, r, static)
}

func traefikFile(t *testing.T, r *stage, p policy) string {
	site := r.addressed("traefik-site.yaml")
	if p == closed {
		site = replaceOnce(t, site, "service: subak-or-pass", "service: subak")
	}
	return p.waits(t, site, "dialTimeout:", "responseHeaderTimeout:")
}

func runTraefik(t *testing.T, r *stage, static string) *rig.Process {
	proxy := launchTraefik(t, r, "traefik", static)
	r.until(proxy, "its routes", func() bool { return send(t, "GET", r.url("/page"), "").StatusCode != http.StatusNotFound })
	return proxy
}

// launchTraefik returns when Traefik listens, which is before it has read its dynamic configuration.
func launchTraefik(t *testing.T, r *stage, release, static string) *rig.Process {
	static = replaceOnce(t, static, "providers:", "providers:\n  providersThrottleDuration: 1ms")
	static += "global: {checkNewVersion: false, sendAnonymousUsage: false}\n"
	return r.startProxy(program(t, release), "--configFile="+r.write("traefik.yaml", static))
}
