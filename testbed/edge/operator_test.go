//go:build edge

package edge

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// These tests edit the file of subak init --job edge as the guide tells an operator to.

const operatorDomains = "shop.example,20/s\n*.shop.example,same as shop.example\nblog.example,20/s\nhung.example,1000/s\n"

// startOperatedSite starts two nodes in front of the origin with this address. edit changes their file, which
// ends within the listener.
func startOperatedSite(t *testing.T, origin string, edit func(file string) string, env ...string) *proxiedSite {
	f := fleet.New(t, edit("nodes: [{name: ams}, {name: fra}]\n"+initEdge(t, origin, operatorDomains)))
	node := f.Start(fleet.Options{Flags: []string{"--bootstrap"}, Env: env}, "ams", "fra")[0]
	f.AwaitCounting(f.Running()...)
	return &proxiedSite{Fleet: f, t: t, node: node, origin: origin, plain: node.Listener}
}

func shownFile(t *testing.T, name string) string {
	text, err := os.ReadFile("../proxies/" + name)
	must(t, err)
	return string(text)
}

// startCache puts the guide's nginx in front of the node. It stores responses of any status that allow it.
func (s *proxiedSite) startCache() {
	s.plain = s.FreeAddress()
	p := newProxyFiles(s, "/usr/sbin/nginx")
	shown := strings.NewReplacer("/var/cache/nginx/sites", "$DIR/cache", "127.0.0.1:8080", s.node.Listener, "listen 80", "listen $PLAIN")
	p.runNginx("", "proxy_cache_valid any 10m;\nadd_header X-Cache $upstream_cache_status always;\n"+shown.Replace(shownFile(s.t, "nginx-cache.conf")))
	newGuest(s.t, "ready.example").awaitPage(s.Fleet, "the cache serves", s.url("/"), guestResponse.served)
}

// floodWithMisses sends shop.example twenty times its cap until the test ends.
func (s *proxiedSite) floodWithMisses() {
	sent, client := &fleet.Admissions{}, newGuest(s.t, proxiedHost).client
	s.t.Cleanup(fleet.Pace(s.t, 20*proxiedCap, 200, func(turn int) { sent.Get(client, s.url(fmt.Sprint("/?flood=", turn)), nil) }))
	s.Await("the flood is refused", func() bool { return sent.Refused() > proxiedCap })
}

// refusedAt returns a URL that the cache has not seen before, with the response that wanted accepts.
func (s *proxiedSite) refusedAt(g guest, accept string, wanted func(guestResponse) bool) (url string, r guestResponse) {
	s.Await("a request for "+accept+" is refused", func() bool {
		url = s.url(fmt.Sprint("/", time.Now().UnixNano()))
		r = g.send(http.MethodGet, url, "Accept: "+accept)
		return wanted(r)
	})
	return url, r
}

const behindCache = "    trusted_hops: 1\n    trusted_peers: [127.0.0.0/8]\n"

func TestACacheInFrontSpendsNoCapOnHitsAndStoresNoRefusal(t *testing.T) {
	s := startOperatedSite(t, newGuestOrigin(t), func(file string) string { return file + behindCache })
	s.startCache()
	stranger := newGuest(t, proxiedHost)
	admitted := func() float64 {
		n, _ := s.node.Metric(`budget_key_requests_total{limit="site",result="admitted"}`)
		return n
	}
	before := admitted()
	for i := range 25 * proxiedCap {
		if r := stranger.navigate(s.url("/popular")); !r.served() {
			t.Fatalf("request %d for a cached page: %v", i, r)
		}
	}
	if used := admitted() - before; used != 1 {
		t.Errorf("one miss and its hits used %v requests of the cap", used)
	}
	member := stranger.loggedIn(s.Fleet, s.url(""))
	if r := stranger.navigate(s.url("/login")); r.header.Get("X-Cache") != "MISS" {
		t.Errorf("the cache has stored a clearance: %v", r)
	}

	s.floodWithMisses()
	if r := stranger.navigate(s.url("/popular")); !r.served() {
		t.Errorf("a cached page in the flood: %v", r)
	}
	url, challenge := s.refusedAt(stranger, "text/html", guestResponse.challenged)
	solver := stranger.withSolutionOf(challenge)
	if r := solver.navigate(url); !r.served() {
		t.Errorf("the page after its challenge was solved: %v", r)
	}
	url, _ = s.refusedAt(stranger, "*/*", func(r guestResponse) bool { return r.status == http.StatusTooManyRequests })
	if r := member.send(http.MethodGet, url); !r.served() {
		t.Errorf("a cleared visitor gets another's refusal: %v", r)
	}
	// The cache reports each visitor's own address, so a cookie does not work from another network.
	url, _ = s.refusedAt(solver.from("127.0.9.1"), "text/html", guestResponse.challenged)
	if r := newGuest(t, "www.blog.example").navigate(url); !r.served() {
		t.Errorf("the same path at another domain: %v", r)
	}
}

