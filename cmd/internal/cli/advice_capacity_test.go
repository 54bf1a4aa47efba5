//go:build slow

package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/sim/rig"
)

// probedOrigin returns the URL of a real server, because a virtual node's probes use the system's network.
func probedOrigin(t *testing.T, status int) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close") // an idle connection would stop virtual time
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestAListenerWithBackendsLetsABudgetFollowItsOrigin(t *testing.T) {
	const file = "budgets: [{name: api, limit: 10/s, adapt: true}]" + bareListener + "budget: api\n    check: {enabled: true}\n    trusted_hops: 0\n    "
	backends := "backends: [{url: " + probedOrigin(t, http.StatusTooManyRequests) + "}]"
	for name, c := range map[string]struct{ fix, overload string }{
		"requests": {backends, "GET /?status=429"},
		"a probe":  {backends + "\n    probe: {path: /}", "GET /v1/check"},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, followExposed(t, file+"<<|"+c.fix+">>", "give a listener of this budget backends, and a probe.path if no requests pass through it"), func(s site) {
				s.send(visit{send: 600, request: c.overload, from: crowd, every: 10 * soon})
				s.judge(visit{send: 100, request: "GET /v1/check", every: 4 * soon, passes: 1, atMost: 20})
			})
		})
	}
}

func TestTheFixesForABackendsCapacityServeTheLimitAndNoMore(t *testing.T) {
	const advice = `can take (\S+/s).*add capacity or lower the limit`
	origin := probedOrigin(t, http.StatusOK)
	steered := func(capacity string) string {
		return fmt.Sprintf("steering: price\n    backends: [{url: %q, capacity: %s}]\n    ", origin, capacity)
	}
	file := func(limit, capacity string) string {
		return "budgets: [{name: api, limit: " + limit + "}]" + bareListener + steered(capacity) + "budget: api"
	}
	twoListeners := "budgets: [{name: api, limit: 15/s}, {name: batch, limit: 15/s}]" + bareListener + steered("40/s") + "budget: api\n" +
		"<<  - name: batch\n    listen: 127.0.0.1:8081\n    " + steered("40/s") + "budget: batch|    rules: [{match: {path: /batch}, budget: batch}]>>"
	follow(t, []followed{
		{"more capacity", file("40/s", "<<20/s|50/s>>"), advice, []visit{flood("GET /", 390, 441)}},
		{"a lower limit", file("<<40/s|${1}>>", "20/s"), advice, []visit{flood("GET /", 175, 200)}},
		{"a rounded limit", file("<<40/s|${1}>>", "1000/min"), advice, []visit{flood("GET /", 145, 167)}},
		{"two listeners", twoListeners, "through one listener, and let its rules choose their budgets", []visit{flood("GET /", 145, 166), flood("GET /batch", 145, 166)}},
	})
}

const trioHead = `cluster: {name: trio, state: new, data_dir: %[1]q}
gossip: {listen: "127.0.0.1:700%[2]d", seeds: ["127.0.0.1:7000", "127.0.0.1:7001", "127.0.0.1:7002"], keys: [%[3]q]}
node: {name: n%[2]d}
admin: {listen: "127.0.0.1:900%[2]d"}
nodes: [{name: n0}, {name: n1}, {name: n2}]
`

// followAtThreeNodes follows the advice, and starts three nodes with the result.
func followAtThreeNodes(t *testing.T, file, advice string, test func([]site)) {
	head := fmt.Sprintf(trioHead, t.TempDir(), 0, rig.NewKey())
	file = edited(t, file, advice, checked(t, head+unedited(file)))
	if said := checked(t, head+file); regexp.MustCompile(advice).MatchString(said) {
		t.Fatalf("after the fix: %s", said)
	}
	withThreeNodes(t, file, test)
}

func withThreeNodes(t *testing.T, file string, test func([]site)) {
	key := rig.NewKey()
	head := func(i int) string { return fmt.Sprintf(trioHead, t.TempDir(), i, key) }
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // memberlist's last goroutines end only with their timeouts
		network, booted, nodes := memnet.New(1), time.Now().Add(-time.Hour), make([]site, 3)
		for i := range nodes {
			nodes[i].virtualNode = startVirtualNode(t, network, booted, head(i)+strings.Replace(file, ":8080", fmt.Sprint(":808", i), 1))
		}
		for _, n := range nodes {
			n.await(func() string { return n.pipe("", "health") }, `^exit 0`)
		}
		time.Sleep(2 * time.Second) // the buckets fill
		test(nodes)
	})
}

