//go:build upgrade

package upgrade

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
)

// These tests check that the state of a gateway survives an upgrade and a rollback: key
// counts, the secret for hashing keys, overrides, the bill and stored tokens.

// Each call uses 1,000 output tokens and costs $1. The generous timeouts keep a busy machine from
// looking like an unresponsive peer, which would make non-strict key limits inexact.
const gatewayFile = `
node: {key_wait: 1s}
gossip: {tick: 100ms, term: 1s}
budgets: [{name: origin, limit: 3000/s}, {name: tokens, limit: 100M tokens/min}]
prices: {models: {m: {input: 0, output: 1000}}}
key_limits:
  - {name: plain, per: {tenant: true}, limit: 100/month}
  - {name: strict, per: {tenant: true}, limit: 100/month, strict: true}
  - {name: spend, per: {tenant: true}, limit: $100/month}
listeners:
  - {name: gateway, listen: "$LISTENER", auth: {key_file: %q}, backends: [{url: %q}], budget: origin, charges: [{budget: tokens, measure: llm-tokens}]}
`

// These formats take a number of output tokens.
const (
	chatRequest = `{"model":"m","max_tokens":%d,"messages":[]}`
	completion  = `{"choices":[],"usage":{"prompt_tokens":0,"completion_tokens":%d,"total_tokens":%[1]d}}`
)

var keyLimits = []string{"plain", "strict", "spend"}

// gateway is a cluster in front of a provider, with the teams search, raised and blocked.
type gateway struct {
	*fleet.Fleet
	t      *testing.T
	served int64 // number of calls served for the team search
	// restored is set once the state has come from a snapshot, after which the bill is incomplete.
	restored   bool
	gossipKeys []string // quoted; nil unless keepGossipKeys was called
}

func teamKey(team string) string { return "sk-team-" + team + "-7Kq2mZ9xW4vB8nR3tY6pL1cD5" }

// newProvider starts a fake provider that reports this many output tokens for every call, and
// returns its address.
func newProvider(t *testing.T, tokens int) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, completion, tokens)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func newGateway(t *testing.T, roster string) *gateway {
	g := &gateway{Fleet: newFleet(t, roster), t: t}
	teams := ""
	for _, team := range []string{"search", "raised", "blocked"} {
		teams += team + " " + teamKey(team) + "\n"
	}
	g.Config = roster + fmt.Sprintf(gatewayFile, g.File(teams), newProvider(t, 1000))
	return g
}

// call returns the status code of one call to a model.
func call(t *testing.T, n *fleet.Node, key string, maxTokens int) int {
	body := fmt.Sprintf(chatRequest, maxTokens)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.Listener+"/v1/chat/completions", strings.NewReader(body))
	must(t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + key}, "Content-Type": {"application/json"}}
	resp, err := (&http.Client{Timeout: patience}).Do(req)
	must(t, err)
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.StatusCode
}

// awaitServing waits until the running nodes count keys together.
func (g *gateway) awaitServing() {
	g.t.Helper()
	running := g.Running()
	g.AwaitShared(running...)
	for _, n := range running {
		g.Await(n.Name+" counts with all others", func() bool {
			k := n.Status().Keys
			return k != nil && k.State == "serving" && k.Live == len(running) && k.StrictServes
		})
	}
}

// spend makes one successful call for the team search at each node.
func (g *gateway) spend() {
	g.t.Helper()
	for _, n := range g.Running() {
		g.Await(n.Name+" serves a call", func() bool { return call(g.t, n, teamKey("search"), 1000) == http.StatusOK })
		g.served++
	}
}

func (g *gateway) setOverrides() {
	n := g.Running()[0]
	n.MustRun("key", "block", "plain", "blocked", "--note", "ticket 7")
	n.MustRun("key", "set", "spend", "raised", "$250/month")
}

// fill starts the nodes of a release, sets the overrides, and makes a call at each node.
func (g *gateway) fill(old release) {
	g.startListed(old.binary, first...)
	g.setOverrides()
	g.spend()
	g.checkState()
}

// checkState fails unless every node has the overrides, and the counts and the bill of all served calls.
func (g *gateway) checkState() {
	t := g.t
	t.Helper()
	want := []string{"plain: blocked, ticket 7", "spend: $250/month, ", "raised has $250/month"}
	for _, limit := range keyLimits {
		want = append(want, fmt.Sprintf("%s: %d %% used", limit, g.served))
	}
	want = append(want, fmt.Sprintf("bill: $%d.00, complete: %v", g.served, !g.restored), fmt.Sprintf("search: %d calls", g.served))
	for _, n := range g.Running() {
		var got []string
		eventually(func() bool { got = g.stateAt(n); return slices.Equal(got, want) })
		if !slices.Equal(got, want) {
			t.Fatalf("%s, version %s, has\n%q, want\n%q", n.Name, n.Status().Version, got, want)
		}
		if code := call(t, n, teamKey("blocked"), 1000); code == http.StatusOK {
			t.Fatalf("%s serves the blocked team", n.Name)
		}
	}
}

