//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"strings"
	"syscall"
	"testing"
)

// nginxCacheSite has the operator's own lines for the block http, and for the location of each site.
type nginxCacheSite struct {
	cacheSetup
	http, location string
	toOrigin       string // those of the location that the guide moves
	servers        string // further lines for the guide's upstream
}

func (s nginxCacheSite) install(t *testing.T, m *machine) []string {
	text := s.http + nginxCacheZone
	if !s.withoutSubak {
		m.generateFiles(t, "nginx", "/etc/nginx", "")
		upstream, _, _ := strings.Cut(blockOf(t, cachesGuide, "nginx", 2), "\n\n")
		classes, _, _ := strings.Cut(s.classLines(t, 0), "\n\n")
		text += "include conf.d/subak.conf;\n" + replaceOnce(t, upstream, "keepalive", s.servers+" keepalive") + "\n" + classes + "\n"
	}
	if s.certificate != nil {
		text += fmt.Sprintf("ssl_certificate %s; ssl_certificate_key %s;\n", s.certificate.file, s.certificate.keyFile)
	}
	for _, c := range s.sites() {
		text += s.serversOf(t, c)
	}
	limits := codeAfter(t, cachesGuide, "* Set ")
	command := nginx{workers: 1}.command(t, m, limits[1], text)
	m.edit(t, "nginx.conf", "worker_connections 768;", limits[0])
	return command
}

// serversOf returns a customer's server, and with Subak its second server.
func (s nginxCacheSite) serversOf(t *testing.T, c customer) string {
	names := cmp.Or(strings.Join(c.names(), " "), "_")
	server := "server_name " + names + ";\n"
	if !c.onlyHTTPS {
		server += "listen " + siteAddress + ";\n"
	}
	if s.certificate != nil {
		server += "listen " + secureSiteAddress + " ssl;\n"
	}
	location := nginxCache + s.location + "\n"
	if c.originHost != "" {
		location += fmt.Sprintf("proxy_set_header Host %s; proxy_set_header Cookie \"\";\n", c.originHost)
	} else if c.domain != "" {
		location += "proxy_set_header Host $http_host;\n"
	}
	moved := "proxy_pass " + c.originURL() + ";\n" + s.toOrigin
	if c.secure != "" {
		moved += "proxy_ssl_server_name on; proxy_ssl_name $host; proxy_ssl_verify on; proxy_ssl_trusted_certificate " + s.certificate.file + ";"
	}
	const site = "server {\n%s location / {\n%s\n}\n}\n"
	if s.withoutSubak {
		return fmt.Sprintf(site, server, location+moved)
	}
	second := replaceOnce(t, blockOf(t, cachesGuide, "nginx", 1), "proxy_pass https://192.0.2.7;", moved)
	return fmt.Sprintf(site, server, location+s.addedLines(t)) + replaceOnce(t, second, "example.com", names)
}

// addedLines returns the guide's lines for the location, without those for which the site has its own.
func (s nginxCacheSite) addedLines(t *testing.T) (added string) {
	_, lines, _ := strings.Cut(blockOf(t, cachesGuide, "nginx", 2), "\n\n")
	for line := range strings.Lines(lines) {
		directive := strings.Fields(line)[0]
		if directive == "proxy_set_header" || !strings.Contains(s.location, directive+" ") {
			added += line
		}
	}
	_, class, _ := strings.Cut(s.classLines(t, 0), "\n\n")
	return added + class
}

func (nginxCacheSite) reload(t *testing.T, m *machine) { must(t, m.proxy.Signal(syscall.SIGHUP)) }
