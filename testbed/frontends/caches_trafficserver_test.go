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
	// files has further lines for files of the configuration. Those for remap.config stand before the customers' rules.
	files map[string]string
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
	var plugin, ownRules string
	switch {
	case s.withoutSubak:
	case m.hasReleasedFiles():
		ports, plugin = ports+"8082:ip-in=127.0.0.1", "header_rewrite.so subak-origins.conf"
		m.mustRun(t, fmt.Sprintf("%s > etc/subak.conf; %[1]s --behind-cache > etc/subak-origins.conf", m.generator+" snippet trafficserver subak.yaml"))
	default:
		added := codeAfter(t, cachesGuide, "## Traffic Server\n\nAdd")
		ports, plugin, ownRules = ports+added[0], added[2], blockOf(t, cachesGuide, "Traffic Server", 0)
	}
	for name, text := range s.files {
		m.Write(t, "etc/"+name, text)
	}
	rules := s.files["remap.config"] + s.remap(t, m)
	if !s.withoutSubak && m.hasReleasedFiles() {
		rules = splitAsReleased(rules)
	}
	m.Write(t, "etc/remap.config", ownRules+rules)
	m.Write(t, "etc/plugin.config", plugin+"\n"+s.files["plugin.config"])
	m.Write(t, "etc/records.config", readFile(t, "/etc/trafficserver/records.config")+fmt.Sprintf(trafficServerRecords, ports)+records+s.files["records.config"])
	m.Write(t, "etc/storage.config", m.Dir+" 256M\n")
	if ownRules != "" {
		m.generateAndFix(t, strings.NewReplacer("subak.yaml", "subak.yaml --from etc", "/etc/trafficserver", "etc").Replace(blockOf(t, cachesGuide, "Traffic Server", 1)))
	}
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
				text += ruleFor("http", name, c.originURL(), ofSite+ofOrigin)
			}
			if !c.onlyHTTPS && name != "" {
				text += ruleFor("ws", name, strings.Replace(c.originURL(), "http", "ws", 1), ofSite+ofOrigin)
			}
			if s.certificate != nil {
				text += ruleFor("https", name, c.originURL()+"/secure", ofSite+ofOrigin)
			}
		}
	}
	return text
}

// ruleFor returns a rule. One without a name is for all hosts.
func ruleFor(scheme, name, origin, options string) string {
	if name == "" {
		return fmt.Sprintf("map / %s/%s\n", origin, options)
	}
	return fmt.Sprintf("map %s://%s/ %s/%s\n", scheme, name, origin, options)
}

// splitAsReleased makes two rules of each, as the guide of the last release has asked.
func splitAsReleased(rules string) (split string) {
	const toNode = " @plugin=header_rewrite.so @pparam=subak.conf @plugin=cachekey.so @pparam=--uri-type=pristine"
	for line := range strings.Lines(rules) {
		words := strings.Fields(line)
		if len(words) < 3 || words[0] != "map" {
			split += line
			continue
		}
		ofSite, ofOrigin, found := strings.Cut(" "+strings.Join(words[3:], " "), visitorsHost)
		if found {
			ofOrigin = visitorsHost + ofOrigin
		}
		node, second := "http://"+behindCacheAddress, "map_with_recv_port "+strings.TrimSuffix(words[1], "/")+":8082/"
		if strings.HasPrefix(words[1], "ws") {
			node = "ws://" + behindCacheAddress
		}
		if words[1] == "/" {
			second = "regex_map_with_recv_port http://.*:8082/"
		}
		split += fmt.Sprintf("map %s %s/%s%s\n%s %s%s\n", words[1], node, toNode, ofSite, second, words[2], ofOrigin)
	}
	return split
}

func (trafficServerSite) reload(t *testing.T, m *machine) {
	m.mustRun(t, "touch etc/remap.config; traffic_ctl --run-root=$PWD/runroot.yaml config reload")
}
