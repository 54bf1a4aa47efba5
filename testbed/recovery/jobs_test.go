//go:build recovery

package recovery

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const singleNode = "nodes: [{name: a}]\ncluster: {single: true}"

// jobGateway is a cluster in front of a provider of background responses, each of which uses as many
// output tokens as the test chooses. A token costs $0.001.
type jobGateway struct {
	*fleet.Fleet
	t      *testing.T
	polled chan func() // each poll that is held sends the function that releases it
	holds  atomic.Bool // the provider holds polls
}

func newJobGateway(t *testing.T, roster, limit string, tokens int) *jobGateway {
	g := &jobGateway{t: t, polled: make(chan func())}
	var started atomic.Int64
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		id, isPoll := strings.CutPrefix(r.URL.Path, "/v1/responses/")
		if !isPoll {
			fmt.Fprintf(w, `{"id":"resp_%d","object":"response","status":"queued"}`, started.Add(1))
			return
		}
		if g.holds.Load() {
			released := make(chan struct{})
			g.polled <- func() { close(released) }
			<-released
		}
		fmt.Fprintf(w, `{"id":%q,"object":"response","model":"m","status":"completed","usage":{"input_tokens":0,"output_tokens":%d}}`, id, tokens)
	}))
	t.Cleanup(provider.Close)
	g.Fleet = fleet.New(t, roster+fmt.Sprintf(`
gossip: {tick: 100ms, term: 1s}
budgets: [{name: origin, limit: 3000/s}, {name: tokens, limit: 100M tokens/s}]
prices: {models: {m: {input: 0, output: 1000}}}
key_limits: [{name: spend, per: {tenant: true}, limit: %s}]
listeners: [{name: g, listen: "$LISTENER", trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}, backends: [{url: %q}], budget: origin, charges: [{budget: tokens, measure: llm-tokens}]}]
`, limit, provider.URL))
	return g
}

// sendJSON decodes the response into result, and reports whether its status was 200.
func sendJSON(n *fleet.Node, route, tenant, body string, result any) bool {
	method, path, _ := strings.Cut(route, " ")
	r, _ := http.NewRequest(method, "http://"+n.Listener+path, strings.NewReader(body))
	r.Header, r.Close = http.Header{"X-Tenant": {tenant}, "Content-Type": {"application/json"}}, true
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return false
	}
	defer res.Body.Close()
	return res.StatusCode == http.StatusOK && json.NewDecoder(res.Body).Decode(result) == nil
}

// start starts a job with an estimate of $2.
func (g *jobGateway) start(n *fleet.Node, team string) (id string) {
	var job struct{ ID string }
	g.Await(n.Name+" starts a job", func() bool {
		return sendJSON(n, "POST /v1/responses", team, `{"model":"m","background":true,"max_output_tokens":2000}`, &job)
	})
	return job.ID
}

func (g *jobGateway) poll(n *fleet.Node, team, id string) bool {
	return sendJSON(n, "GET /v1/responses/"+id, team, "", new(struct{}))
}

// expectUsage fails unless the export becomes exact, with this sum for the keys.
func expectUsage(t *testing.T, n *fleet.Node, limit string, want int64, keys ...string) {
	t.Helper()
	var got api.KeyUsage
	var sum int64
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); _ = rig.Sleep(t.Context(), 200*time.Millisecond) {
		got, _ = n.Admin.KeyUsage(t.Context(), api.KeyUsageRequest{Name: limit, Keys: keys}, func(int, int) {})
		sum = 0
		for _, k := range got.Keys {
			sum += k.AtLeast
		}
		if sum == want && got.Incomplete() == 0 {
			return
		}
	}
	t.Errorf("%s exports %d for %s, want %d; gaps: %q", n.Name, sum, limit, want, got.Gaps)
}

func TestJobsAreBilledOnceIfANodePausesWhileItForwardsPolls(t *testing.T) {
	t.Parallel()
	const jobs = 30
	g := newJobGateway(t, "nodes: [{name: a}, {name: b}, {name: c}]", "$100/month", 1000)
	nodes := g.Start(firstWithDisk(), "a", "b", "c")
	g.AwaitShared(nodes...)
	var ids, teams []string
	for i := range jobs { // with many teams, the paused node owns the counts of some
		teams = append(teams, fmt.Sprint("team", i%10))
		ids = append(ids, g.start(nodes[i%3], teams[i]))
	}

	g.holds.Store(true)
	var first sync.WaitGroup
	var releases []func()
	for i, id := range ids {
		first.Go(func() { g.poll(nodes[0], teams[i], id) })
		releases = append(releases, <-g.polled)
	}
	g.holds.Store(false)
	if err := nodes[0].Process().Pause(); err != nil {
		t.Fatal(err)
	}
	for _, release := range releases {
		release()
	}
	for i, id := range ids {
		g.Await("a retried poll succeeds", func() bool { return g.poll(nodes[1+i%2], teams[i], id) })
	}
	_ = rig.Sleep(t.Context(), 3*time.Second)
	if err := nodes[0].Process().Resume(); err != nil {
		t.Fatal(err)
	}
	first.Wait()

	for _, n := range nodes {
		var bill api.Usage
		g.Await("the bill is complete", func() bool { bill, _ = n.Admin.Usage(t.Context(), ""); return bill.Complete })
		if bill.USD != "30.00" {
			t.Errorf("%s bills $%s, want $30.00", n.Name, bill.USD)
		}
	}
	expectUsage(t, nodes[1], "spend", jobs*1e6, teams[:10]...)
}

