//go:build linux && frontends

package frontends

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"
)

// These tests check what the guide to caches promises during a flood, on three nodes.

const (
	floodedHost = "shop.example"
	calmHost    = "blog.example"
	paidHost    = "pro.example.com" // as in the guide
	cacheLimit  = 20                // requests/s of the budget, or of each domain

	// A node slows a domain's flood down for about 15 s, and then refuses it. Visitors must be served in both phases.
	domainFloodLength = 25 * time.Second
	budgetFloodLength = 10 * time.Second
)

// forcedLifetime is a common rule of sites: pictures are stored whatever their status, and lose their cookies.
const forcedLifetime = `
sub vcl_recv { if (req.url ~ "\.png$") { unset req.http.Cookie; } }
sub vcl_backend_response {
    if (bereq.url ~ "\.(png|js)$") { set beresp.ttl = 1h; return (deliver); }
}`

func caches(setup cacheSetup) []frontend {
	return []frontend{
		withProxy("nginx-cache", nginxCacheSite{cacheSetup: setup, location: "proxy_cache_key $scheme://$host$request_uri; proxy_cache_use_stale error timeout;"}),
		withProxy("varnish", varnishSite{cacheSetup: setup, subroutines: forcedLifetime}),
		withProxy("trafficserver", trafficServerSite{cacheSetup: setup}),
	}
}

// visitorOf returns a caller of a host. Each header has the form "Name: value".
func visitorOf(host string, headers ...string) caller {
	h := http.Header{"Host": {host}}
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		h.Add(name, value)
	}
	return caller{headers: h}
}

// at lets the requests go to these URLs in turn.
func (tr traffic) at(urls ...string) traffic {
	for i, req := range tr {
		req.url = urls[i%len(urls)]
	}
	return tr
}

// fetch repeats a request at one machine until it gets 200, and returns it.
func (m *machine) fetch(t *testing.T, from caller, url string) (req *request) {
	t.Helper()
	from.url = url
	must(t, m.proxy.Await(t.Context(), url, paced(func() bool {
		req = m.cluster.origin.expect(from)
		return m.send(req) == http.StatusOK
	})))
	return req
}

func (c *cluster) store(t *testing.T, from caller, urls ...string) {
	for _, m := range c.machines {
		for _, url := range urls {
			m.fetch(t, from, url)
		}
	}
}

// signIn returns a visitor with all the clearance cookies that a login sets.
func (m *machine) signIn(t *testing.T, host, address string) caller {
	res := http.Response{Header: m.fetch(t, visitorOf(host, "X-Forwarded-For: "+address), "/sign-in").response}
	var pairs []string
	for _, cookie := range res.Cookies() {
		pairs = append(pairs, cookie.Name+"="+cookie.Value)
	}
	return visitorOf(host, "X-Forwarded-For: "+address, "Cookie: "+strings.Join(pairs, "; "))
}

// sendSpread sends a run's requests to all machines in turn, and notes their arrivals.
func (r *run) sendSpread(t *testing.T) {
	for i, req := range r.requests {
		req.machine = i % len(r.cluster.machines)
	}
	r.send(t)
	for _, req := range r.requests {
		req.arrivals = r.cluster.origin.arrivalsOf(req)
	}
}

func wantAll(t *testing.T, what string, requests traffic, status int) {
	t.Helper()
	right := requests.where(func(req *request) bool { return req.status == status })
	t.Logf("%s: %d of %d got %d, and %d reached the origin", what, len(right), len(requests), status, requests.served())
	if len(right) < len(requests) {
		t.Errorf("%s: want %d for all: %s", what, status, requests)
	}
}

// wantStalePages checks that expired pages are served although their refresh is refused, and are refreshed afterwards.
func (c *cluster) wantStalePages(t *testing.T, stale traffic) {
	t.Helper()
	wantAll(t, "expired pages", stale, http.StatusOK)
	if stale.refused() < len(stale)/4 {
		t.Errorf("the flood has hardly kept the cache from refreshing its pages: %s", stale)
	}
	m := c.machines[0]
	var sent traffic // a refresh in the background can arrive after its response, so each earlier request counts too
	arrived := func(req *request) bool { return len(c.origin.arrivalsOf(req)) > 0 }
	must(t, m.proxy.Await(t.Context(), "a refresh after the flood", paced(func() bool {
		sent = append(sent, m.fetch(t, stale[0].caller, stale[0].url))
		return slices.ContainsFunc(sent, arrived)
	})))
}

