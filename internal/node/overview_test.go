package node

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak/enforce/envoy/quota"
	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/model/api"
)

// twoNodes starts the nodes a and b with the given limits and frontends.
func twoNodes(t *testing.T, sections string) (a, b *testNode) {
	file := func(name, seed string) string {
		return fmt.Sprintf(`cluster: {name: test, state: new, data_dir: %q}
node: {name: %s}
nodes: [{name: a}, {name: b}]
gossip: {listen: "127.0.0.1:0", seeds: [%q], keys: [%q], profile: local, tick: 200ms, term: 3s}
admin: {listen: "127.0.0.1:0"}
%s`, t.TempDir(), name, seed, testKey, sections)
	}
	a = beginText(t, setup{name: "a"}, file("a", "127.0.0.1:1"))
	b = beginText(t, setup{name: "b"}, file("b", a.node.gossip.Addr()))
	eventually(t, "both are ready", func() bool { return a.status().Ready && b.status().Ready && a.liveMembers() == 2 })
	return a, b
}

func (l *testNode) overview() api.Overview {
	l.t.Helper()
	o, err := l.client().Overview(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	return o
}

// requester makes request number i, and reports whether it was admitted.
type requester func(i int) bool

const secretOfClients = "sk-secret"

func overHTTP(b *testNode) requester {
	client, url := httpClient(b.t), b.url("")
	return func(i int) bool {
		r, _ := http.NewRequest(http.MethodGet, fmt.Sprint(url, "/", i%2, "/", i), nil)
		r.Header = http.Header{"X-One": {secretOfClients}, "X-Many": {fmt.Sprint(secretOfClients, i)}}
		response, err := client.Do(r)
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	}
}

func overEnvoy(b *testNode) requester {
	conn := b.dialEnvoy(b.t, insecure.NewCredentials())
	return func(i int) bool {
		r, err := callEnvoy(b.t, conn, fmt.Sprint("/", i), 2)
		return err == nil && r.OverallCode == rlsv3.RateLimitResponse_OK
	}
}

func asRateLimitCaller(b *testNode) requester {
	conn := b.dialTree()
	return func(int) bool { return strings.HasPrefix(spendAs(b.t, conn, secretOfClients, 1), "OK") }
}

func overAPI(body string) func(*testNode) requester {
	return func(b *testNode) requester {
		client, url := httpClient(b.t), b.apiURL("limit")
		return func(int) bool {
			var reply apiReply
			response, err := client.Post(url, "application/json", strings.NewReader(body))
			return err == nil && json.NewDecoder(response.Body).Decode(&reply) == nil && response.Body.Close() == nil && reply.Allowed
		}
	}
}

// asProxyWithQuota reports each request in a poll, as refused by the proxy.
func asProxyWithQuota(b *testNode) requester {
	client, url := httpClient(b.t), b.url(quota.Path)
	return func(int) bool {
		if response, err := client.Post(url, "application/json", strings.NewReader(`{"holder":"h","buckets":[{"budget":"api","class":"default","refused":1}]}`)); err == nil {
			response.Body.Close()
		}
		return false
	}
}

// flood sends 20 requests a second for 12 s, then calls look, and returns what the clients saw in the last 8 s.
func flood(send requester, look func()) api.Rates {
	const perSecond, warmUp, counted = 20, 4, 8
	var admitted, refused atomic.Int64
	var requests sync.WaitGroup
	for i := range perSecond * (warmUp + counted) {
		requests.Go(func() {
			if ok := send(i); ok && i >= perSecond*warmUp {
				admitted.Add(1)
			} else if i >= perSecond*warmUp {
				refused.Add(1)
			}
		})
		time.Sleep(time.Second / perSecond)
	}
	look()
	requests.Wait()
	return api.Rates{Admitted: float64(admitted.Load()) / counted, Refused: float64(refused.Load()) / counted}
}

func TestTheOverviewAgreesWithTheClientsOfAnotherNode(t *testing.T) {
	t.Parallel()
	const (
		budget = "budgets: [{name: api, limit: 8/s}]\n"
		web    = `listeners: [{name: web, listen: "127.0.0.1:0", backends: [{url: BACKEND}], `
		envoy  = `envoy: [{name: e, listen: "127.0.0.1:0", `
		calls  = `limit_api: {listen: "127.0.0.1:0"}`
	)
	cases := []struct {
		name, file string
		requester  func(*testNode) requester
		want       string // in the headline
	}{
		{"a budget", budget + web + "default: {budget: api}}]", overHTTP, "requests of budget api, at b."},
		{"a key limit that passes, then a budget", budget + "key_limits: [{name: each, per: {header: X-Many}, limit: 5/s}]\n" + web + "default: {budget: api}}]", overHTTP, "of budget api, at b."},
		{"two key limits refuse the same requests", "budgets: [{name: api, limit: 99/s}]\nkey_limits: [{name: k1, per: {header: X-One}, limit: 8/s}, {name: k2, per: {header: X-One}, limit: 8/s}]\n" + web + "default: {budget: api}}]", overHTTP, "key fp:"},
		{"two budgets of each request, one with a cost", "budgets: [{name: api, limit: 99/s}, {name: work, limit: 80/s}]\n" + web + "budget: api, charges: [{budget: work, cost: 10}]}]", overHTTP, "requests of budget work, at b."},
		{"a budget for each path", "budgets: [{name: api, limit: 4/s}, {name: other, limit: 6/s}]\n" + web + "rules: [{match: {path: /0/*}, budget: other}], default: {budget: api}}]", overHTTP, "mostly requests of budget api"},
		{"a tenant's own limit", "budgets: [{name: api, limit: 99/s, tenants: {named: [{name: " + secretOfClients + ", limit: 8/s}]}}]\n" + web + "trusted_peers: [127.0.0.0/8], tenant: {header: X-One}, default: {budget: api}}]", overHTTP, "%): requests of budget api/"},
		{"a limit for each tenant", "budgets: [{name: api, limit: 99/s, tenants: {each: 8/s per node}}]\n" + web + "trusted_peers: [127.0.0.0/8], tenant: {header: X-One}, default: {budget: api}}]", overHTTP, "%): requests of budget api, at b."},
		{"requests that wait", budget + web + "wait: 1s, default: {budget: api}}]", overHTTP, "%): requests of budget api, at b."},
		{"a limit per minute", "budgets: [{name: api, limit: 480/min, burst: 1s}]\n" + web + "default: {budget: api}}]", overHTTP, "/min refused"},
		{"shadow mode", "budgets: [{name: api, limit: 8/s, shadow: true}]\nkey_limits: [{name: k, per: {header: X-One}, limit: 15/s, shadow: true}]\n" + web + "default: {budget: api}}]", overHTTP, "Nothing is refused, but"},
		{"Envoy", "budgets: [{name: api, limit: 16/s}]\n" + envoy + "default: {budget: api}}]", overEnvoy, "of budget api, at b."},
		{"Envoy in shadow mode", budget + envoy + "shadow: true, default: {budget: api}}]", overEnvoy, "Nothing is refused, but"},
		{"a rule of ratelimit", envoy + "ratelimit: {dir: RULES}}]", asRateLimitCaller, "of key limit edge.user, at b."},
		{"a limit that the caller states", calls, overAPI(`{"name":"own","key":"` + secretOfClients + `","limit":"8/s"}`), "of key limit own, at b."},
		{"a budget at the limit API", "budgets: [{name: api, limit: 24/s}]\n" + calls, overAPI(`{"budget":"api","cost":3}`), "of budget api, at b."},
		{"a proxy's quota", budget + `listeners: [{name: web, listen: "127.0.0.1:0", quota: {enabled: true}, default: {budget: api}}]`, asProxyWithQuota, "of budget api, at b."},
	}
	for _, c := range cases[:tier.Pick(3, len(cases), len(cases))] {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				rules := t.TempDir()
				mountConfigMap(t, rules, yearly("second", 8))
				a, b := twoNodes(t, strings.NewReplacer("BACKEND", fmt.Sprintf("%q", backend(t)), "RULES", fmt.Sprintf("%q", rules)).Replace(c.file))
				var got api.Overview
				seen := flood(c.requester(b), func() { got = a.overview() })
				near := func(x, y float64) bool { return math.Abs(x-y) <= 0.1*y }
				if !near(got.Requests.Admitted, seen.Admitted) || !near(got.Requests.Refused, seen.Refused) || !strings.Contains(got.Headline, c.want) {
					t.Errorf("the clients saw %+v, and want %q:\n%+v", seen, c.want, got)
				}
				if text := fmt.Sprint(got); strings.Contains(text, secretOfClients) {
					t.Errorf("a key is shown: %s", text)
				}
				time.Sleep(12 * time.Second)
				if got := a.overview(); got.Level != api.LevelOK || got.Headline != "Nothing is refused." {
					t.Errorf("after the flood: %+v", got)
				}
			})
		})
	}
}