func TestAJobThatCostsMoreThanTheLimitIsExportedWhole(t *testing.T) {
	t.Parallel()
	g := newJobGateway(t, singleNode, "$10/month", 30_000)
	a := g.Start(firstWithDisk(), "a")[0]
	g.AwaitReady(a)
	id := g.start(a, "search")
	g.Await("the poll succeeds", func() bool { return g.poll(a, "search", id) })
	expectUsage(t, a, "spend", 30e6, "search")
}

func TestABillStatesTheTimeThatACrashMayHaveLost(t *testing.T) {
	t.Parallel()
	g := newJobGateway(t, singleNode, "$10/month", 1000)
	began := time.Now().Truncate(time.Second)
	a := g.Start(firstWithDisk(), "a")[0]
	g.AwaitReady(a)
	g.start(a, "search")
	g.Await("the bill is saved", func() bool {
		bill, _ := a.Admin.Usage(t.Context(), "")
		return bill.USD == "2.00" && savedBills(a) > 0
	})
	crashed := time.Now()
	a.Kill()
	g.AwaitReady(a.Start(fleet.Options{Disk: true}))
	bill, err := a.Admin.Usage(t.Context(), "")
	if m := bill.Missing; err != nil || bill.Complete || len(m) != 1 || m[0].From.Before(began) || m[0].From.After(crashed) || m[0].To.Before(crashed) {
		t.Errorf("after a crash at %v, complete is %t, and missing %v (%v)", crashed, bill.Complete, m, err)
	}
	if out := a.MustRun("usage"); bill.USD != "0.00" || !strings.Contains(out, "may lack usage from") {
		t.Errorf("the lower bound is $%s, and subak usage prints:\n%s", bill.USD, out)
	}
}

func savedBills(n *fleet.Node) int {
	files, _ := filepath.Glob(filepath.Join(n.DataDir, "bills", "*", "*.part"))
	return len(files)
}

func TestEstimatesCanBeSettledAfterEachNodeHasRestarted(t *testing.T) {
	t.Parallel()
	for roster, names := range map[string][]string{singleNode: {"a"}, "nodes: [{name: a}, {name: b}, {name: c}]": {"a", "b", "c"}} {
		t.Run(strings.Join(names, ""), func(t *testing.T) {
			t.Parallel()
			f := fleet.New(t, roster+`
gossip: {tick: 100ms, term: 1s}
limit_api: {listen: "$LISTENER"}
key_limits:
  - {name: plain, per: {header: X-Key}, limit: [100000/min, 100000/month], concurrent: 100}
  - {name: strict, per: {header: X-Key}, limit: 100000/month, strict: true}
`)
			nodes, keys := f.Start(firstWithDisk(), names...), []string{"k0", "k1", "k2", "k3", "k4"}
			f.AwaitReady(nodes...)
			var holds []string
			for i := range 40 {
				var result struct{ Hold string }
				call := fmt.Sprintf(`{"name":%q,"key":%q,"cost":1000,"estimate":true,"ttl":"30m"}`, []string{"plain", "strict"}[i/20], keys[i%5])
				f.Await("an estimate is admitted", func() bool {
					return sendJSON(nodes[i%len(nodes)], "POST /v1/limit", "", call, &result) && result.Hold != ""
				})
				holds = append(holds, result.Hold)
			}
			for _, n := range nodes {
				if code := n.Stop(time.Minute); code != 0 {
					t.Fatalf("%s exits with %d", n.Name, code)
				}
				f.AwaitReady(n.Start(fleet.Options{Disk: true}))
			}
			for round, want := range []int{len(holds), 0} {
				open := 0
				for i, hold := range holds {
					var result struct{ Open bool }
					if sendJSON(nodes[(i+round)%len(nodes)], "POST /v1/settle", "", fmt.Sprintf(`{"hold":%q,"cost":10}`, hold), &result) && result.Open {
						open++
					}
				}
				if open != want {
					t.Errorf("round %d: %d holds were open, want %d", round, open, want)
				}
			}
			expectUsage(t, nodes[0], "plain", 200, keys...)
			expectUsage(t, nodes[0], "strict", 200, keys...)
		})
	}
}
