package doors

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
)

// policy is which of its file's failure policies a proxy has.
type policy int

const (
	// patient waits so long for the node that a busy machine does not matter:
	// what is not about failures is tested with it.
	patient policy = iota
	open           // lets through, as the file is
	closed         // refuses
)

// waits makes the file's times to wait for the node those of the policy.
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
		text = once(t, text, old, line+" 30s")
	}
	return text
}

// once replaces what must be there exactly once.
func once(t *testing.T, text, old, with string) string {
	t.Helper()
	if n := strings.Count(text, old); n != 1 {
		t.Fatalf("%q is there %d times, want once", old, n)
	}
	return strings.Replace(text, old, with, 1)
}

func startNginx(t *testing.T, r *stage, p policy) *rig.Process {
	text := once(t, r.addressed("nginx.conf"), "listen 80;", "listen "+r.site+";")
	if p == closed {
		text = once(t, text, "return 204;", "return 403;")
	}
	text = p.waits(t, text, "proxy_connect_timeout", "proxy_read_timeout")
	return runNginx(r, "", 1, text)
}

// runNginx starts nginx with head at the top of its file and text in its http block.
func runNginx(r *stage, head string, workers int, text string) *rig.Process {
	if os.Geteuid() == 0 {
		head += "user root;" // the stage's directory is ours alone
	}
	conf := r.write("main.conf", fmt.Sprintf(`%s
worker_processes %[4]d;
daemon off;
pid %[2]s/nginx.pid;
error_log stderr warn;
events { worker_connections 512; }
http {
    access_log off;
    client_body_temp_path %[2]s/body;
    proxy_temp_path       %[2]s/proxy;
    fastcgi_temp_path     %[2]s/fastcgi;
    uwsgi_temp_path       %[2]s/uwsgi;
    scgi_temp_path        %[2]s/scgi;
    include %[3]s;
}
`, head, r.dir, r.write("site.conf", text), workers))
	return r.startProxy(r.program("nginx"), "-e", "stderr", "-p", r.dir, "-c", conf)
}

func startCaddy(t *testing.T, r *stage, p policy) *rig.Process {
	text := once(t, r.addressed("Caddyfile"), "example.com {", "http://"+r.site[strings.IndexByte(r.site, ':'):]+" {\n\tbind 127.0.0.1") // for any host
	if p == closed {
		at := strings.Index(text, "\n\t# Subak did not answer")
		if at < 0 {
			t.Fatal("the Caddyfile has no failure policy")
		}
		text = text[:at] + "}\n"
	}
	text = p.waits(t, text, "dial_timeout", "response_header_timeout")
	conf := r.write("Caddyfile", "{\n\tadmin off\n\tauto_https off\n}\n"+text)
	return r.startProxy(program(t, "caddy"), "run", "--adapter", "caddyfile", "--config", conf)
}

func startHAProxy(t *testing.T, r *stage, p policy) *rig.Process {
	return r.startProxy(r.program("haproxy"), "-db", "-f", r.write("haproxy.cfg", haproxyFile(t, r, p)))
}

func haproxyFile(t *testing.T, r *stage, p policy) string {
	r.doors[haproxyAddr] = freePorts(t, 1)[0]
	text := once(t, r.addressed("haproxy.cfg"), "bind :80", "bind "+r.site)
	text = once(t, text, "/etc/haproxy/subak.lua", absolute(t, "subak.lua"))
	if p == closed {
		text = once(t, text, "# http-request return status 503", "http-request return status 503")
	}
	return p.waits(t, text, "timeout connect", "timeout server")
}

func startTraefik(t *testing.T, r *stage, p policy) *rig.Process {
	r.doors[traefikAddr] = freePorts(t, 1)[0]
	site := once(t, r.addressed("traefik-site.yaml"), "Host(`example.com`)", "PathPrefix(`/`)")
	if p == closed {
		site = once(t, site, "service: subak-or-pass", "service: subak")
	}
	site = p.waits(t, site, "dialTimeout:", "responseHeaderTimeout:")
	static := once(t, r.addressed("traefik.yaml"), "address: :80", "address: "+r.site)
	static = once(t, static, "/etc/traefik/site.yaml", r.write("site.yaml", site))
	return runTraefik(t, r, static)
}

func runTraefik(t *testing.T, r *stage, static string) *rig.Process {
	static = once(t, static, "providers:", "providers:\n  providersThrottleDuration: 1ms")
	static += "global: {checkNewVersion: false, sendAnonymousUsage: false}\n"
	proxy := r.startProxy(program(t, "traefik"), "--configFile="+r.write("traefik.yaml", static))
	t.Cleanup(proxy.Kill) // it would take a second to take leave of itself
	// It listens before it has read the other file.
	r.until(proxy, "its routes", func() bool { return send(t, "GET", r.url("/page"), "").StatusCode != http.StatusNotFound })
	return proxy
}
