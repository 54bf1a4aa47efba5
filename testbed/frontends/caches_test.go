//go:build linux && frontends

package frontends

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// This file installs each cache with a site of its own, and then follows the guide to caches.

const (
	// behindCacheAddress is where the guide lets the node listen.
	behindCacheAddress = "127.0.0.1:8081"
	// addedLinesMax is the most lines that the guide may add to a cache's files.
	addedLinesMax = 15
)

// cacheSetup says which steps of the guide apply to a site.
type cacheSetup struct {
	withoutSubak bool // none: this is the site before
	balanced     bool // a balancer in front of it ends TLS
	setsClass    bool
}

// upstream returns the address to which the cache sends its misses.
func (s cacheSetup) upstream() string {
	if s.withoutSubak {
		return originAddress
	}
	return behindCacheAddress
}

// lines returns the guide's lines for a cache: those of a block below its heading, and those that set the class.
func (s cacheSetup) lines(t *testing.T, heading string, block, classBlock int) (recipe, class string) {
	if s.withoutSubak {
		return "", ""
	}
	recipe, class = blockOf(t, cachesGuide, heading, block), blockOf(t, cachesGuide, "Set the class", classBlock)
	added := slices.DeleteFunc(strings.Split(recipe+class, "\n"), func(line string) bool { return line == "" })
	if len(added) > addedLinesMax {
		t.Errorf("the guide adds %d lines for %s, want at most %d", len(added), heading, addedLinesMax)
	}
	if s.balanced {
		recipe = withoutLines(recipe, "X-Forwarded-Proto")
	}
	if !s.setsClass {
		class = ""
	}
	return recipe, class
}

func behindCache(name, title string, site proxy) frontend {
	return frontend{name: name, title: title, initFlags: []string{"--listen", behindCacheAddress}, edit: trustTheCache, proxy: site, withoutNode: fails, cost: 2}
}

// trustTheCache adds the guide's lines to the end of the file of subak init.
func trustTheCache(t *testing.T, file string) string {
	lines := blockOf(t, cachesGuide, "Start a node beside each cache", 1)
	if strings.Contains(file, "budgets:") {
		lines += "    " + codeAfter(t, cachesGuide, "For a budget, also add")[0] + "\n"
	}
	return file + lines
}

// nginxCacheSite has the site's own lines for the blocks http and location.
type nginxCacheSite struct {
	cacheSetup
	http, location string
	servers        string // further lines for the guide's upstream
}

func (s nginxCacheSite) install(t *testing.T, m *machine) []string {
	http, location := s.http, s.location+"\n"
	if s.withoutSubak {
		location += nginxPass
	}
	recipe, class := s.lines(t, "nginx", 0, 0)
	for _, block := range []string{recipe, class} {
		inHTTP, inLocation, _ := strings.Cut(block, "\n\n")
		http += strings.Replace(inHTTP, "keepalive", s.servers+" keepalive", 1) + "\n"
		for line := range strings.Lines(inLocation) {
			if !hasNginxSetting(s.location, line) {
				location += line
			}
		}
	}
	site := http + nginxCacheZone + fmt.Sprintf(nginxSite, "location / {\n"+nginxCache+location+"\n}")
	return nginx{workers: 1}.command(t, m, "", site)
}

// hasNginxSetting reports whether own has a line for the same directive, or for the same header, as line.
func hasNginxSetting(own, line string) bool {
	words := strings.Fields(line)
	setting := words[0] + " "
	if words[0] == "proxy_set_header" {
		setting += words[1] + " "
	}
	return strings.Contains(own, setting)
}

func (nginxCacheSite) reload(t *testing.T, m *machine) { must(t, m.proxy.Signal(syscall.SIGHUP)) }

// varnishSite has the site's own subroutines. Its backend has a probe.
type varnishSite struct {
	cacheSetup
	subroutines string
}

const varnishFile = `vcl 4.1;
backend default {
    .host = %q;
    .port = %q;
    .probe = { %s .interval = 500ms; .window = 3; .threshold = 2; .initial = 2; }
}
%s
%s
`

func (s varnishSite) install(t *testing.T, m *machine) []string {
	probe := `.url = "/";`
	if !s.withoutSubak {
		probe = blockOf(t, cachesGuide, "Varnish", 1)
	}
	recipe, class := s.lines(t, "Varnish", 0, 1)
	recipe = strings.Replace(recipe, "sub vcl_recv {\n", "sub vcl_recv {\n"+class, 1)
	host, port, _ := strings.Cut(s.upstream(), ":")
	file := m.Write(t, "default.vcl", fmt.Sprintf(varnishFile, host, port, probe, recipe, s.subroutines))
	return []string{
		operator.Program(t, "varnishd"), "-F", "-j", "none", "-n", m.Path("varnish"), "-a", siteAddress, "-f", file,
		"-s", "malloc,16m", "-p", "vsl_space=1M",
	}
}

func (varnishSite) reload(t *testing.T, m *machine) {
	m.mustRun(t, "varnishadm -n $PWD/varnish vcl.load new $PWD/default.vcl; varnishadm -n $PWD/varnish vcl.use new")
}

// trafficServerSite has Debian's settings, one rule for all hosts, and the site's own plugins for that rule.
type trafficServerSite struct {
	cacheSetup
	rules string // for header_rewrite
}

const trafficServerLayout = `prefix: /usr
exec_prefix: /usr
bindir: /usr/bin
sbindir: /usr/sbin
libdir: /usr/lib/trafficserver
libexecdir: /usr/lib/trafficserver/modules
includedir: /usr/include
sysconfdir: %[1]s/etc
datadir: %[1]s
localstatedir: %[1]s
runtimedir: %[1]s
logdir: %[1]s
cachedir: %[1]s
`

const trafficServerRecords = `
CONFIG proxy.config.http.server_ports STRING 8000:ip-in=127.0.0.1
CONFIG proxy.config.admin.user_id STRING #-1
CONFIG proxy.config.http.wait_for_cache INT 2
CONFIG proxy.config.log.logging_enabled INT 0
CONFIG proxy.config.crash_log_helper STRING NULL
`

func (s trafficServerSite) install(t *testing.T, m *machine) []string {
	manager := operator.Program(t, "traffic_manager")
	must(t, os.CopyFS(m.Path("etc"), os.DirFS("/etc/trafficserver")))
	m.Write(t, "etc/records.config", readFile(t, "/etc/trafficserver/records.config")+trafficServerRecords)
	m.Write(t, "etc/storage.config", m.Dir+" 256M\n")
	rule := "map / http://" + originAddress + "/ @plugin=conf_remap.so @pparam=proxy.config.url_remap.pristine_host_hdr=1"
	if !s.withoutSubak {
		recipe, class := s.lines(t, "Traffic Server", 1, 2)
		m.Write(t, "etc/subak.conf", recipe+class)
		rule = replaceOnce(t, strings.TrimSpace(blockOf(t, cachesGuide, "Traffic Server", 0)), "http://example.com/", "/")
	}
	if s.rules != "" {
		rule += " @plugin=header_rewrite.so @pparam=" + m.Write(t, "etc/own.conf", s.rules)
	}
	m.Write(t, "etc/remap.config", rule+"\n")
	return []string{manager, "--run-root=" + m.Write(t, "runroot.yaml", fmt.Sprintf(trafficServerLayout, m.Dir))}
}

func (trafficServerSite) reload(t *testing.T, m *machine) {
	m.mustRun(t, "touch etc/remap.config; traffic_ctl --run-root=$PWD/runroot.yaml config reload")
}
