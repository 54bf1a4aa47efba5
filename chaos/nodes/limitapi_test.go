package nodes

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// apiCluster is three whole nodes in virtual time, where no stall of the machine can make a count
// inexact.
type apiCluster struct {
	*virtual
	roster string
}

const listedRoster = "nodes: [{name: NAME0}, {name: NAME1}, {name: NAME2}]\n"

func withAPICluster(t *testing.T, roster string, test func(apiCluster)) {
	root := t.TempDir()
	for machine := range 3 {
		roster = strings.ReplaceAll(roster, fmt.Sprint("NAME", machine), history.Name(machine))
	}
	synctest.Test(t, func(t *testing.T) {
		var p Plan
		p.Nodes, p.Disks = 3, true
		v := newVirtual(t, &p, root, slog.DiscardHandler)
		defer v.close()
		test(apiCluster{v, roster})
	})
}

func apiAddress(machine int) string { return fmt.Sprintf("127.0.0.%d:82", 1+machine) }

func apiSection(machine int) string {
	return fmt.Sprintf("limit_api: {listen: %q}\n", apiAddress(machine))
}

func (c apiCluster) file(sections string) string {
	return "cluster: {name: test, state: new}\ngossip: {profile: lan}\n" + c.roster + sections
}

type apiReply struct {
	status        int
	Allowed, Open bool
	Used          int
	Cause, Hold   string
	Unreachable   bool `json:"nodes_unreachable"`
}

func (c apiCluster) post(url, body string) (reply apiReply) {
	r, _ := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	r.Header = http.Header{"Content-Type": {"application/json"}, "User": {"alice"}}
	res, err := c.transport.RoundTrip(r)
	if err != nil {
		c.t.Error(err)
		return reply
	}
	defer res.Body.Close()
	json.NewDecoder(res.Body).Decode(&reply)
	reply.status = res.StatusCode
	return reply
}

func (c apiCluster) call(machine int, route, body string) apiReply {
	return c.post("http://"+apiAddress(machine)+"/v1/"+route, body)
}

// allowed spreads parallel calls over the first machines, and returns the replies that allow them.
func (c apiCluster) allowed(calls, machines int, body string) []apiReply {
	var callers sync.WaitGroup
	replies := make([]apiReply, calls)
	for i := range replies {
		callers.Go(func() { replies[i] = c.call(i%machines, "limit", body) })
	}
	callers.Wait()
	return slices.DeleteFunc(replies, func(r apiReply) bool { return !r.Allowed })
}

func (c apiCluster) expect(what string, got, want any) {
	c.t.Helper()
	if got != want {
		c.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func statedCall(key any) string {
	return fmt.Sprintf(`{"name":"own","key":"%v","limit":"100/hour"}`, key)
}

func TestTheLimitAPIAndTheProxyShareCountsAndHolds(t *testing.T) {
	withAPICluster(t, listedRoster, func(c apiCluster) {
		backend := c.ServeBackend(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		for machine := range 3 {
			c.Start(machine, c.file(apiSection(machine)+`budgets: [{name: origin, limit: 30/s}]
listeners: [{name: web, listen: "$LISTENER", budget: origin, backends: [{url: "`+backend+`"}]}]
key_limits:
  - {name: edge, per: {header: User}, limit: 2/hour}
  - {name: export, concurrent: 4}
  - {name: login, limit: 2/15min, count_status: [401], ban: 1h}
`))
		}
		time.Sleep(15 * time.Second)
		c.expect("the proxy", c.post("http://"+c.Listener(0), "").status, http.StatusOK)
		c.expect("the API after the proxy", c.call(1, "limit", `{"name":"edge","key":"alice"}`).Used, 2)
		c.expect("the proxy after the API", c.post("http://"+c.Listener(2), "").status, http.StatusTooManyRequests)

		const export = `{"name":"export","key":"k","ttl":"2s"}`
		holders := c.allowed(30, 3, export)
		c.expect("slots", len(holders), 4)
		for machine := range 3 {
			c.expect("settling", c.call(machine, "settle", `{"hold":"`+holders[0].Hold+`"}`).Open, machine == 0)
		}
		c.expect("freed slots", len(c.allowed(30, 3, export)), 1)
		time.Sleep(2100 * time.Millisecond)
		c.expect("expired slots", len(c.allowed(30, 3, export)), 4)

		const login = `{"name":"login","key":"k"}`
		for i, status := range []int{200, 200, 200, 401, 401} {
			c.expect("a login", c.call(0, "settle", fmt.Sprintf(`{"hold":%q,"status":%d}`, c.call(i%3, "limit", login).Hold, status)).Open, true)
		}
		c.expect("after two failed logins", c.call(1, "limit", login).Cause, "banned")

		// One node's own part of the budget would need 14 s, so the waiting calls must count as demand.
		began := time.Now()
		c.expect("calls that wait for a budget", len(c.allowed(75, 1, `{"budget":"origin","cost":2,"wait":"10s"}`)), 75)
		c.expect("the budget held them back", time.Since(began) >= 4*time.Second, true)
	})
}

func TestAnAutomaticClusterNeedsOnlyTheLimitAPI(t *testing.T) {
	withAPICluster(t, "nodes: auto\nmembership: {founder: NAME0}\n", func(c apiCluster) {
		for machine := range 3 {
			c.Start(machine, c.file(apiSection(machine)))
		}
		c.expect("before the cluster has formed", c.call(1, "limit", statedCall("k")).status, http.StatusServiceUnavailable)
		time.Sleep(30 * time.Second)
		c.expect("150 calls", len(c.allowed(150, 3, statedCall("k"))), 100)
		c.Stop(1 << 2)
		c.expect("after a node has left", c.call(0, "limit", statedCall("k")).Used, 100)
	})
}

func TestARefusalSaysWhetherADeadNodeIsItsCause(t *testing.T) {
	withAPICluster(t, listedRoster, func(c apiCluster) {
		for machine := range 3 {
			c.Start(machine, c.file(apiSection(machine)))
		}
		time.Sleep(10 * time.Second)
		c.expect("with all nodes", len(c.allowed(150, 3, statedCall("spent"))), 100)
		c.Kill(1 << 2)
		time.Sleep(10 * time.Second)
		c.expect("with two of three", len(c.allowed(150, 2, statedCall("new"))), 67)
		for machine := range 2 {
			c.expect("a key that has used their part", c.call(machine, "limit", statedCall("new")).Unreachable, true)
			c.expect("a key that has used its amount", c.call(machine, "limit", statedCall("spent")).Unreachable, false)
		}
	})
}
