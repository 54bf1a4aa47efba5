//go:build linux && frontends

package frontends

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// trafficServerSite has Debian's settings, and the operator's own plugin for each rule.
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
CONFIG proxy.config.http.server_ports STRING 8000:ip-in=127.0.0.1 %s
CONFIG proxy.config.admin.user_id STRING #-1
CONFIG proxy.config.http.wait_for_cache INT 2
CONFIG proxy.config.log.logging_enabled INT 0
CONFIG proxy.config.crash_log_helper STRING NULL
`

const trafficServerTLS = `
CONFIG proxy.config.ssl.client.CA.cert.path STRING /
CONFIG proxy.config.ssl.client.CA.cert.filename STRING %s
CONFIG proxy.config.ssl.client.verify.server.policy STRING ENFORCED
`

const visitorsHost = " @plugin=conf_remap.so @pparam=proxy.config.url_remap.pristine_host_hdr=1"

func (s trafficServerSite) install(t *testing.T, m *machine) []string {
	manager := operator.Program(t, "traffic_manager")
	if _, err := os.Stat(m.Path("etc")); err != nil {
		must(t, os.CopyFS(m.Path("etc"), os.DirFS("/etc/trafficserver")))
	}
	var ports, records string
	if s.certificate != nil {
		ports, records = "8444:ssl:ip-in=127.0.0.1 ", fmt.Sprintf(trafficServerTLS, s.certificate.file)
		m.Write(t, "etc/ssl_multicert.config", fmt.Sprintf("dest_ip=* ssl_cert_name=%s ssl_key_name=%s\n", s.certificate.file, s.certificate.keyFile))
	}
	if !s.withoutSubak {
		m.generateFiles(t, "Traffic Server", "/etc/trafficserver", "etc")
		added := codeAfter(t, cachesGuide, "subak-origins.conf\n```\n\nAdd")
		ports += added[0]
		m.Write(t, "etc/plugin.config", added[2]+"\n")
	}
	m.Write(t, "etc/records.config", readFile(t, "/etc/trafficserver/records.config")+fmt.Sprintf(trafficServerRecords, ports)+records)
	m.Write(t, "etc/storage.config", m.Dir+" 256M\n")
	m.Write(t, "etc/remap.config", s.remap(t, m))
	return []string{manager, "--run-root=" + m.Write(t, "runroot.yaml", fmt.Sprintf(trafficServerLayout, m.Dir))}
}

func (s trafficServerSite) remap(t *testing.T, m *machine) (text string) {
	var own string
	if rules := s.rules + s.classLines(t, 2); rules != "" {
		own = " @plugin=header_rewrite.so @pparam=" + m.Write(t, "etc/own.conf", rules)
	}
	noCookies := " @plugin=header_rewrite.so @pparam=" + m.Write(t, "etc/cookies.conf", "cond %{REMAP_PSEUDO_HOOK}\nrm-header Cookie\n")
	for _, c := range s.sites() {
		ofSite, ofOrigin := own, visitorsHost
		if c.originHost != "" {
			setHost := "cond %{SEND_REQUEST_HDR_HOOK}\nset-header Host " + c.originHost + "\n"
			ofSite += noCookies
			ofOrigin += " @plugin=header_rewrite.so @pparam=" + m.Write(t, "etc/"+c.originHost+".conf", setHost)
		}
		for _, name := range c.names() {
			if !c.onlyHTTPS {
				text += s.rulesFor(t, "http", name, c.originURL(), ofSite, ofOrigin)
			}
			if !c.onlyHTTPS && name != "" {
				text += s.rulesFor(t, "ws", name, strings.Replace(c.originURL(), "http", "ws", 1), ofSite, ofOrigin)
			}
			if s.certificate != nil {
				text += s.rulesFor(t, "https", name, c.originURL()+"/secure", ofSite, ofOrigin)
			}
		}
	}
	return text
}

// rulesFor returns one rule, or with Subak the two that the guide makes of it. A rule without a name is for all hosts.
func (s trafficServerSite) rulesFor(t *testing.T, scheme, name, origin, ofSite, ofOrigin string) string {
	rules := "map http://example.com/ https://192.0.2.7/" + ofSite + ofOrigin + "\n"
	if !s.withoutSubak {
		first, second, _ := strings.Cut(strings.TrimSpace(blockOf(t, cachesGuide, "Traffic Server", 1)), "\n")
		rules = first + ofSite + "\n" + second + ofOrigin + "\n"
	}
	if scheme == "ws" {
		rules = strings.ReplaceAll(rules, "http://"+behindCacheAddress, "ws://"+behindCacheAddress)
	}
	if name == "" {
		rules = strings.NewReplacer("map_with_recv_port ", "regex_map_with_recv_port ", "http://example.com/", "/").Replace(rules)
		name = ".*"
	}
	return strings.NewReplacer("http://example.com", scheme+"://"+name, "https://192.0.2.7", origin).Replace(rules)
}

func (trafficServerSite) reload(t *testing.T, m *machine) {
	m.mustRun(t, "touch etc/remap.config; traffic_ctl --run-root=$PWD/runroot.yaml config reload")
}
