//go:build sdks

package sdks

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/sim/provider"
	"github.com/subak-io/subak/internal/sim/rig"
)

// The scenarios share a cluster and run in turn, so that the growth of the invoice during one of
// them is what its teams owe.
func TestTeamsAtTwoDeployments(t *testing.T) {
	t.Parallel()
	eachSDK(t, func(t *testing.T, sdk string) {
		c := newCluster(t, sdk)
		for _, s := range []struct {
			run  func(*team)
			only string // the SDK, unless both have the feature
			name string
		}{
			{useOwnFiles, "", "a team uses its files at every node"},
			{touchOthersObjects, "", "requests for the objects of others never reach the provider"},
			{followUp, "openai", "a follow-up goes where the object is"},
			{shortenIDs, "openai", "a client may shorten the IDs of items"},
			{followCitation, "anthropic", "a cited file can be fetched"},
			{runCodex, "openai", "Codex CLI finishes a tool loop"},
			{runCodexAsInTheGuide, "openai", "Codex CLI works with the guide's file"},
			{runClaudeCode, "anthropic", "Claude Code finishes a tool loop"},
			{runOpencode, "anthropic", "opencode finishes a tool loop"},
			{stopSpentAgents, "", "the agents of a spent team end and show the reason"},
			{converse, "", "a conversation stays with its prompt cache"},
			{pollInBackground, "openai", "a background response is billed once"},
			{chooseDearerModes, "", "dearer modes cost their price"},
			{searchTheWeb, "", "web searches are billed"},
			{cancelStream, "", "a cancelled stream is marked as estimated"},
			{runBatch, "", "a batch is billed once"},
			{useAudio, "openai", "speech and transcription are billed"},
			{overspend, "", "a team without money starts no paid work"},
			{useUnpriced, "", "what has no price is refused"},
			{escapePrompt, "", "escapes do not change an estimate"},
			{loseProviderKey(revoked), "", "a revoked provider key fails no call and raises an alarm"},
			{loseProviderKey(outOfCredit), "", "a provider key without credit fails no call and raises an alarm"},
			{overload, "", "overload after the preamble fails no call"},
			{rotateAndRestore, "", "IDs and bills survive new keys and a restore"},
		} {
			if s.only == "" || s.only == sdk {
				t.Run(s.name, func(t *testing.T) { s.run(c.newTeam(t)) })
			}
		}
	})
}

const (
	// settling is how long the nodes may take to show the effect of a call that has returned.
	settling      = 15 * time.Second
	spareTeams    = 200
	secondKeyFile = "second.key"
	// additions continues the file of subak init. A header selects each rule, so that other calls
	// take the defaults.
	additions = `    trusted_peers: [127.0.0.0/8]
    rules:
      - {match: {header: {X-Rule: allow}}, allow: true}
      - {match: {header: {X-Rule: body}}, charges: [{budget: sized, measure: llm-tokens, estimate: body, cost: 100}]}
prices: {file: prices.json}
key_limits:
  - {name: spend, per: {tenant: true}, limit: $1000/month, keys: {poor: $1/month, spent: $0.01/month}}
  - {name: volume, per: {tenant: true}, limit: 100M tokens/month, cost_of: sized}
`
)

// cluster is a gateway to the two deployments of a mock, and an SDK that calls it.
type cluster struct {
	*gateway
	dialect
	mock                  *mock
	bridge                *bridge
	teams, calls, prompts int                // how many were used so far
	owed                  map[string]float64 // by each team whose bill has been checked
}

func newCluster(t *testing.T, sdk string) *cluster {
	return newClusterWith(t, sdk, provider.Limits{Requests: 600_000, Tokens: 1_000_000_000})
}

func newClusterWith(t *testing.T, sdk string, limits provider.Limits) *cluster {
	c := &cluster{dialect: dialectOf(sdk), owed: map[string]float64{}}
	c.mock = newMock(t, c.routes)
	first, second := c.mock.deployments[0], c.mock.deployments[1]
	c.gateway = newGateway(t, sdk, first.url, limits)
	c.edit(scaffold.SharedFile, func(file string) string {
		backend := regexp.MustCompile(`\{url: .*\}\}`).FindString(file)
		other := strings.NewReplacer(first.url, second.url, "env:"+strings.ToUpper(sdk)+"_API_KEY", "file:"+secondKeyFile).Replace(backend)
		return strings.NewReplacer(backend, backend+", "+other, "budgets: [", "budgets: [{name: sized, limit: 1000M tokens/min}, ").Replace(file) + additions
	})
	if sdk == "gemini" { // a live session names its model only after it has been admitted
		c.edit(scaffold.SharedFile, strings.NewReplacer("prices.json}", "prices.json, default: {like: model-gemini}}").Replace)
	}
	for i := range c.admins { // a busy machine must not look like a failed peer
		c.edit(fmt.Sprintf("n%d.yaml", i+1), strings.NewReplacer("node: {", "node: {key_wait: 1s, ").Replace)
	}
	c.write("prices.json", priceTable)
	c.keys["poor"] = ""
	c.keys["spent"] = ""
	for i := range spareTeams {
		c.keys[fmt.Sprint("team", i+1)] = ""
	}
	c.issueTeamKeys()
	c.issueProviderKey()
	c.bridge = c.startBridge()
	c.startCounting()
	return c
}

func newSecret() string { return fmt.Sprintf("sk-%x", rig.NewKey()[:20]) }

// issueTeamKeys replaces the keys of all teams.
func (c *cluster) issueTeamKeys() {
	file := ""
	for name := range c.keys {
		c.keys[name] = newSecret()
		file += name + " " + c.keys[name] + "\n"
	}
	c.write(scaffold.TeamFile, file)
}