func TestProgramsWithAClassOfTheirOwnAreServedInAFlood(t *testing.T) {
	classes := regexp.MustCompile(`    classes:\n(      .*\n)+`)
	s := startOperatedSite(t, newGuestOrigin(t), func(file string) string {
		return classes.ReplaceAllLiteralString(file, shownFile(t, "edge-classes.yaml")) + behindCache
	})
	s.floodWithMisses()
	program := newGuest(t, "www.shop.example")
	for _, request := range []string{"GET /.well-known/acme-challenge/x", "GET /a.git/info/refs?service=git-upload-pack", "POST /a.git/git-upload-pack", "GET /feed.xml", "OPTIONS /api"} {
		method, path, _ := strings.Cut(request, " ")
		if r := program.send(method, s.url(path)); !r.served() {
			t.Errorf("%s: %v", request, r)
		}
	}
}

func TestARuleBelowTheFileOfInitAppliesToClearedVisitors(t *testing.T) {
	own := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "own origin") }))
	t.Cleanup(own.Close)
	rule := fmt.Sprintf("{match: {path: /own}, backends: [{url: %q}]}", own.URL)
	s := startOperatedSite(t, newGuestOrigin(t), func(file string) string {
		if rules := regexp.MustCompile(`(rules: \[.*)\]`); rules.MatchString(file) {
			return rules.ReplaceAllString(file, "$1, "+rule+"]")
		}
		return file + "    rules: [" + rule + "]\n"
	})
	if r := newGuest(t, proxiedHost).loggedIn(s.Fleet, s.url("")).navigate(s.url("/own")); r.body != "own origin" {
		t.Errorf("a cleared visitor gets %v", r)
	}
}

func TestAHungOriginLeavesOtherDomainsServed(t *testing.T) {
	const requests = 400 // the node has 256 slots
	var hanging, busy atomic.Int64
	recovered := make(chan struct{})
	origin := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Host == "hung.example" {
			hanging.Add(1)
			<-recovered
		}
		fmt.Fprint(w, guestOriginText)
	}))
	t.Cleanup(origin.Close)
	s := startOperatedSite(t, origin.Listener.Addr().String(), func(file string) string { return file }, "GOMEMLIMIT=64MiB")
	var visitors sync.WaitGroup
	defer visitors.Wait()
	defer close(recovered)
	stuck := newGuest(t, "hung.example")
	stopped := fleet.Pace(t, 200, 1, func(turn int) {
		if turn < requests {
			visitors.Go(func() {
				if stuck.navigate(s.url("/")).status == http.StatusServiceUnavailable {
					busy.Add(1)
				}
			})
		}
	})
	defer stopped()
	s.Await("all requests hang or have got 503", func() bool { return hanging.Load()+busy.Load() == requests })
	t.Logf("%d requests hang, and %d have got 503", hanging.Load(), busy.Load())
	s.wantServed("another domain", newGuest(t, "blog.example"))
	s.Await("an alarm names the domain", func() bool { return strings.Contains(fmt.Sprint(s.node.Status().Alarms), "hung.example") })
}
