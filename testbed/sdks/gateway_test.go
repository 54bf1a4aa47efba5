//go:build sdks

package sdks

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/sim/provider"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/wan"
)

const (
	patience     = 5 * time.Minute // for one step, on a very busy machine
	providerKey  = "sk-provider-4f1c9e7a0b3d5e6f8a2c"
	defaultAdmin = "127.0.0.1:7947"
)

var loopback = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// The agents are programs that may contact their makers, so the tests have no network but loopback.
func TestMain(m *testing.M) { fleet.Main(m, wan.Isolate) }

// eachSDK runs a test for both providers' SDKs, one after the other, so that neither delays the other's calls.
func eachSDK(t *testing.T, test func(t *testing.T, sdk string)) {
	for _, sdk := range []string{"openai", "anthropic"} {
		t.Run(sdk, func(t *testing.T) { test(t, sdk) })
	}
}

// account is a simulated provider account, served over HTTP.
type account struct {
	*provider.Account
	url    string
	limits provider.Limits

	mu       sync.Mutex
	arrivals []time.Time
}

// newAccount returns an account whose limit on Anthropic's output is, by default, the one that subak init assumes.
func newAccount(t *testing.T, l provider.Limits) *account {
	l.OutputTokens = cmp.Or(l.OutputTokens, l.Tokens/5)
	a := &account{Account: provider.New(l), limits: l}
	a.Key, a.PerToken = providerKey, 200*time.Microsecond
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		a.mu.Lock()
		a.arrivals = append(a.arrivals, time.Now())
		a.mu.Unlock()
		a.ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	a.url = s.URL
	return a
}

// gateway is the nodes that run from a directory written by subak init.
type gateway struct {
	t         *testing.T
	machine   *fleet.Machine
	sdk       string
	starts    []string          // the start commands that subak init printed
	listeners []string          // the URL of each node's listener
	admins    []string          // the URL of each node's admin interface
	keys      map[string]string // API key of each team
	nodes     []*rig.Process
}

// newGateway runs subak init for three nodes and an account, and starts nothing yet.
func newGateway(t *testing.T, sdk, backend string, l provider.Limits) *gateway {
	return newGatewayOf(t, len(allNodes), sdk, backend, l)
}

func newGatewayOf(t *testing.T, nodes int, sdk, backend string, l provider.Limits) *gateway {
	g := &gateway{t: t, machine: fleet.NewMachine(t, "gateway", nil), sdk: sdk, keys: map[string]string{}}
	g.machine.Env = []string{strings.ToUpper(sdk) + "_API_KEY=" + providerKey}
	done := g.machine.Init(t, "--job", "gateway", "--nodes", fmt.Sprint(nodes), "--provider", sdk, "--backend", backend,
		"--limit", fmt.Sprint(l.Requests, "/min"), "--tokens", fmt.Sprint(l.Tokens, "/min"), "--teams", "search,batch,support")
	if len(done.Warnings) > 0 {
		t.Fatalf("subak init warns: %s", done.Warnings)
	}
	if lines := strings.Count(g.read(scaffold.SharedFile), "\n"); lines > 15 {
		t.Errorf("the file has %d lines", lines)
	}
	// Replace the ports that subak init chose with reserved ones, because another test may pick the
	// same ports.
	moved := map[string]string{loopback.FindString(backend): loopback.FindString(backend)}
	move := func(text string) string {
		return loopback.ReplaceAllStringFunc(text, func(a string) string {
			if moved[a] == "" {
				moved[a] = fleet.FreeAddress(t)
			}
			return moved[a]
		})
	}
	g.edit(scaffold.SharedFile, move)
	for i, command := range done.Starts() {
		if nodes == 1 { // it has no file of its own, and the default admin address
			admin, file := move(defaultAdmin), g.read(scaffold.SharedFile)
			g.starts = []string{"SUBAK_ADMIN_LISTEN=" + admin + " " + command}
			g.listeners, g.admins = []string{"http://" + loopback.FindAllString(file, -1)[1]}, []string{"http://" + admin}
			break
		}
		own := fmt.Sprintf("n%d.yaml", i+1)
		g.edit(own, move)
		g.starts = append(g.starts, move(command))
		g.listeners = append(g.listeners, "http://"+loopback.FindString(g.starts[i]))
		g.admins = append(g.admins, "http://"+loopback.FindAllString(g.read(own), -1)[1])
	}
	for line := range strings.Lines(g.read(scaffold.TeamFile)) {
		if words := strings.Fields(line); len(words) == 2 {
			g.keys[words[0]] = words[1]
		}
	}
	return g
}

