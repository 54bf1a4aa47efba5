//go:build sdks

package sdks

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// plainNodes are nodes with one listener that measures tokens. A team's key is its name after teamKeyPrefix.
type plainNodes struct {
	*gateway
	fleet *fleet.Fleet
}

const teamKeyPrefix = "sk-K8D3VZ6HP2J9YF4A-"

func startPlainNodes(t *testing.T, nodes int, backend, charge, rest string) plainNodes {
	g := plainNodes{gateway: &gateway{t: t, keys: map[string]string{}}, fleet: fleet.NewCluster(t, "", fleet.Names(nodes)...)}
	g.fleet.Patience = patience
	var keys strings.Builder
	for _, team := range strings.Split("abcdefghijkl", "") {
		g.keys[team] = teamKeyPrefix + team
		fmt.Fprintln(&keys, team, g.keys[team])
	}
	g.fleet.Config = fmt.Sprintf(`listeners:
  - {name: gateway, listen: "$LISTENER", auth: {key_file: %q}, backends: [{url: %q}], budget: tokens, charges: [%s],
     rules: [{match: {path: /waits/*}, wait: 1m, budget: tokens, charges: [%[3]s]}]}
%s`, g.fleet.File(keys.String()), backend, charge, rest)
	for _, n := range g.fleet.Bootstrap() {
		g.listeners = append(g.listeners, "http://"+n.Listener)
	}
	return g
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

// The limit in dollars is not conserved, or the killed node would keep a third of the money for the new streams.
func killWithOpenStreams(t *testing.T, nodes int) {
	g := startPlainNodes(t, nodes, "http://"+fleet.Origin(t, endlessStream), "{budget: tokens, measure: llm-tokens}", `budgets: [{name: tokens, limit: 100000000 tokens/min}]
prices: {models: {lark: {input: 100, output: 100}}}
key_limits:
  - {name: spend, per: {tenant: true}, limit: $20/week, conserved: false}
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
	first := g.fleet.Nodes()[0]
	first.Kill()
	killed := time.Now()
	if nodes == 1 {
		g.fleet.AwaitReady(first.Start(fleet.Options{Disk: true}))
	}
	for team := range g.keys {
		var used map[string]string
		g.fleet.Await("the key's owner responds", func() bool { used = g.used(last, team); return used != nil })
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
	g.fleet.CheckNoCrash()
	g.expect(time.Since(killed) < time.Minute, "all teams had nine new streams %v after the kill", time.Since(killed))
}
