package node

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/envoy/quota"
)

// askingProxy is a client of the protocol of package quota, with a bucket for each class.
type askingProxy struct {
	t       *testing.T
	node    *testNode
	client  *http.Client
	buckets map[string]*proxyBucket
	got     int64
	pollAt  time.Time
}

type proxyBucket struct {
	Budget   string `json:"budget"`
	Class    string `json:"class"`
	Admitted int    `json:"admitted"`
	Refused  int    `json:"refused"`
	Asked    int    `json:"asked"`

	rate, burst, tokens  float64
	filledAt, quietUntil time.Time
}

func (b *proxyBucket) fill() {
	b.tokens = min(b.tokens+b.rate*time.Since(b.filledAt).Seconds(), b.burst)
	b.filledAt = time.Now()
}

func (p *askingProxy) post(path, contentType, body string) *http.Response {
	res, err := p.client.Post(p.node.url(path), contentType, strings.NewReader(body))
	if err != nil {
		p.t.Fatal(err)
	}
	return res
}

func (p *askingProxy) poll() {
	var buckets []string
	for _, b := range p.buckets {
		text, _ := json.Marshal(b)
		buckets = append(buckets, string(text))
		b.Admitted, b.Refused, b.Asked = 0, 0, 0
	}
	slices.Sort(buckets)
	res := p.post(quota.Path+"?asks", "application/json", fmt.Sprintf(`{"holder":"h","got":%d,"buckets":[%s]}`, p.got, strings.Join(buckets, ",")))
	defer res.Body.Close()
	var response struct {
		Answer  int64
		Again   float64
		Buckets []struct {
			Class       string
			Rate, Burst float64
		}
	}
	if err := json.NewDecoder(res.Body).Decode(&response); err != nil {
		p.t.Fatalf("status %d: %v", res.StatusCode, err)
	}
	for _, q := range response.Buckets {
		b := p.buckets[q.Class]
		b.fill()
		b.rate, b.burst = q.Rate, q.Burst
	}
	p.got = response.Answer
	p.pollAt = time.Now().Add(time.Duration(response.Again * float64(time.Second)))
}

func (p *askingProxy) pollUntil(end time.Time) {
	for p.pollAt.Before(end) {
		time.Sleep(time.Until(p.pollAt))
		p.poll()
	}
	time.Sleep(time.Until(end))
}

// admits decides a request, which always has the same URL and client address.
func (p *askingProxy) admits(from *sender) bool {
	b := p.buckets[from.class]
	b.fill()
	switch {
	case b.tokens >= 1:
		b.tokens--
		b.Admitted++
		return true
	case time.Now().Before(b.quietUntil):
		b.Refused++
		return false
	}
	b.Asked++
	res := p.post(quota.Path+"/ask?timeout=1500ms", "application/octet-stream",
		fmt.Sprintf("192.0.2.1\nGET\n/%s\nsite\nX-Class: %s\nX-Tenant: %[1]s", from.tenant, from.class))
	defer res.Body.Close()
	if seconds, _, flooded := strings.Cut(res.Header.Get("X-Subak-Flooded"), " "); flooded {
		quiet, _ := time.ParseDuration(seconds + "s")
		b.quietUntil = time.Now().Add(quiet)
	}
	return res.StatusCode == http.StatusOK
}

// sender is a stream of requests, and counts their outcomes.
type sender struct {
	class, tenant string
	rate          float64 // requests/s
	from          time.Duration
	// jitter is the most by which a request is late, in units of the time between two requests.
	jitter float64

	sent, served int
}

// serve lets the node's buckets fill, and then decides the senders' requests.
func (p *askingProxy) serve(length time.Duration, senders ...*sender) {
	type arrival struct {
		due  time.Duration
		from *sender
	}
	var arrivals []arrival
	rng := rand.New(rand.NewPCG(1, 1))
	for _, s := range senders {
		p.buckets[s.class] = &proxyBucket{Budget: "api", Class: s.class, filledAt: time.Now()}
		for i := range int(s.rate * (length - s.from).Seconds()) {
			seconds := (float64(i) + s.jitter*rng.Float64()) / s.rate
			arrivals = append(arrivals, arrival{s.from + time.Duration(seconds*float64(time.Second)), s})
		}
	}
	slices.SortStableFunc(arrivals, func(a, b arrival) int { return cmp.Compare(a.due, b.due) })
	start := time.Now().Add(6 * time.Second)
	for _, a := range arrivals {
		p.pollUntil(start.Add(a.due))
		a.from.sent++
		if p.admits(a.from) {
			a.from.served++
		}
	}
}

func TestQuotasOfASingleNodeLoseNothingOfAModestSender(t *testing.T) {
	t.Parallel()
	const (
		length  = 12 * time.Second
		fair    = "classes: [{name: free, reserve: 100%, tenants: {fair: true}}, {name: paid, reserve: 0%}]"
		classes = "classes: [{name: paid, reserve: 70%}, {name: free, reserve: 30%}]"
	)
	for name, c := range map[string]struct {
		limit         float64
		budget        string
		modest, other sender
	}{
		"a tenant beside a flood of early retries": {20, fair, sender{class: "free", rate: 4, jitter: 1}, sender{class: "free", rate: 100}},
		"a class beside a flood":                   {30, classes, sender{class: "paid", rate: 4, jitter: 0.2}, sender{class: "free", rate: 50}},
		"an uneven class beside a flood":           {30, classes, sender{class: "paid", rate: 10, jitter: 10}, sender{class: "free", rate: 50}},
		"a class that begins during a flood":       {30, classes, sender{class: "paid", rate: 20, from: 5 * time.Second}, sender{class: "free", rate: 50}},
		"the lower class beside a flood":           {30, classes, sender{class: "free", rate: 4, jitter: 1}, sender{class: "paid", rate: 50}},
		"a class at its small reserve":             {15, classes, sender{class: "free", rate: 4, jitter: 0.2}, sender{class: "paid", rate: 30}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				n := beginText(t, setup{name: "a"}, singleNodeWithQuotas(fmt.Sprintf("limit: %v/s, %s", c.limit, c.budget)))
				p := &askingProxy{t: t, node: n, client: httpClient(t), buckets: map[string]*proxyBucket{}, pollAt: time.Now()}
				c.modest.tenant, c.other.tenant = "modest", "other"
				p.serve(length, &c.modest, &c.other)
				if c.modest.served < c.modest.sent {
					t.Errorf("the modest sender got %d of %d", c.modest.served, c.modest.sent)
				}
				served, earned := float64(c.modest.served+c.other.served), c.limit*length.Seconds()
				if bound := earned + c.limit + 1; served < 0.95*earned || served > bound {
					t.Errorf("%.0f requests were served, want %.0f to %.0f", served, 0.95*earned, bound)
				}
			})
		})
	}
}

func singleNodeWithQuotas(budget string) string {
	return `
cluster: {name: c, single: true}
node: {name: a}
nodes: [{name: a}]
gossip: {listen: "127.0.0.1:0"}
admin: {listen: "127.0.0.1:0"}
budgets: [{name: api, ` + budget + `}]
listeners:
  - name: web
    listen: "127.0.0.1:0"
    budget: api
    trusted_peers: [127.0.0.0/8]
    tenant: {header: X-Tenant}
    rules: [{match: {header: {X-Class: paid}}, class: paid}]
    default: {class: free}
    quota: {enabled: true}
`
}
