package cli

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/sim/rig"
)

const countingNode = `cluster: {name: counting, state: new, data_dir: %[1]q}
gossip: {listen: "127.0.0.1:700%[2]d", seeds: ["127.0.0.1:7000", "127.0.0.1:7001"], keys: [%[3]q], profile: local, tick: 100ms, term: 3s}
node: {name: n%[2]d}
admin: {listen: "127.0.0.1:900%[2]d"}
nodes: [{name: n0}, {name: n1}]
limit_api: {listen: "127.0.0.1:600%[2]d"}
`

const countingLimits = `budgets: [{name: api, limit: 40/s}]
key_limits:
  - {name: per-key, match: {path: "/api/*"}, per: {header: X-Key}, limit: 5/hour}
  - {name: per-client, match: {path: "/api/*"}, per: {client: true}, limit: 50/hour}
  - {name: login, match: {path: /login}, per: {client: true}, limit: 5/hour}
`

const countingListener = `listeners:
  - name: web
    listen: "127.0.0.1:800%d"
    check: {enabled: true}
    trusted_peers: [127.0.0.0/8]
    default: {budget: api}
    rules:
      - {match: {path: /static/}, allow: true}
      - {match: {path: /staff, header: {X-Token: sk-secret}}, allow: true}
      - {match: {path: "/api/*"}, budget: api}
      - {match: {method: [DELETE]}, budget: api}
`

// countingCluster is two nodes behind a proxy that asks them in turn.
type countingCluster struct {
	t     *testing.T
	nodes []*virtualNode
	sent  int
}

// withCountingCluster appends more to each node's file, with the node's number in place of NODE.
func withCountingCluster(t *testing.T, more string, test func(*countingCluster)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // memberlist's last goroutines end only with their timeouts
		c, network, key := &countingCluster{t: t}, memnet.New(1), rig.NewKey()
		for i := range 2 {
			text := fmt.Sprintf(countingNode, t.TempDir(), i, key) + countingLimits + fmt.Sprintf(countingListener, i) + strings.ReplaceAll(more, "NODE", fmt.Sprint(i))
			c.nodes = append(c.nodes, startVirtualNode(t, network, time.Now().Add(-time.Hour), text))
		}
		for _, n := range c.nodes {
			n.await(func() string { return n.pipe("", "health") }, `^exit 0`)
		}
		time.Sleep(5 * time.Second)
		test(c)
	})
}

// send sends requests from one address, 20 a second, and returns how many pass. header has names and values.
func (c *countingCluster) send(requests int, method, target, client string, header ...string) (passed int) {
	for range requests {
		h := http.Header{"X-Forwarded-Method": {method}, "X-Forwarded-Uri": {target}, "X-Forwarded-For": {client}}
		for pair := range slices.Chunk(header, 2) {
			h.Set(pair[0], pair[1])
		}
		c.sent++
		n := c.nodes[c.sent%2]
		status, _ := n.get(n.cfg.Listeners[0].Listen.String(), "/v1/check", h)
		passed += boolToInt(status/100 == 2)
		time.Sleep(50 * time.Millisecond)
	}
	return passed
}

func (c *countingCluster) post(url, body string) {
	n := c.nodes[0]
	client := &http.Client{Transport: &http.Transport{DialContext: n.network.Dial, DisableKeepAlives: true}}
	response, err := client.Post(url, "application/json", strings.NewReader(body))
	n.must(err)
	response.Body.Close()
}

// expect runs a command once the nodes' caches have expired. A pattern that begins with ! must not match.
func (c *countingCluster) expect(command string, patterns ...string) {
	c.t.Helper()
	time.Sleep(2 * time.Second)
	out := c.nodes[0].pipe("", strings.Fields(command)...)
	for _, pattern := range patterns {
		pattern, absent := strings.CutPrefix(pattern, "!")
		if regexp.MustCompile(pattern).MatchString(out) == absent {
			c.t.Errorf("subak %s: %q is present: %v, in\n%s", command, pattern, absent, out)
		}
	}
}

func (c *countingCluster) apply(limits string) {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "limits.yaml")
	c.nodes[0].must(os.WriteFile(file, []byte(limits), 0o600))
	c.expect("apply --wait -f "+file, "^exit 0")
}

func TestStatusShowsWhatEachLimitAndRuleHasMatched(t *testing.T) {
	withCountingCluster(t, "", func(c *countingCluster) {
		c.send(12, "GET", "/api/items", "192.0.2.1", "X-Key", "k") // per-key refuses 7, which per-client has matched too
		c.send(3, "GET", "/static/a.css", "192.0.2.1")
		c.send(2, "POST", "/x", "192.0.2.1", "X-HTTP-Method-Override", "DELETE")
		rules := []string{` 0  listener web rules\[0\] +path /static/\n`, ` 12  listener web rules\[2\]`, ` 2  listener web rules\[3\]`, ` 5  listener web default`, "!sk-secret"}
		c.expect("status", append(rules, "at the 2 nodes together:", ` 12  key limit per-key`, ` 12  key limit per-client`, ` 0  key limit login`, "!WARNING")...)
		c.expect("status --json", `"name": "per-key",\s+"label": "key limit per-key",\s+"match": "path /api/\*",\s+"requests": 12`)

		c.apply(strings.NewReplacer("5/hour", "6/hour", `per-client, match: {path: "/api/*"}`, "per-client, match: {path: /api/}").Replace(countingLimits))
		c.expect("status", append(rules, ` 12  key limit per-key`, ` 0  key limit per-client`)...)
	})
}

