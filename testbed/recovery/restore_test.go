//go:build recovery

package recovery

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

const callerLimits = `
node: {key_wait: 1s}
budgets: [{name: origin, limit: 3000/s}]
limit_api: {listen: "$LISTENER"}
key_limits:
  - {name: login, limit: 2/hour, ban: 24h}
  - {name: bucket, limit: 10/30d, burst: 10}
`

// callers is a cluster whose keys are counted through the limit API. Each has its own gossip key.
type callers struct {
	*fleet.Fleet
	t     *testing.T
	nodes []*fleet.Node
	calls int
}

type callerDecision struct {
	Allowed bool
	Used    int
	Cause   string

	RetryAfterMs     int  `json:"retry_after_ms"`
	NodesUnreachable bool `json:"nodes_unreachable"`
}

func startCallers(t *testing.T, config string) *callers {
	c := &callers{Fleet: fleet.New(t, threeListed+config), t: t}
	c.nodes = c.Start(firstWithDisk(), "a", "b", "c")
	(&keyFleet{Fleet: c.Fleet, t: t}).awaitCounting(c.nodes...)
	return c
}

// post calls a route at the nodes in turn. more has further fields, each after a comma.
func (c *callers) post(route, name, key, more string) (d callerDecision) {
	c.t.Helper()
	c.calls++
	body := fmt.Sprintf(`{"name": %q, "key": %q%s}`, name, key, more)
	r, err := http.Post("http://"+c.nodes[c.calls%len(c.nodes)].Listener+"/v1/"+route, "application/json", strings.NewReader(body))
	if err != nil {
		c.t.Fatal(err)
	}
	defer r.Body.Close()
	if err := json.NewDecoder(r.Body).Decode(&d); err != nil || r.StatusCode != http.StatusOK {
		c.t.Fatalf("%s %s: status %d, %v", route, body, r.StatusCode, err)
	}
	return d
}

func (c *callers) used(name, key string) int { return c.post("limit", name, key, `, "cost": 0`).Used }

func (c *callers) save() (path string) {
	path = filepath.Join(c.t.TempDir(), "backup.snap")
	c.nodes[0].MustRun("snapshot", "save", path)
	return path
}

func (c *callers) killAll() {
	for _, n := range c.nodes {
		n.Kill()
	}
}

func TestBansHoldAfterARestoreUnderANewGossipKey(t *testing.T) {
	t.Parallel()
	const keys, stated = 20, `, "limit": "5/min"`
	lost := startCallers(t, callerLimits)
	for i := range keys {
		lost.post("limit", "login", fmt.Sprint("k", i), `, "cost": 2`)
		lost.post("limit", "login", fmt.Sprint("k", i), "")
		lost.post("block", "stated", fmt.Sprint("k", i), stated+`, "ttl": "720h"`)
	}
	lost.post("limit", "bucket", "k", `, "cost": 7`)
	path := lost.save()
	lost.killAll()

	c, held := startCallers(t, callerLimits), 0
	c.post("limit", "login", "first", "")
	c.nodes[1].MustRun("snapshot", "restore", path)
	for i := range keys {
		for _, d := range []callerDecision{c.post("limit", "login", fmt.Sprint("k", i), ""), c.post("limit", "stated", fmt.Sprint("k", i), stated)} {
			if d.Cause == "banned" {
				held++
			}
		}
	}
	if first, restored := c.used("login", "first"), c.used("bucket", "k"); held != 2*keys || first != 1 || restored != 7 {
		t.Errorf("%d of %d bans and blocks hold, and the counts are %d and %d, want 1 and 7", held, 2*keys, first, restored)
	}
	c.post("reset", "stated", "k0", stated)
	if !c.post("limit", "stated", "k0", stated).Allowed {
		t.Error("a reset does not end a restored block")
	}
}

func TestARestoreKeepsTheResetsAndRefundsOfTokenBuckets(t *testing.T) {
	t.Parallel()
	c := startCallers(t, callerLimits)
	for _, key := range []string{"kept", "reset", "refunded"} {
		c.post("limit", "bucket", key, `, "cost": 10`)
	}
	path := c.save()
	c.post("reset", "bucket", "reset", "")
	c.post("refund", "bucket", "refunded", `, "cost": 4`)
	c.nodes[1].MustRun("snapshot", "restore", path)
	if got := fmt.Sprint(c.used("bucket", "kept"), c.used("bucket", "reset"), c.used("bucket", "refunded")); got != "10 0 6" {
		t.Errorf("the keys have used %s, want 10 0 6", got)
	}
}

func TestARestoreNamesTheSettingsThatDiffer(t *testing.T) {
	t.Parallel()
	lost := startCallers(t, callerLimits)
	lost.post("limit", "bucket", "k", `, "cost": 7`)
	path := lost.save()
	lost.killAll()

	c := startCallers(t, strings.NewReplacer("name: login", "name: sign-in", "burst: 10", "strict: true").Replace(callerLimits)+"cluster: {first_day: 15}\n")
	out, code := c.nodes[0].Run("snapshot", "restore", path)
	for _, want := range []string{"first_day 1", "login exists", "a token bucket", "is not strict"} {
		if code != 1 || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Fatalf("exit code %d, want 1 and %q: %s", code, want, out)
		}
	}
	c.nodes[0].MustRun("apply", "--wait", "-f", c.File(threeListed+strings.Replace(callerLimits, "$LISTENER", c.nodes[0].Listener, 1)+"cluster: {name: fleet, first_day: 1}\n"))
	c.nodes[0].MustRun("snapshot", "restore", path)
	c.Await("the restored count applies", func() bool { return c.used("bucket", "k") == 7 })
}

func TestClustersThatMergeReportCountsThatLoseTheirLimit(t *testing.T) {
	t.Parallel()
	c := &callers{Fleet: fleet.New(t, ""), t: t}
	a, b := c.Node("a"), c.Node("b")
	for n, config := range map[*fleet.Node]string{a: callerLimits, b: strings.Replace(callerLimits, "burst: 10", "window: sliding", 1)} {
		c.Config, c.nodes = "nodes: auto"+config, []*fleet.Node{n}
		c.AwaitReady(n.Start(fleet.Options{Flags: asFounder(n.Name), Seeds: []*fleet.Node{n}}))
		c.post("limit", "bucket", "k", "")
	}
	c.Node("c").Start(fleet.Options{}) // its seeds are in both clusters
	c.Await("the merge is reported", func() bool { return lossWith(a, "key limit bucket has a") && lossWith(b, "key limit bucket has a") })
}