// issueProviderKey gives the second deployment a new key that works.
func (c *cluster) issueProviderKey() {
	key, second := newSecret(), c.mock.deployments[1]
	c.mock.locked(func() { second.key, second.mode = key, healthy })
	c.write(secondKeyFile, key+"\n")
}

// startCounting starts the nodes, and waits until they count keys together.
func (c *cluster) startCounting() {
	c.start()
	for node := range c.admins {
		c.await("the nodes to count together", func() bool {
			keys := at[object](c.query(node, "/v1/status"), "keys")
			return keys["state"] == "serving" && at[float64](keys, "live") == float64(len(c.admins))
		})
	}
}

// reload makes every node read its files again.
func (c *cluster) reload() {
	for i, node := range c.nodes {
		reloads := func() float64 { return at[float64](c.query(i, "/v1/status"), "reload.succeeded_total") }
		before := reloads()
		node.Signal(syscall.SIGHUP)
		c.await("a reload", func() bool { return reloads() > before })
	}
}

func (g *gateway) query(node int, path string) (o object) {
	json.Unmarshal(get(g.admins[node]+path, "").body, &o)
	return o
}

// prompt returns a text of about that many tokens that no other call has used.
func (c *cluster) prompt(tokens int) string {
	c.prompts++
	return fmt.Sprint(c.prompts, " ", strings.Repeat(word, tokens))
}

// team makes a scenario's calls, each at the next node.
type team struct {
	*cluster
	t     *testing.T
	name  string
	began records
}

// newTeam returns a team that has made no call.
func (c *cluster) newTeam(t *testing.T) *team {
	c.teams++
	return &team{c, t, fmt.Sprint("team", c.teams), c.mock.seen()}
}

// teamAt returns a new team whose objects the gateway stores at the given deployment.
func (c *cluster) teamAt(t *testing.T, deployment int) *team {
	t.Helper()
	for c.teams < spareTeams {
		m, found := c.newTeam(t), false
		m.newFile("first")
		c.mock.locked(func() { found = c.mock.deployments[deployment].objects[c.mock.newest[c.filePrefix]] != nil })
		if found {
			return m
		}
	}
	t.Fatal("one deployment has the files of all teams")
	return nil
}

func (m *team) try(i invocation) returned {
	m.t.Helper()
	m.calls++
	i.URL, i.Key = m.listeners[m.calls%len(m.listeners)], m.keys[m.name]
	r, err := m.bridge.call(m.t.Context(), i)
	if err != nil {
		m.t.Fatalf("bridge.mjs: %v", err)
	}
	return r
}

func (m *team) must(i invocation) any {
	m.t.Helper()
	r := m.try(i)
	if r.Error != "" {
		m.t.Fatalf("%v: %s", i, r.Error)
	}
	return r.Value
}

func (m *team) do(method string, args ...any) any {
	m.t.Helper()
	return m.must(invoke(method, args...))
}

// refused checks that the gateway itself answers a call with a client error, and returns the status.
func (m *team) refused(i invocation) int {
	m.t.Helper()
	before := m.mock.seen().requests
	r := m.try(i)
	if arrived := m.mock.seen().requests - before; arrived > 0 || r.Status < http.StatusBadRequest || r.Status == http.StatusUnauthorized || r.Status >= http.StatusInternalServerError {
		m.t.Errorf("%v: %d requests reached the provider, and the error is %q", i, arrived, r.Error)
	}
	return r.Status
}

// eventually fails with the last description unless the condition comes to hold.
func (m *team) eventually(check func() (holds bool, description string)) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), settling)
	defer cancel()
	var last string
	if rig.Await(ctx, 50*time.Millisecond, func() (holds bool) { holds, last = check(); return holds }) != nil {
		m.t.Fatal(last)
	}
}

// bill is the sum of a team's lines.
type bill struct {
	usd, estimated  float64
	calls, unpriced float64
	lines           string
}

func dollars(text string) float64 {
	amount, _ := strconv.ParseFloat(text, 64)
	return amount
}

func sameAmount(a, b float64) bool { return math.Abs(a-b) < 1e-6 }

func (c *cluster) billOf(name string) bill { return c.billAt(c.calls%len(c.admins), name) }

func (g *gateway) billAt(node int, name string) (b bill) {
	for _, line := range at[list](g.query(node, "/v1/usage"), "lines") {
		if at[string](line, "team") == name {
			b.usd += dollars(at[string](line, "usd"))
			b.estimated += dollars(at[string](line, "estimated_usd"))
			b.calls += at[float64](line, "calls")
			for _, reason := range at[list](line, "unpriced_reasons") {
				b.unpriced += at[float64](reason, "calls")
			}
			b.lines += encode(line)
		}
	}
	return b
}

func (m *team) invoice() float64 { return m.mock.seen().invoice - m.began.invoice }

func (m *team) awaitBill(want string, holds func(bill) bool) (b bill) {
	m.t.Helper()
	m.eventually(func() (bool, string) {
		b = m.billOf(m.name)
		return holds(b), fmt.Sprintf("want %s; the invoice is $%.6f, and the bill $%.6f: %s", want, m.invoice(), b.usd, b.lines)
	})
	return b
}

// paysTheInvoice checks the team's bill to the microdollar, and its dollar limit to the cent.
func (m *team) paysTheInvoice() {
	m.t.Helper()
	owed := m.invoice()
	m.awaitBill("the same amount, unmarked", func(b bill) bool { return owed > 0 && sameAmount(b.usd, owed) && b.estimated == 0 && b.unpriced == 0 })
	m.eventually(func() (bool, string) {
		used := m.used(0, m.name)["spend/month"]
		return used != "" && math.Abs(dollars(used)-owed) < 0.01, fmt.Sprintf("the limit has counted $%s of $%.6f", used, owed)
	})
	m.owed[m.name] = owed
}