func news() []string {
	return []string{"/news/1", "/news/2", "/news/3", "/news/4", "/news/5"}
}

// The names are TestBehindACache/JOB/CACHE.
func TestBehindACache(t *testing.T) {
	shared := newComputer(t)
	// These sites send the origin its own name as Host, and no cookies.
	for _, f := range caches(cacheSetup{customers: []customer{{plain: originAddress, originHost: "origin.example"}}}) {
		t.Run("domains/"+f.name, func(t *testing.T) {
			t.Parallel()
			domains := fmt.Sprintf("*.%s,%d/s\n%s,%[2]d/s\n", floodedHost, cacheLimit, calmHost)
			visitorsAreServedBesideAFloodedDomain(t, startCluster(t, shared, f, 3, policy{limit: cacheLimit, domains: domains}))
		})
	}
	for _, f := range caches(cacheSetup{setsClass: true}) {
		t.Run("budget/"+f.name, func(t *testing.T) {
			t.Parallel()
			highClassIsServedBesideAFlood(t, startCluster(t, shared, f, 3, policy{limit: cacheLimit, classes: "paid=70%,free=30%"}))
		})
	}
}

func visitorsAreServedBesideAFloodedDomain(t *testing.T, c *cluster) {
	stranger := visitorOf("www."+floodedHost, "X-Forwarded-For: 198.51.100.1")
	cleared := c.machines[0].signIn(t, "www."+floodedHost, "192.0.2.1")
	pictures := []string{picture(0), picture(1)}
	c.store(t, stranger, append(news(), pictures...)...)
	if other := c.machines[0].fetch(t, visitorOf(calmHost), picture(0)); len(c.origin.arrivalsOf(other)) == 0 {
		t.Error("a domain has got another's picture")
	}

	r := &run{cluster: c}
	flood := r.steady(visitorOf("www."+floodedHost, "X-Forwarded-For: 203.0.113.1"), 5*cacheLimit, domainFloodLength)
	for _, req := range flood {
		req.url = req.path + ".png"
	}
	stale := r.steady(stranger, 4, domainFloodLength).at(news()...)
	hits := r.steady(cleared, 4, domainFloodLength).at(pictures...)
	misses := r.steady(cleared, 4, domainFloodLength)
	for _, req := range misses {
		req.url = req.path + ".png"
	}
	ofDomain := traffic(append([]*request(nil), r.requests...))
	calm := r.steady(visitorOf(calmHost), 4, domainFloodLength)
	r.steady(visitorOf("unlisted.example"), 25, domainFloodLength)
	r.sendSpread(t)

	wantAll(t, "a calm domain", calm, http.StatusOK)
	wantAll(t, "a cleared visitor's misses", misses, http.StatusOK)
	wantAll(t, "a cleared visitor's cached pictures", hits, http.StatusOK)
	if hits.served() > 0 {
		t.Errorf("a clearance bypasses the cache: %s", hits)
	}
	if most, window := excess(ofDomain, cacheLimit); most > cacheLimit {
		t.Errorf("in %s the origin got %.0f requests beyond the cap, and one burst is allowed", window, most)
	}
	refused := flood.where(func(req *request) bool { return req.status == http.StatusTooManyRequests })
	if len(refused)+flood.served() < len(flood) || len(refused) == 0 {
		t.Fatalf("want the origin's response or 429 for the flood: %s", flood)
	}
	last := refused[len(refused)-1]
	c.machines[last.machine].fetch(t, cleared, last.url) // the cache has not stored the refusal
	c.wantStalePages(t, stale)
}

func highClassIsServedBesideAFlood(t *testing.T, c *cluster) {
	c.store(t, visitorOf(floodedHost), news()...)
	r := &run{cluster: c}
	r.steady(visitorOf(floodedHost, classHeader+": paid"), 5*cacheLimit, budgetFloodLength)
	stale := r.steady(visitorOf(floodedHost), 6, budgetFloodLength).at(news()...)
	paid := r.steady(visitorOf(paidHost), 10, budgetFloodLength)
	r.sendSpread(t)

	wantAll(t, "the high class", paid, http.StatusOK)
	r.checkBound(t)
	if shown := stale.where(func(req *request) bool { return req.response.Get("RateLimit") != "" }); len(shown) > 0 {
		t.Errorf("%d responses from the cache have another client's quota", len(shown))
	}
	c.wantStalePages(t, stale)
}
