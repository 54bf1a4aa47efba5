//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

// guardedJob is a job of subak init, and what a stranger may want from it.
type guardedJob struct {
	flags string
	// limit is the budget or key limit that a stranger tries to raise, and period is that of its amount.
	limit, period string
	keyLimit      string // in which a stranger tries to block a key, or ""
	// entrance tries to get more than a stranger's due where clients send their requests. It may be nil.
	entrance func(*testing.T, *premises)
}

func guardedJobs() map[string]guardedJob {
	each := fmt.Sprintf("--each %d/hour", strangersAmount)
	return map[string]guardedJob{
		"limit": {"--classes paid=70%,free=30% " + each, budgetName, "s", keyLimitName, func(t *testing.T, p *premises) {
			strangerChoosesNoClass(t, p)
			strangerGetsOneAmountForAKey(t, p)
		}},
		"per-client": {each, budgetName, "s", "per-client", strangerGetsOneAmountForAnAddress},
		"per-key":    {each, keyLimitName, "hour", keyLimitName, strangerGetsOneAmountForAKey},
		"fair":       {fmt.Sprintf("--limit %d/s", fairLimit), budgetName, "s", "", strangerChoosesNoTenant},
		"gateway":    {"--backend http://" + originAddress, "calls", "s", "", teamReachesOnlyItsOwnFiles},
		"api":        {each, "per-user", "hour", "per-user", nil},
		"edge":       {"", "site", "s", "site", strangerStaysUnclearedAndWithinTheCap},
	}
}

// layout is a value of subak init --nodes. The generated addresses, tokens and trusted peers depend on it.
type layout struct {
	suffix string // of the job's name in the test's name
	// machines is the number of machines that init gets by their addresses. With 0, all ports are on loopback.
	machines int
	jobs     []string // nil is all
}

func layouts() []layout {
	return []layout{
		{machines: 1},
		{suffix: "-on-loopback", jobs: []string{"limit", "api"}},
		{suffix: "-on-three-machines", machines: 3, jobs: []string{"limit", "api", "gateway"}},
	}
}

func (l layout) frontends(job scaffold.Job) []string {
	// Beside a proxy, a single node is on loopback anyway, so the layout with one machine covers that.
	if !slices.Contains(job.Asks, scaffold.Proxy) || l.machines == 0 {
		return []string{"subak"}
	}
	names := []string{"subak", "nginx-1", "auth-request", "haproxy-1", "caddy", "traefik"}
	if job.Name != "edge" {
		names = append(names, "envoy")
	}
	return names
}

// TestStranger checks the first sentence of docs/operate/security.md. Each attempt has a control, in which
// the rightful user succeeds by the same means, so that a misspelled attempt cannot pass for a refused one.
func TestStranger(t *testing.T) {
	t.Cleanup(rig.RaisePriority())
	for _, job := range scaffold.Jobs() {
		if _, ok := guardedJobs()[job.Name]; !ok {
			t.Fatalf("guardedJobs lacks the job %s", job.Name)
		}
		for _, l := range layouts() {
			if l.jobs != nil && !slices.Contains(l.jobs, job.Name) {
				continue
			}
			for _, name := range l.frontends(job) {
				t.Run(job.Name+l.suffix+"/"+name, func(t *testing.T) {
					t.Parallel()
					p := newPremises(t, job.Name, frontendNamed(name), l)
					if p.job.entrance != nil {
						p.job.entrance(t, p)
					}
					secretsAreTheOwners(t, p)
					onlyTheOwnerHasPowers(t, p)
					onlyTheKeyJoins(t, p)
				})
			}
		}
	}
}

// premises are the machines of a job, and a stranger's machine in the same network. All attempts go to the first machine.
type premises struct {
	*machine
	outside *machine
	jobName string
	job     guardedJob
	layout  layout
}

