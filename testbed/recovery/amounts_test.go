//go:build recovery

package recovery

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// admitted makes n calls, and returns how many were allowed.
func (c *callers) admitted(name, key string, n int) (allowed int) {
	for range n {
		if c.post("limit", name, key, "").Allowed {
			allowed++
		}
	}
	return allowed
}

// invent calls all nodes with new keys, each once, and returns how many were not served.
func (c *callers) invent(name string, keys int) (failed int64) {
	const connections = 24
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: connections}}
	defer client.CloseIdleConnections()
	var failures atomic.Int64
	var flood sync.WaitGroup
	for worker := range connections {
		flood.Go(func() {
			url := "http://" + c.nodes[worker%len(c.nodes)].Listener + "/v1/limit"
			for key := worker; key < keys; key += connections {
				r, err := client.Post(url, "application/json", strings.NewReader(fmt.Sprintf(`{"name": %q, "key": "invented-%d"}`, name, key)))
				if err != nil {
					failures.Add(1)
					continue
				}
				if body, _ := io.ReadAll(r.Body); !strings.Contains(string(body), `"allowed":true`) {
					failures.Add(1)
				}
				r.Body.Close()
			}
		})
	}
	flood.Wait()
	return failures.Load()
}

func TestAFloodOfTenTablesOfKeysLocksNobodyOutAndFreesNoSpentKey(t *testing.T) {
	const table, amount, keys = 10_000, 20, 30
	c := startCallers(t, fmt.Sprintf("\nnode: {key_table: %d}\nlimit_api: {listen: \"$LISTENER\"}\nkey_limits: [{name: api, limit: %d/hour}]\n", table, amount))
	for k := range keys {
		c.admitted("api", fmt.Sprint("spent-", k), amount)
		c.admitted("api", fmt.Sprint("known-", k), 3)
	}
	if failed := c.invent("api", 10*table); failed > 0 {
		t.Errorf("%d first calls of new keys were not served", failed)
	}
	for k := range keys {
		spent, known, fresh := c.admitted("api", fmt.Sprint("spent-", k), 3), c.admitted("api", fmt.Sprint("known-", k), amount), c.admitted("api", fmt.Sprint("new-", k), amount+3)
		if spent > 0 || known > amount-3 || fresh > amount || min(known, fresh) < amount/2 {
			t.Errorf("of %d, a spent key got %d more, one that had used 3 got %d more, and a new one got %d", amount, spent, known, fresh)
		}
	}
}

func TestWhileANodeIsDeadAKeyIsBannedOnlyBeyondItsAmount(t *testing.T) {
	t.Parallel()
	c := startCallers(t, "\nlimit_api: {listen: \"$LISTENER\"}\nkey_limits: [{name: login, limit: 9/hour, ban: 24h}]\n")
	c.nodes[2].Kill()
	c.nodes = c.nodes[:2]
	for _, n := range c.nodes {
		c.Await(n.Name+" has lost the third node", func() bool { return n.Status().Keys.Live == 2 })
	}
	for k := range 20 {
		var causes []string
		for range 10 {
			d := c.post("limit", "login", fmt.Sprint("k", k), "")
			causes = append(causes, d.Cause)
			if d.Cause == "key-limit" && (!d.NodesUnreachable || d.RetryAfterMs < 3500_000) {
				t.Errorf("got %+v, want a refusal that names the nodes, and asks for no retry that could lead to a ban", d)
			}
		}
		if got, want := strings.Join(causes, ","), ",,,,,,key-limit,key-limit,key-limit,banned"; got != want {
			t.Errorf("the causes are %q, want %q", got, want)
		}
	}
}
