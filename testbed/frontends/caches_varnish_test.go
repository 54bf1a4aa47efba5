//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/internal/operator"
)

// varnishSite has the operator's own subroutines.
type varnishSite struct {
	cacheSetup
	probe        string // for each backend
	declarations string // further backends, and vcl_init
	choice       string // further lines that choose a backend
	subroutines  string
	poolSize     int // of each of the two pools; 0 is Varnish's default
}

func (s varnishSite) install(t *testing.T, m *machine) []string {
	backends, choice := s.backends(t)
	varnishd := operator.Program(t, "varnishd")
	common := fmt.Sprintf(" -F -j none -p vsl_space=1M -p vcl_path=%s", m.Dir)
	if s.poolSize > 0 {
		common += fmt.Sprintf(" -p thread_pool_min=5 -p thread_pool_max=%d -p thread_pool_min=%[1]d", s.poolSize)
	}
	first := fmt.Sprintf("%s -n %s -a %s -f %s -s malloc,64m%s", varnishd, m.Path("varnish"), siteAddress, m.Path("default.vcl"), common)
	write := func(start string) {
		m.Write(t, "default.vcl", "vcl 4.1;\nimport std;\n"+backends+s.declarations+"\n"+start+"}\n"+s.subroutines+"\n")
	}
	switch {
	case s.withoutSubak:
		write("sub vcl_recv {\n" + choice)
		return strings.Fields(first)
	case m.hasReleasedFiles():
		m.mustRun(t, m.generator+" snippet varnish subak.yaml > subak.vcl")
		write("include \"subak.vcl\";\nsub choose_origin {\n" + choice + "}\nsub vcl_recv {\ncall choose_origin;\n")
		return strings.Fields(first + " -a origins=" + secondListenerAddress)
	}
	write(blockOf(t, cachesGuide, "Varnish", 0) + "sub vcl_recv {\n" + s.classLines(t, 1) + choice)
	// Varnish does not run yet, so it cannot be asked for its threads.
	flags := fmt.Sprintf("subak.yaml --from %s --threads %d", m.Path("default.vcl"), 2*cmp.Or(s.poolSize, 5000))
	m.generateAndFix(t, strings.NewReplacer("subak.yaml", flags, "/etc/varnish", m.Dir).Replace(blockOf(t, cachesGuide, "Varnish", 1)))
	second := strings.Replace(m.unitCommand(t, "ExecStart"), "/usr/sbin/varnishd -F", varnishd+common, 1)
	// Both are in one process group, and the first listens last.
	return []string{"sh", "-c", fmt.Sprintf("%s &\nuntil varnishadm -t 60 -n %s status 2>&1 | grep -q running; do kill -0 $! || exit 1; done\n%sexec %s",
		strings.TrimSpace(second), m.Path("second"), m.unitCommand(t, "ExecStartPost"), first)}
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

// unitCommand returns the commands of the guide's unit for the second varnishd, with this machine's paths.
func (m *machine) unitCommand(t *testing.T, name string) string {
	var command string
	for line := range strings.Lines(blockOf(t, cachesGuide, "Varnish", 2)) {
		if rest, ok := strings.CutPrefix(line, name+"="); ok {
			command += rest
		}
	}
	return strings.NewReplacer("-n origins", "-n "+m.Path("second"), "/etc/varnish", m.Dir).Replace(command)
}

// reload does without varnishreload, which waits only 5 s for each step. A VCL for hundreds of sites can take longer.
func (varnishSite) reload(t *testing.T, m *machine) {
	m.mustRun(t, `for n in second varnish; do
		if [ -d $n ]; then varnishadm -t 60 -n $PWD/$n vcl.load new $PWD/default.vcl; varnishadm -n $PWD/$n vcl.use new; fi
	done`)
}

func TestTheGuidesUnitReloadsTheSecondVarnishd(t *testing.T) {
	m := startCluster(t, newComputer(t), withProxy("varnish", varnishSite{}), 1, policy{limit: 1000}).machines[0]
	m.mustRun(t, m.unitCommand(t, "ExecReload"))
	m.mustRun(t, "varnishadm -n $PWD/second vcl.list | grep 'active.*reload_'")
	m.fetch(t, caller{}, "/")
}

func TestVarnishsOperatorOverridesAFailingProbe(t *testing.T) {
	f := withProxy("varnish", varnishSite{
		declarations: `backend doubted { .host = "127.0.0.1"; .port = "9000"; .probe = { .expected_response = 999; .initial = 0; } }`,
		choice:       `if (req.http.Host ~ "^doubted") { set req.backend_hint = doubted; }`,
	})
	m := startCluster(t, newComputer(t), f, 1, policy{limit: 1000}).machines[0]
	check := func(when string) {
		for _, step := range []struct {
			health string
			want   int
		}{{"auto", http.StatusServiceUnavailable}, {"healthy", http.StatusOK}} {
			m.mustRun(t, "varnishadm -n $PWD/varnish backend.set_health doubted "+step.health)
			visit := rawVisit{line: "GET " + m.cluster.origin.expect(caller{}).path, host: hostOf("doubted")}
			if got := m.visitRaw(t, visit); got.StatusCode != step.want {
				t.Errorf("%s, with the health %s: got %s, want %d", when, step.health, got, step.want)
			}
		}
	}
	check("after the start")
	m.mustRun(t, m.unitCommand(t, "ExecReload"))
	check("after a reload")
}