func newPremises(t *testing.T, job string, f frontend, l layout) *premises {
	c := &cluster{deployment: deployment{frontend: f}, owner: t}
	t.Cleanup(c.close)
	t.Cleanup(func() {
		if t.Failed() {
			c.report(t)
		}
	})
	network, err := wan.New(wan.Config{Hosts: []string{"stranger", "n1", "n2", "n3"}[:1+max(l.machines, 1)]})
	must(t, err)
	c.onClose(func() { network.Close() })
	var nodes []string
	for _, host := range network.Hosts()[1:] {
		m := newMachine(t, c, host)
		m.generator = cmp.Or(*snippetsFlag, fleet.Binary())
		m.Env = []string{"no_proxy=*", "OPENAI_API_KEY=sk-of-the-test-origin"}
		c.machines, nodes = append(c.machines, m), append(nodes, host.Name+"="+host.V4.String())
	}
	p := &premises{c.machines[0], newMachine(t, c, network.Hosts()[0]), job, guardedJobs()[job], l}

	flags := strings.Fields("--job " + job + " " + p.job.flags)
	if l.machines > 0 {
		flags = append(flags, "--nodes", strings.Join(nodes, ","))
	}
	if f.initProxy != "" {
		flags = append(flags, "--proxy", f.initProxy)
	}
	p.start(t, p.Init(t, flags...))
	return p
}

// start does what init has printed.
func (p *premises) start(t *testing.T, printed fleet.Instructions) {
	if p.jobName == "edge" {
		p.Edit(t, scaffold.DomainFile, func(sample string) string { return fmt.Sprintf("%s%s,%d/s\n", sample, cappedDomain, domainCap) })
	}
	if f := p.cluster.frontend; f.edit != nil { // nginx without Lua, for which init has no answer
		p.Edit(t, scaffold.SharedFile, func(file string) string { return f.edit(t, file) })
		printed.Steps = printed.Steps[:2] // the others are for Caddy
	}
	for _, m := range p.cluster.machines[1:] {
		m.CopyFrom(t, p.Machine)
	}
	for i, m := range p.cluster.machines {
		m.node = m.Daemon(printed.Starts()[i]).Start(t).Process
	}
	for _, m := range p.cluster.machines {
		must(t, m.node.Await(t.Context(), "readiness", paced(m.ready)))
	}
	for _, step := range printed.Steps[1:] {
		p.mustRun(t, strings.Join(step.Commands, "\n"))
	}
	p.installFrontend(t, publicSite(p.cluster.frontend)...)
	if p.proxy != nil { // Traefik listens before it has read its routes
		served := func() bool { return p.asOwner(http.Header{}).status == http.StatusOK }
		must(t, p.proxy.Await(t.Context(), "a served request", paced(served)))
	}
}

// publicSite returns the edits that open the test's own site to other machines. They touch no generated line.
func publicSite(f frontend) []fileEdit {
	file := map[string]string{"nginx-1": "site.conf", "auth-request": "site.conf", "haproxy-1": "haproxy.cfg", "traefik": "traefik.yaml"}[f.name]
	if file == "" {
		return nil
	}
	return []fileEdit{{file, siteAddress, strings.Replace(siteAddress, "127.0.0.1", "0.0.0.0", 1)}}
}

// admin returns the response to a GET that the owner sends to the admin port.
func (p *premises) admin(t *testing.T, path string) string {
	t.Helper()
	status, text := p.call(http.MethodGet, adminAddress+path, http.Header{}, "")
	if status != http.StatusOK {
		t.Fatalf("GET %s: status %d: %s", path, status, text)
	}
	return text
}

// secretsAreTheOwners looks at modes, because the test's directory is private, unlike an operator's.
func secretsAreTheOwners(t *testing.T, p *premises) {
	for _, pattern := range []string{scaffold.KeyFile, scaffold.TeamFile, scaffold.DataDir, "*.token", proxyCredentials} {
		paths, err := filepath.Glob(p.Path(pattern))
		must(t, err)
		for _, path := range paths {
			info, err := os.Stat(path)
			must(t, err)
			if info.Mode().Perm()&0o007 != 0 {
				t.Errorf("%s is open to every local user: %s", info.Name(), info.Mode())
			}
		}
	}
}
