//go:build linux && frontends

package frontends

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

// terminal is one machine on which an operator has run subak init.
type terminal struct {
	*machine
	fleet.Instructions
}

func newTerminal(t *testing.T, f frontend, flags string) *terminal {
	c := &cluster{deployment: deployment{frontend: f}, owner: t}
	t.Cleanup(c.close)
	network, err := wan.New(wan.Config{Hosts: []string{"n1", "unused"}})
	must(t, err)
	c.onClose(func() { network.Close() })
	m := newMachine(t, c, network.Hosts()[0])
	m.generator = cmp.Or(*snippetsFlag, fleet.Binary())
	m.Env = []string{"no_proxy=*", "OPENAI_API_KEY=sk-of-the-test-origin"}

	if f.initProxy != "" {
		flags += " --proxy " + f.initProxy
	}
	return &terminal{m, m.Init(t, strings.Fields(flags)...)}
}

// follow enters every command that init has printed.
func (m *terminal) follow(t *testing.T) {
	for _, line := range slices.Backward(m.Starts()) { // so that m.node is the first
		node := m.Daemon(line).Start(t).Process
		m.node = node
		t.Cleanup(func() {
			if ended, _ := node.Ended(); ended {
				t.Error(node.Failure())
			}
		})
	}
	for _, step := range m.Steps[1:] {
		if out, err := m.shell(strings.Join(step.Commands, "\n")); err != nil {
			t.Fatalf("%q: %v\n%s", step.Commands, err, out)
		}
	}
}

// fileEdit replaces a text in a file of the machine.
type fileEdit struct{ file, old, with string }

func (m *machine) edit(t *testing.T, file, old, with string) {
	m.Edit(t, file, func(text string) string { return replaceOnce(t, text, old, with) })
}

// batch sends n requests at once, and returns how many of them reach the origin.
func (m *terminal) batch(from caller, n int) int {
	requests := (&run{cluster: m.cluster}).atOnce(from, n, 0)
	m.sendAtOnce(requests...)
	return requests.served()
}

// sendAtOnce returns when all requests have their outcome.
func (m *terminal) sendAtOnce(requests ...*request) {
	var sending sync.WaitGroup
	for _, r := range requests {
		sending.Go(func() {
			r.status = m.send(r)
			r.arrivals = m.cluster.origin.arrivalsOf(r)
		})
	}
	sending.Wait()
}

func TestInitPrintsCommandsThatRun(t *testing.T) {
	t.Cleanup(rig.RaisePriority())
	for _, job := range scaffold.Jobs() {
		flags := "--job " + job.Name
		places := []string{"subak"}
		atProxies := slices.Contains(job.Asks, scaffold.Proxy)
		if atProxies {
			places = append(places, "nginx-1", "haproxy-1", "caddy", "traefik", "envoy")
		}
		counts := []int{1, 3}
		switch job.Name {
		case "limit":
			flags += " --limit 20/s --classes paid=70%,free=30% --each 100k/month"
			counts = append(counts, 9)
		case "fair":
			flags += " --limit 20/s"
		case "gateway":
			flags += " --backend http://" + originAddress
		case "edge":
			places = slices.DeleteFunc(places, func(name string) bool { return name == "envoy" })
		}
		for _, place := range places {
			for _, nodes := range counts {
				t.Run(fmt.Sprintf("%s/%s/%d", job.Name, place, nodes), func(t *testing.T) {
					t.Parallel()
					m := newTerminal(t, frontendNamed(place), fmt.Sprint(flags, " --nodes ", nodes))
					m.follow(t)
					if atProxies {
						m.wantServiceAndALimit(t)
					}
				})
			}
		}
	}
}

func (m *terminal) wantServiceAndALimit(t *testing.T) {
	m.installFrontend(t)
	m.awaitReady(t)
	const requests = 200 // more than the job edge queues
	if served := m.batch(caller{key: "alice", tenant: "acme"}, requests); served == requests {
		t.Errorf("all %d requests were served", requests)
	}
}

func TestInitLetsALoneVisitorOfASmallDomainLoadAPage(t *testing.T) {
	t.Cleanup(rig.RaisePriority())
	for _, name := range []string{"auth-request", "nginx-1", "haproxy-1", "caddy", "traefik"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newTerminal(t, frontendNamed(name), "--job edge --nodes 3")
			m.Write(t, scaffold.DomainFile, "127.0.0.1,10/s\n")
			if name == "auth-request" {
				m.edit(t, scaffold.SharedFile, "refusal_status: 429", "refusal_status: 403")
				m.Steps = m.Steps[:2] // the others are for Caddy
			}
			m.follow(t)
			m.installFrontend(t)
			m.awaitReady(t) // loads the document
			if served := m.batch(caller{}, pageSize); served != pageSize {
				t.Errorf("%d of %d pictures were served", served, pageSize)
			}
		})
	}
}

// The edits are those that init advises. They put every request into a class without any capacity.
func TestInitAdvisesHowAProxyOverwritesTheClass(t *testing.T) {
	t.Cleanup(rig.RaisePriority())
	for name, edits := range map[string][]fileEdit{
		"nginx-1":   {{"site.conf", "\ncontent_by_lua_block {", "\n" + `content_by_lua_block { ngx.req.set_header("X-Class", "free")`}},
		"haproxy-1": {{"haproxy.cfg", "frontend web\n", "frontend web\n    http-request set-header X-Class free\n"}},
		"caddy":     {{"Caddyfile", "reverse_proxy", "request_header X-Class free\nreverse_proxy"}},
		"traefik": {
			{"dynamic/site.yaml", "[subak@file]", "[free, subak@file]"},
			{"dynamic/site.yaml", "  routers:", "  middlewares: {free: {headers: {customRequestHeaders: {X-Class: free}}}}\n  routers:"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newTerminal(t, frontendNamed(name), "--classes paid=100%,free=0% --class-header "+classHeader+" --each 100k/month")
			m.edit(t, scaffold.SharedFile, "reserve: 0%", "reserve: 0%, borrow: 0%")
			m.follow(t)
			m.installFrontend(t)
			await := func(status int) {
				must(t, m.proxy.Await(t.Context(), fmt.Sprint("status ", status), paced(func() bool {
					return m.send(m.cluster.origin.expect(caller{class: "paid"})) == status
				})))
			}
			await(http.StatusOK)
			m.killProxy()
			for _, e := range edits {
				m.edit(t, e.file, e.old, e.with)
			}
			m.startProxy(t)
			await(http.StatusTooManyRequests)
			if served := m.batch(caller{class: "paid"}, 10); served > 0 {
				t.Errorf("%d requests have chosen their class", served)
			}
		})
	}
}