// sendToAll returns how many requests pass if each node gets the visit at the same time.
func sendToAll(nodes []site, v visit) (passed int) {
	counts := make(chan int)
	for _, n := range nodes {
		go func() {
			count, _ := n.send(v)
			counts <- count
		}()
	}
	for range nodes {
		passed += <-counts
	}
	return passed
}

func TestALowerClassKeepsItsReserveWithoutPoolFirst(t *testing.T) {
	const file = "budgets: [{name: api, limit: 30/s, <<mode: pool-first, |>>classes: [{name: high, reserve: 50%}, {name: low, reserve: 50%}]}]" + siteListener +
		"budget: api\n    default: {class: high}\n    rules: [{match: {path: /low}, class: low}]"
	followAtThreeNodes(t, file, "remove the mode", func(nodes []site) {
		var high sync.WaitGroup
		defer high.Wait()
		high.Go(func() { sendToAll(nodes, visit{send: 300, request: "GET /?page=#", from: crowd, every: 5 * soon}) })
		nodes[0].send(visit{send: 100, request: "GET /low?page=#", from: crowd, every: 5 * soon})
		nodes[0].judge(visit{send: 200, request: "GET /low?page=#", from: crowd, every: 5 * soon, passes: 140, atMost: 165})
	})
}

// wantSavedUp checks how many calls pass at once after the buckets have had a reason to grow. atMost is the burst,
// and one request at each node that is idle.
func wantSavedUp(t *testing.T, atMost int) func([]site) {
	return func(nodes []site) {
		calls := visit{send: 12, request: "POST /v1/chat/completions?tokens=1000&ms=1000", from: crowd, every: time.Millisecond}
		// A bucket grows only after a refusal, and while another node still refuses.
		sendToAll(nodes, calls)
		nodes[0].send(visit{send: 75, request: calls.request, from: crowd, every: 20 * soon})
		if got := sendToAll(nodes, calls); got == 0 || got > atMost {
			t.Errorf("%d passed at once, want 1 to %d", got, atMost)
		}
	}
}

func TestAWrittenBurstBoundsWhatNodesSaveUp(t *testing.T) {
	followAtThreeNodes(t, "budgets: [{name: api, limit: 180/min<<|, burst: 1s>>}]"+siteListener+"budget: api", "write a burst to rule that out", wantSavedUp(t, 5))
}

func TestNodesDoNotSaveUpMoreTokensThanAPeriodHas(t *testing.T) {
	withThreeNodes(t, "budgets: [{name: api, limit: 1000/s}, {name: tokens, limit: 20k tokens/min}]"+siteListener+
		"budget: api\n    charges: [{budget: tokens, measure: llm-tokens, cost: 1000}]", wantSavedUp(t, 3))
}

func TestEachFixForAPlainRateOfTenantsGivesWhatItSays(t *testing.T) {
	const (
		budget   = "budgets: [{name: api, limit: 1000/s"
		listener = bareListener + toOrigin + "budget: api\n    tenant: {client: true}"
	)
	for name, c := range map[string]struct {
		file, advice string
		want         int
	}{
		"per node":    {budget + ", tenants: {each: <<3/hour|${1}>>}}]" + listener, `fix: write (.* per node) to keep`, 9},
		"a key limit": {budget + "<<, tenants: {each: 3/hour}|>>}]\n<<|key_limits: [${1}]>>" + listener, `add (\{.*\}) to key_limits`, 3},
	} {
		t.Run(name, func(t *testing.T) {
			followAtThreeNodes(t, c.file, c.advice, func(nodes []site) {
				if got := sendToAll(nodes, visit{send: 10, request: "GET /", every: soon}); got != c.want {
					t.Errorf("a tenant got %d, want %d", got, c.want)
				}
			})
		})
	}
}