func (g *gateway) stateAt(n *fleet.Node) (lines []string) {
	t := g.t
	overrides, err := n.Admin.Overrides(t.Context(), "")
	if err != nil && strings.Contains(err.Error(), "still fetching the overrides") {
		return []string{err.Error()} // the documented state of a node that has just joined
	}
	must(t, err)
	for _, o := range overrides.Overrides {
		lines = append(lines, fmt.Sprintf("%s: %s, %s%s", o.Name, o.Limit, o.Note, o.Void))
	}
	slices.Sort(lines)
	raised, err := n.Admin.ShowKey(t.Context(), api.KeyRequest{Name: "spend", Key: "raised"})
	must(t, err)
	lines = append(lines, "raised has "+raised.Limit)
	for _, limit := range keyLimits {
		key, err := n.Admin.ShowKey(t.Context(), api.KeyRequest{Name: limit, Key: "search"})
		must(t, err)
		for _, a := range key.Amounts {
			lines = append(lines, fmt.Sprintf("%s: %g %% used", limit, float64(100*(a.Most-a.Left))/float64(a.Most)))
		}
	}
	bill, err := n.Admin.Usage(t.Context(), "")
	must(t, err)
	if g.restored {
		bill.Gaps = nil
	}
	lines = append(lines, fmt.Sprintf("bill: $%s, complete: %v%s", bill.USD, bill.Complete, strings.Join(bill.Gaps, "; ")))
	for _, l := range bill.Lines {
		lines = append(lines, fmt.Sprintf("%s: %d calls", l.Team, l.Calls))
	}
	return lines
}

// All nodes are down at each change of version, so the state survives only in their files. The
// gossip key changes too, so the hash secret cannot be derived from it again.
func TestUpgradeKeepsKeyCountsOverridesAndBillsOnDisk(t *testing.T) {
	old := lastRelease(t)
	g := newGateway(t, listed)
	for i, binary := range []string{old.binary, present, old.binary} {
		g.changeGossipKey()
		o := fleet.Options{Disk: true, Binary: binary}
		if i == 0 {
			o.Flags = first
		}
		nodes := g.Start(o, "ams", "fra", "sin")
		g.awaitServing()
		if i == 0 {
			g.setOverrides()
		} else {
			g.checkState()
		}
		g.spend()
		g.checkState()
		if codes := g.Stop(patience, nodes...); slices.Max(codes) != 0 || slices.Min(codes) != 0 {
			t.Errorf("%s: the nodes exit with %v", binary, codes)
		}
		readsItsFiles(t, nodes)
	}
}

// Without disks, the state can only pass from one version to the other over the network.
func TestUpgradeKeepsKeyCountsOverridesAndBillsWithoutDisks(t *testing.T) {
	old := lastRelease(t)
	g := newGateway(t, auto)
	nodes := g.Start(fleet.Options{Binary: old.binary, Flags: founderIsA}, "a", "b", "c")
	g.awaitServing()
	g.setOverrides()
	for round, binary := range []string{present, old.binary} {
		for i, n := range nodes {
			g.spend()
			nodes[i] = g.Node(fmt.Sprintf("pod-%d-%d", round, i)).Start(fleet.Options{Binary: binary, Seeds: g.Running()})
			g.awaitServing()
			if code := n.Stop(patience); code != 0 {
				t.Fatalf("%s exits with %d", n.Name, code)
			}
			g.awaitServing()
		}
		g.checkState()
	}
}

// During an upgrade, operators must be able to block a key through a node of either version.
func TestUpgradePassesOverridesBetweenVersions(t *testing.T) {
	old := lastRelease(t)
	g := newGateway(t, listed)
	released := g.Node("ams").Start(fleet.Options{Disk: true, Binary: old.binary, Flags: first})
	upgraded := g.Start(fleet.Options{Disk: true, Binary: present, Flags: first}, "fra", "sin")[0]
	g.awaitServing()
	released.MustRun("key", "block", "plain", "blocked", "--note", "ticket 7")
	upgraded.MustRun("key", "set", "spend", "raised", "$250/month")
	g.spend()
	g.checkState()
	for _, n := range g.Running() {
		if alarms := n.Status().Alarms; len(alarms) > 0 {
			t.Errorf("%s has alarms: %v", n.Name, alarms)
		}
	}
	keepsMetrics(t, released.AdminAddress, upgraded.AdminAddress)
	keepsRoutes(t, old, released.AdminAddress, upgraded.AdminAddress)
}

const (
	savedCall   = 60_000 // tokens
	savingsFile = `
cluster: {single: true}
nodes: [{name: a}]
budgets: [{name: origin, limit: 1000/s}, {name: tokens, limit: 210k tokens/h}]
listeners: [{name: gateway, listen: "$LISTENER", backends: [{url: %q}], budget: origin, charges: [{budget: tokens, measure: llm-tokens}]}]
`
)

// The bucket holds tokens for three calls and refills one call's worth in 20 minutes. So a call
// after the upgrade passes only if the tokens stored by the previous version were restored.
func TestUpgradeKeepsSavedTokens(t *testing.T) {
	old := lastRelease(t)
	f := fleet.New(t, fmt.Sprintf(savingsFile, newProvider(t, savedCall)))
	for i, binary := range []string{old.binary, present, old.binary} {
		n := f.Node("a").Start(fleet.Options{Disk: true, Binary: binary})
		f.AwaitReady(n)
		f.Await(fmt.Sprint("call ", i+1, " passes"), func() bool { return call(t, n, "", savedCall) == http.StatusOK })
		if i == 2 && call(t, n, "", savedCall) == http.StatusOK {
			t.Error("a change of version has filled the bucket")
		}
		n.Stop(patience)
	}
}