const listenerOfAPI = "budgets: [{name: api, limit: 8/s}]\n" + `listeners: [{name: web, listen: "127.0.0.1:0", default: {budget: api}, backends: [{url: %q}]}]`

func TestAfterAFloodTheOverviewNamesOnlyALimitThatHasRefusedClients(t *testing.T) {
	t.Parallel()
	const envoy = `envoy: [{name: e, listen: "127.0.0.1:0", `
	for _, c := range []struct {
		name, file string
		requester  func(*testNode) requester
		want       string // the limit that the totals name
	}{
		{
			"one of two budgets of each request",
			"budgets: [{name: api, limit: 99/s}, {name: work, limit: 80/s}]\n" + `listeners: [{name: web, listen: "127.0.0.1:0", backends: [{url: BACKEND}], budget: api, charges: [{budget: work, cost: 10}]}]`,
			overHTTP, "budget work.",
		},
		{"Envoy in shadow mode", "budgets: [{name: api, limit: 8/s}]\n" + envoy + "shadow: true, default: {budget: api}}]", overEnvoy, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				a, b := twoNodes(t, strings.ReplaceAll(c.file, "BACKEND", fmt.Sprintf("%q", backend(t))))
				flood(c.requester(b), func() {})
				time.Sleep(12 * time.Second)
				totals := a.overview().Totals
				if _, got, _ := strings.Cut(totals, " ago, by "); got != c.want {
					t.Errorf("got %q, want the last refusals by %q", totals, c.want)
				}
			})
		})
	}
}

