//go:build linux && frontends

package frontends

import (
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// varnishSite has the operator's own subroutines.
type varnishSite struct {
	cacheSetup
	probe       string // for each backend
	choice      string // further lines that choose a backend
	subroutines string
}

func (s varnishSite) install(t *testing.T, m *machine) []string {
	backends, choice := s.backends(t)
	text := "sub vcl_recv {\n" + choice + "}\n"
	command := []string{
		operator.Program(t, "varnishd"), "-F", "-j", "none", "-n", m.Path("varnish"), "-a", siteAddress, "-f", m.Path("default.vcl"),
		"-s", "malloc,64m", "-p", "vsl_space=1M", "-p", "vcl_path=" + m.Dir,
	}
	if !s.withoutSubak {
		m.generateFiles(t, "Varnish", "/etc/varnish", "")
		example := regexp.MustCompile(`(?m)^.*backend_hint.*\n`)
		text = example.ReplaceAllLiteralString(blockOf(t, cachesGuide, "Varnish", 1), choice)
		text = replaceOnce(t, text, "sub vcl_recv {\n", "sub vcl_recv {\n"+s.classLines(t, 1))
		command = append(command, strings.Fields(codeAfter(t, cachesGuide, "Start `varnishd` with")[0])...)
	}
	m.Write(t, "default.vcl", "vcl 4.1;\nimport std;\n"+backends+text+s.subroutines+"\n")
	return command
}

// backends returns a backend for each origin, and the lines that choose one. Varnish has no TLS.
func (s varnishSite) backends(t *testing.T) (backends, choice string) {
	names := map[string]string{}
	for _, c := range s.sites() {
		if names[c.plain] == "" {
			names[c.plain] = fmt.Sprint("origin", len(names))
			host, port, err := net.SplitHostPort(c.plain)
			must(t, err)
			backends += fmt.Sprintf("backend %s { .host = %q; .port = %q; %s }\n", names[c.plain], host, port, s.probe)
		}
		lines := "set req.backend_hint = " + names[c.plain] + ";"
		if c.originHost != "" { // the query keeps the sites' pages apart
			lines += fmt.Sprintf(`set req.url = req.url + "?" + req.http.Host; set req.http.Host = %q; unset req.http.Cookie;`, c.originHost)
		}
		if c.domain != "" {
			lines = fmt.Sprintf(`if (req.http.Host ~ "^(www\.)?%s(:\d+)?$") { %s }`, regexp.QuoteMeta(c.domain), lines)
		}
		choice += lines + "\n"
	}
	return backends, choice + s.choice
}

func (varnishSite) reload(t *testing.T, m *machine) {
	m.mustRun(t, "varnishadm -t 60 -n $PWD/varnish vcl.load new $PWD/default.vcl; varnishadm -n $PWD/varnish vcl.use new")
}