func TestCallsOfTheLimitAPICountOnceEvenIfTheyWait(t *testing.T) {
	withCountingCluster(t, "", func(c *countingCluster) {
		c.apply(countingLimits + "  - {name: jobs, limit: 1/s}\n")
		for _, wait := range []string{"", `, "wait": "0s"`, `, "wait": "3s"`, `, "wait": "3s"`} {
			c.post("http://127.0.0.1:6001/v1/limit", `{"name": "jobs", "key": "k"`+wait+`}`)
		}
		c.expect("status", ` 4  key limit jobs`, `jobs: \d of its requests had to wait`)
	})
}

func TestTheRulesOfAListenerWithQuotasAreMarked(t *testing.T) {
	const listener = `  - {name: nginx, listen: "127.0.0.1:500NODE", check: {enabled: true}, quota: {enabled: true}, default: {budget: api}}`
	withCountingCluster(t, listener, func(c *countingCluster) {
		c.expect("status", ` 0\+  listener nginx`, ` 0  listener web default`, "requests of listener nginx without asking")
	})
}

func TestManyRulesComeInPages(t *testing.T) {
	var rules strings.Builder
	for i := range 100 {
		fmt.Fprintf(&rules, "      - {match: {path: /p%d}, budget: api}\n", i)
	}
	withCountingCluster(t, rules.String(), func(c *countingCluster) {
		c.send(12, "GET", "/p99", "192.0.2.1")
		c.expect("status", "and 58 more: subak status --page 2", "!/p99")
		c.expect("status --page 3", "^exit 0", ` 12  listener web rules\[103\] +path /p99`, "!more:", "!Page 3")
		c.expect("status --page 4", "there is no page 4", "the last is --page 3")
	})
}

func TestEachFixOfTheEmptyKeyEndsItsWarning(t *testing.T) {
	for _, c := range []struct{ name, method, advice, before, after string }{
		{"preflights", "OPTIONS", `match: \{except: \{method: \[OPTIONS\]\}\}`, `"/api/*"}`, `"/api/*", except: {method: [OPTIONS]}}`},
		{"only requests with the key", "GET", "!preflight", `"/api/*"}`, `"/api/*", header: {X-Key: "*"}}`},
		{"an amount of its own", "GET", "give it an amount of its own", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			withCountingCluster(t, "", func(cluster *countingCluster) {
				cluster.send(12, c.method, "/api/items", "192.0.2.1")
				warning := "WARNING +The empty key of key limit per-key is being refused: .* header X-Key .* 7 of them"
				cluster.expect("top", warning, c.advice)
				time.Sleep(20 * time.Second)
				cluster.expect("status", "^exit 0", warning, c.advice, "!ALARM")
				if c.before != "" {
					cluster.apply(strings.Replace(countingLimits, c.before, c.after, 1))
				} else {
					set := cluster.nodes[0].await(func() string { return cluster.nodes[0].pipe("", "status") }, `subak (key set [^\n]*)`)
					cluster.expect(strings.Replace(set[1], "NEW_AMOUNT", "5/hour", 1), "^exit 0")
				}
				cluster.send(12, c.method, "/api/items", "192.0.2.1")
				cluster.expect("status", "!WARNING")
			})
		})
	}
}

func TestOnlyAnAddressThatForwardsIsSuspected(t *testing.T) {
	withCountingCluster(t, "", func(c *countingCluster) {
		c.send(12, "POST", "/login", "192.0.2.1")
		c.expect("status", "Is this address your own load balancer", "!WARNING", "!ALARM")
		for i := range 200 {
			c.send(1, "POST", "/login", "192.0.2.1", "CF-Connecting-IP", fmt.Sprint("198.51.100.", i))
		}
		advice := "If it is your own load balancer or CDN, make sure"
		c.expect("status", "^exit 0", "WARNING +At n0, n1: at listener web, 192.0.2.1 may be a proxy", advice, "!ALARM", "!client_header")
		c.expect("top login", advice, "!does not affect other keys")
	})
}

func TestOnlyAChangeThatCanRefuseMoreIsBlamed(t *testing.T) {
	withCountingCluster(t, "", func(c *countingCluster) {
		for _, step := range []struct{ limit, want string }{
			{"40/s, burst: 3s", "!CHANGED"},
			{"40/s, burst: 2s", "CHANGED .*burst 3s -> 2s"},
			{"45/s, burst: 2500ms", "!CHANGED"},
		} {
			c.apply(strings.Replace(countingLimits, "40/s", step.limit, 1))
			var flood sync.WaitGroup
			for _, n := range c.nodes {
				for range 200 { // at once, because calls that follow each other would wait for their tokens
					flood.Go(func() { n.call("") })
				}
			}
			flood.Wait()
			c.expect("status", "refused .*of budget api", step.want)
		}
	})
}

func TestRulesThatDifferOnlyInAHiddenValueShowTheirClasses(t *testing.T) {
	const rules = "      - {match: {header: {X-Class: sk-1}}, budget: api, class: gold}\n      - {match: {header: {X-Class: sk-2}}, budget: api, class: iron}\n"
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * time.Minute) })
		file := fmt.Sprintf(countingNode, t.TempDir(), 0, rig.NewKey()) + "budgets: [{name: api, limit: 40/s, classes: [{name: gold, reserve: 50%}, {name: iron, reserve: 50%}]}]\n" +
			`listeners:
  - name: web
    listen: "127.0.0.1:8000"
    check: {enabled: true}
    trusted_peers: [127.0.0.0/8]
    default: {budget: api, class: iron}
    rules:
` + rules
		c := &countingCluster{t: t, nodes: []*virtualNode{startVirtualNode(t, memnet.New(1), time.Now().Add(-time.Hour), file)}}
		time.Sleep(5 * time.Second)
		c.expect("status", `rules\[0\] +class gold: header X-Class`, `rules\[1\] +class iron: header X-Class`, `default +class iron: `, "!sk-")
	})
}