func (g *gateway) read(name string) string { return g.machine.Read(g.t, name) }

func (g *gateway) write(name, text string) string { return g.machine.Write(g.t, name, text) }

func (g *gateway) edit(name string, change func(string) string) { g.machine.Edit(g.t, name, change) }

// add appends text to the shared configuration file, whose last entry is the listener.
func (g *gateway) add(text string) {
	g.edit(scaffold.SharedFile, func(file string) string { return file + text })
}

// withPlainRefusals removes the settings wait and spent_status. A call that
// exceeds its team's share is then refused, and every refusal has the status 429.
func (g *gateway) withPlainRefusals() *gateway {
	g.edit(scaffold.SharedFile, func(file string) string {
		return regexp.MustCompile(`    wait: .*\n|, spent_status: 402`).ReplaceAllString(file, "")
	})
	return g
}

// subak runs a subak command in the gateway's directory, and returns its combined output.
func (g *gateway) subak(args ...string) (string, error) {
	return g.machine.Run(append([]string{"subak"}, args...)...)
}

// start starts the nodes, and returns as soon as all report that they are ready.
func (g *gateway) start() *gateway {
	for _, command := range g.starts {
		g.nodes = append(g.nodes, g.machine.Daemon(command).Start(g.t).Process)
	}
	for _, admin := range g.admins {
		g.await("a node to be ready", func() bool { return get(admin+"/readyz", "").status == http.StatusOK })
	}
	return g
}

func (g *gateway) await(what string, holds func() bool) {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), patience)
	defer cancel()
	ended := func(p *rig.Process) bool { gone, _ := p.Ended(); return gone }
	if rig.Await(ctx, 50*time.Millisecond, func() bool { return slices.ContainsFunc(g.nodes, ended) || holds() }) != nil || slices.ContainsFunc(g.nodes, ended) {
		g.t.Fatalf("waited in vain for %s", what)
	}
}

// expect logs and checks an expectation.
func (g *gateway) expect(holds bool, format string, args ...any) {
	g.t.Helper()
	if holds {
		g.t.Logf("holds: "+format, args...)
	} else {
		g.t.Errorf("BROKEN: "+format, args...)
	}
}

// figure logs a figure that depends on the machine's speed. It may miss its goal, but not the bound that
// marks a regression.
func (g *gateway) figure(goalMet, withinBound bool, format string, args ...any) {
	g.t.Helper()
	g.expect(withinBound, "%s; goal met: %t", fmt.Sprintf(format, args...), goalMet)
}

type reply struct {
	status int
	text   string // the response headers and body
	body   []byte
}

func get(url, key string) reply { return do(http.MethodGet, url, key, "") }

// do sends a request without following redirects. The status is 0 if there is no response.
func do(method, url, key, body string) reply {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return reply{text: err.Error()}
	}
	if key != "" {
		r.Header.Set("Authorization", "Bearer "+key)
	}
	res, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		return reply{text: err.Error()}
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return reply{res.StatusCode, fmt.Sprint(res.Header, string(text)), text}
}

// used returns a team's usage of each key limit as the node reports it, or nil.
func (g *gateway) used(node int, team string) map[string]string {
	var own struct {
		Limits []struct {
			Name string
			Used json.Number
		}
	}
	if r := get(g.listeners[node]+"/subak/limits", g.keys[team]); r.status != http.StatusOK || json.Unmarshal(r.body, &own) != nil {
		return nil
	}
	used := map[string]string{}
	for _, l := range own.Limits {
		if l.Used != "" {
			used[l.Name] = l.Used.String()
		}
	}
	return used
}
