//go:build sdks

package sdks

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

// plainNodes are nodes with one listener that measures tokens. A team's key is its name after teamKeyPrefix.
type plainNodes struct {
	*gateway
	files []string
}

const teamKeyPrefix = "sk-K8D3VZ6HP2J9YF4A-"

func startPlainNodes(t *testing.T, nodes int, backend, charge, rest string) plainNodes {
	g := plainNodes{gateway: &gateway{t: t, rig: fleet.Rig(t), keys: map[string]string{}}}
	ports, err := rig.FreePorts("127.0.0.1", 3*nodes)
	if err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) string {
		path, err := g.rig.Write(name, text)
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	var keys strings.Builder
	for _, team := range strings.Split("abcdefghijkl", "") {
		g.keys[team] = teamKeyPrefix + team
		fmt.Fprintln(&keys, team, g.keys[team])
	}
	keyFile, roster := write("teams.txt", keys.String()), []string{"{name: n0}", "{name: n1}", "{name: n2}"}[:nodes]
	for i := range nodes {
		gossip := fmt.Sprintf(`gossip: {listen: %q, seeds: ["%s"]}`, ports[i], strings.Join(ports[:nodes], `", "`))
		if nodes == 1 {
			gossip = fmt.Sprintf(`gossip: {listen: %q}`, ports[i])
		}
		g.admins, g.listeners = append(g.admins, "http://"+ports[nodes+i]), append(g.listeners, "http://"+ports[2*nodes+i])
		g.files = append(g.files, write(fmt.Sprintf("n%d.yaml", i), fmt.Sprintf(`cluster: {name: plain, single: %v, data_dir: "%s/data%d"}
node: {name: n%d}
nodes: [%s]
%s
admin: {listen: %q}
listeners:
  - {name: gateway, listen: %q, auth: {key_file: %q}, backends: [{url: %q}], budget: tokens, charges: [%s],
     rules: [{match: {path: /waits/*}, wait: 1m, budget: tokens, charges: [%[11]s]}]}
%s`, nodes == 1, g.rig.Dir, i, i, strings.Join(roster, ", "), gossip, ports[nodes+i], ports[2*nodes+i], keyFile, backend, charge, rest)))
		g.launch(i, "--bootstrap")
	}
	g.awaitReady()
	return g
}

func (g plainNodes) launch(i int, flags ...string) {
	p, err := g.rig.Start(rig.Launch{Name: fmt.Sprint("n", i), Path: rig.Subak(), Env: rig.CleanEnv(), Args: append([]string{"run", "--config", g.files[i]}, flags...)})
	if err != nil {
		g.t.Fatal(err)
	}
	g.nodes = append(g.nodes, p)
	g.t.Cleanup(func() {
		if g.t.Failed() {
			g.t.Log(p.Last(5))
		}
	})
}

func (g plainNodes) awaitReady() {
	for _, admin := range g.admins {
		g.await("a node to be ready", func() bool { return get(admin+"/readyz", "").status == http.StatusOK })
	}
}

// openStream starts a call that reserves $2 for its output, and returns when its headers arrive.
func (g plainNodes) openStream(node int, team, prefix string) *http.Response {
	const call = `{"model":"lark","stream":true,"max_tokens":20000,"messages":[{"role":"user","content":"hi"}]}`
	r, _ := http.NewRequestWithContext(g.t.Context(), http.MethodPost, g.listeners[node]+prefix+"/v1/messages", strings.NewReader(call))
	r.Header.Set("Authorization", "Bearer "+g.keys[team])
	res, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		g.t.Fatal(err)
	}
	return res
}

// endlessStream states a prompt of 100 tokens and an output of 100, and then waits.
func endlessStream(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	w.Header().Set("Content-Type", "text/event-stream")
	io.WriteString(w, `data: {"type":"message_start","message":{"usage":{"input_tokens":100,"output_tokens":1}}}`+"\n\n")
	io.WriteString(w, strings.Repeat(`data: {"type":"content_block_delta","delta":{"text":"a"}}`+"\n\n", 99))
	http.NewResponseController(w).Flush()
	<-r.Context().Done()
}

// With twelve teams, the killed node is almost certainly the owner of some keys and not of others.
func TestAKilledNodeLeavesOnlyWhatItsCallsHadCost(t *testing.T) {
	var wg sync.WaitGroup
	for _, nodes := range []int{1, 3} {
		wg.Go(func() { t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) { killWithOpenStreams(t, nodes) }) })
	}
	wg.Wait()
}

func killWithOpenStreams(t *testing.T, nodes int) {
	backend := httptest.NewServer(http.HandlerFunc(endlessStream))
	t.Cleanup(backend.Close)
	g := startPlainNodes(t, nodes, backend.URL, "{budget: tokens, measure: llm-tokens}", `budgets: [{name: tokens, limit: 100000000 tokens/min}]
prices: {models: {lark: {input: 100, output: 100}}}
key_limits:
  - {name: spend, per: {tenant: true}, limit: $20/week}
  - {name: volume, per: {tenant: true}, limit: 1000000 tokens/week, cost_of: tokens}
`)
	last := nodes - 1
	for team := range g.keys {
		for range 9 {
			if res := g.openStream(0, team, ""); res.StatusCode != http.StatusOK {
				t.Fatal(res.Status)
			}
		}
	}
	if res := g.openStream(last, "a", ""); res.StatusCode != http.StatusTooManyRequests || res.Header.Get("X-Should-Retry") != "" || res.Header.Get("Retry-After-Ms") == "" {
		t.Errorf("the tenth call: %s %v, want a refusal that SDKs retry", res.Status, res.Header)
	}
	time.Sleep(16 * time.Second) // until the output has been booked, and then saved to disk
	g.nodes[0].Kill()
	killed := time.Now()
	g.nodes = g.nodes[1:]
	if nodes == 1 {
		g.launch(0)
		g.awaitReady()
	}
	for team := range g.keys {
		var used map[string]string
		g.await("the key's owner", func() bool { used = g.used(last, team); return used != nil })
		if used["spend"] != "0.18" || used["volume"] != "1800" {
			t.Fatalf("team %s has used %v, want $0.18 and 1800 tokens", team, used)
		}
	}
	for team := range g.keys {
		for range 9 {
			if res := g.openStream(last, team, "/waits"); res.StatusCode != http.StatusOK {
				t.Fatalf("a call that may wait for the holds to expire: %s", res.Status)
			}
		}
	}
	g.unlessStalled(time.Since(killed) < time.Minute, "all teams had nine new streams %v after the kill", time.Since(killed))
}