func TestTheChartShowsTheTrafficOfTheLimitThatRefusesOrOfTheChosenBudget(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const limits = "budgets: [{name: api, limit: 99/s}]\nkey_limits: [{name: each, per: {header: X-One}, limit: 8/s}]\n"
		a, b := twoNodes(t, limits+fmt.Sprintf(`listeners: [{name: web, listen: "127.0.0.1:0", default: {budget: api}, backends: [{url: %q}]}]`, backend(t)))
		charts := map[string]*api.Chart{}
		seen := flood(overHTTP(b), func() {
			for _, budget := range []string{"", "api"} {
				if chart := a.node.refusals.Overview(t.Context(), api.OverviewQuery{Chart: true, Budget: budget}).Chart; chart != nil {
					charts[chart.Name] = chart
				}
			}
		})
		recently := func(rates []float64, want float64) bool { return math.Abs((rates[0]+rates[1]+rates[2])/3-want) <= 1 }
		for name, want := range map[string]api.Rates{"each": seen, "api": {Admitted: seen.Admitted}} {
			if c := charts[name]; c == nil || !recently(c.Admitted, want.Admitted) || !recently(c.Refused, want.Refused) {
				t.Errorf("the chart of %s is %+v, want %+v", name, c, want)
			}
		}
	})
}

func TestAnExplanationSaysWhereElseItsClassIsRefused(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		a, b := twoNodes(t, fmt.Sprintf(listenerOfAPI, backend(t)))
		flood(overHTTP(b), func() {})
		for node, want := range map[string]bool{"a": true, "b": false} {
			e, err := a.node.Explain("api", "default", node)
			if err != nil || strings.Contains(strings.Join(e.Words, " "), "of this class, at b") != want {
				t.Errorf("for %s: %v, %q", node, err, e.Words)
			}
		}
	})
}

func TestAPeerThatDoesNotRespondSlowsOneOverviewAndIsNamed(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		a, _ := twoNodes(t, "budgets: [{name: api, limit: 8/s}]")
		blockStreams := func(blocked bool) {
			networkOf(t).(inMemory).SetLinks(func(from, to string) memnet.Link {
				return memnet.Link{Delay: time.Millisecond, InstantStreams: true, NoDials: blocked && from == a.node.gossip.Addr()}
			})
		}
		ask := func() (api.Overview, time.Duration) {
			time.Sleep(6 * time.Second) // the open streams expire
			began := time.Now()
			return a.node.refusals.Overview(context.Background(), api.OverviewQuery{}), time.Since(began)
		}
		blockStreams(true)
		ask()
		if got, took := ask(); got.Missing.String() != "b" || took > 300*time.Millisecond {
			t.Errorf("after %v: %+v", took, got)
		}
		blockStreams(false)
		if got, _ := ask(); got.Nodes != 2 {
			t.Errorf("after the repair: %+v", got)
		}
	})
}
