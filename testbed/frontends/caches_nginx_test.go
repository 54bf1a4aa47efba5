//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// nginxInclude asks subak snippet for the changes to all locations within its block.
const nginxInclude = "include subak-site.conf;\n"

// nginxCacheSite has the operator's own lines for the block http, and for the server and the location of each site.
type nginxCacheSite struct {
	cacheSetup
	http, server, location string
}

func (s nginxCacheSite) install(t *testing.T, m *machine) []string {
	classes, _, _ := strings.Cut(s.classLines(t, 0), "\n\n")
	text := s.http + classes + "\n"
	if s.certificate != nil {
		text += fmt.Sprintf("ssl_certificate %s; ssl_certificate_key %s;\n", s.certificate.file, s.certificate.keyFile)
	}
	for _, c := range s.sites() {
		text += s.serverOf(t, c)
	}
	if s.withoutSubak {
		return m.installNginxCache(t, text)
	}
	command := m.installNginxCache(t, text+nginxInclude)
	m.addSubakToNginx(t)
	return command
}

// installNginxCache writes a configuration with one directive in each line.
func (m *machine) installNginxCache(t *testing.T, http string) (command []string) {
	limits := codeAfter(t, cachesGuide, "\nSet ")
	http = regexp.MustCompile(`([;{}]) +`).ReplaceAllString(nginxCacheZone+http, "$1\n")
	command = nginx{workers: 1}.command(t, m, limits[1], http+"\ninclude conf.d/*.conf;\n")
	m.edit(t, "nginx.conf", "worker_connections 768;", limits[0])
	return command
}

func (m *machine) nginxCommands(t *testing.T) string {
	return strings.NewReplacer("/etc/nginx", m.Dir, "subak snippet", m.generator+" snippet").Replace(blockOf(t, cachesGuide, "nginx", 2))
}

// addSubakToNginx runs the guide's commands. If they print changes, it makes them once, and returns them.
func (m *machine) addSubakToNginx(t *testing.T) (refusal string) {
	commands := m.nginxCommands(t)
	refusal, err := m.shell("mkdir -p conf.d\n" + commands)
	if err == nil {
		return ""
	}
	makeChanges(t, refusal)
	if again, err := m.shell(commands); err != nil {
		t.Fatalf("after the changes of\n%.3000s\nthe command says\n%.3000s", refusal, again)
	}
	return refusal
}

// makeChanges types what subak snippet has printed.
func makeChanges(t *testing.T, refusal string) {
	files := map[string][]string{}
	for _, change := range regexp.MustCompile(`(?m)^\s*(/[^:\s]+)(?::(\d+))?: .*\n((?: +[-+] .*\n?)+)`).FindAllStringSubmatch(refusal, -1) {
		path := change[1]
		if files[path] == nil {
			text, _ := os.ReadFile(path) // the file of the origins may be new
			files[path] = strings.Split(string(text), "\n")
		}
		number, _ := strconv.Atoi(cmp.Or(change[2], "1"))
		line, added := &files[path][number-1], ""
		for step := range strings.Lines(change[3]) {
			if sign, text, _ := strings.Cut(strings.TrimSpace(step), " "); sign == "+" {
				added += text + "\n"
			} else {
				*line = (*line)[:strings.LastIndex(*line, "\n")+1] // earlier changes have added the lines above it
			}
		}
		last := strings.LastIndex(*line, "\n") + 1
		*line = (*line)[:last] + added + (*line)[last:]
	}
	for path, lines := range files {
		must(t, os.WriteFile(filepath.Clean(path), []byte(strings.Join(lines, "\n")), 0o600))
	}
}

func (s nginxCacheSite) serverOf(t *testing.T, c customer) string {
	server := "server_name " + cmp.Or(strings.Join(c.names(), " "), "_") + ";\n"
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
	location += "proxy_pass " + c.originURL() + ";\n"
	if c.secure != "" {
		location += "proxy_ssl_server_name on; proxy_ssl_name $host; proxy_ssl_verify on; proxy_ssl_trusted_certificate " + s.certificate.file + ";\n"
	}
	_, class, _ := strings.Cut(s.classLines(t, 0), "\n\n")
	return fmt.Sprintf("server {\n%s%s\nlocation / {\n%s%s}\n}\n", server, s.server, location, class)
}

func (nginxCacheSite) reload(t *testing.T, m *machine) { must(t, m.proxy.Signal(syscall.SIGHUP)) }
