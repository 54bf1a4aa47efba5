//go:build slow

package proxies

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/subak-io/subak"
	"github.com/subak-io/subak/enforce/limit"
	"github.com/subak-io/subak/enforce/limit/httplimit"
	"github.com/subak-io/subak/testbed/fleet"
)

// A frontend is one way to submit requests for a decision. Each gets its own node.
type frontend struct {
	kind    string
	current bool // use the proxy's current release
	has     ability
	open    func(r *stage, cases []frontendCase) requester
}

// A requester sends a step's request to a frontend. It returns an error while the frontend is not
// yet listening.
type requester func(request string) (response, error)

func allFrontends() []frontend {
	frontends := []frontend{{kind: "proxy", has: requests, open: openProxy}, {kind: "rls", has: patterns, open: openRLS}, {kind: "library", open: openLibrary}}
	for _, p := range proxies() {
		frontends = append(frontends, frontend{kind: p.name + " forward-auth", has: requests, open: p.openForwardAuth})
	}
	for _, name := range []string{"nginx", "haproxy"} {
		frontends = append(frontends, frontend{kind: name + " quotas", has: requests, open: func(r *stage, cases []frontendCase) requester { return openQuotas(r, cases, name) }})
	}
	for _, d := range frontends {
		d.current = true
		if strings.HasPrefix(d.kind, "nginx") || strings.HasPrefix(d.kind, "haproxy") {
			frontends = append(frontends, d)
		}
	}
	return frontends
}

func TestEveryFrontendGivesTheSameResponses(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup // not t.Parallel, which would limit how many subtests wait for their nodes at once
	for _, d := range allFrontends() {
		all.Go(func() { t.Run(withRelease(d.kind, d.current), d.answers) })
	}
	all.Wait()
}

func (d frontend) answers(t *testing.T) {
	r := prepareStage(t)
	r.current, r.origin.addr = d.current, serveAnything(t)
	cases := slices.DeleteFunc(frontendCases(), func(c frontendCase) bool { return c.needs > d.has })
	ask := d.open(r, cases)
	for _, c := range cases {
		c.awaitTokens(t, ask)
		t.Run(c.name, func(t *testing.T) {
			start := time.Now()
			for _, s := range c.steps {
				s.check(t, ask, start)
			}
		})
	}
}

// serveAnything starts an origin that accepts any request, including malformed ones that net/http
// would reject with 400.
func serveAnything(t *testing.T) (address string) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				for lines := bufio.NewScanner(conn); lines.Scan() && lines.Text() != ""; {
				}
				fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 7\r\n\r\norigin:")
				_ = conn.Close()
			}()
		}
	}()
	return l.Addr().String()
}

// awaitTokens waits until requests of new tenants pass, because token buckets start empty.
func (c frontendCase) awaitTokens(t *testing.T, ask requester) {
	deadline, round := time.Now().Add(time.Minute), 0
	await := func(request func() string) {
		for inRow := 0; inRow < 3; round++ {
			a, err := ask(request())
			inRow++
			if err != nil || verdict(a) != "pass" {
				inRow = 0
				if time.Now().After(deadline) {
					t.Fatalf("%s: still no tokens: %v %v", request(), a.Response, err)
				}
				time.Sleep(100 * time.Millisecond)
			}
		}
	}
	paths := c.paths()
	if c.tenants == "" && (c.keys == "" || c.rules != nil) {
		paths = []string{"/"}
	}
	for _, path := range paths {
		await(func() string {
			return fmt.Sprintf("GET %s|X-Tenant: new-%d|X-Key: new-%[2]d|Host: new-%[2]d|From: 127.1.%d.%d", path, round, round/200, 1+round%200)
		})
	}
}

// paths returns one request path for each cost that the case uses.
func (c frontendCase) paths() []string {
	dear := "/" + c.name + "/3"
	if slices.ContainsFunc(c.steps, func(s step) bool { return strings.Contains(s.request, dear) }) {
		return []string{dear, "/" + c.name}
	}
	return []string{"/" + c.name}
}

func (s step) check(t *testing.T, ask requester, start time.Time) {
	if s.after > 0 {
		s.awaitPass(t, ask, start)
	}
	for i := range s.times {
		a, err := ask(s.request)
		if err != nil {
			t.Fatalf("%.80s: %v", s.request, err)
		}
		if got := verdict(a); got != s.want {
			t.Errorf("%.80s, %d of %d: %s, want %s", s.request, i+1, s.times, got, s.want)
			return
		}
		wait, _ := strconv.Atoi(a.Header.Get("Retry-After"))
		// Rates are rounded down to millionths of a request per second, which makes a long
		// Retry-After slightly longer.
		if least, most := s.wait-int(time.Since(start).Seconds())-1, s.wait+s.wait/200+1; s.wait > 0 && (wait < least || wait > most) {
			t.Errorf("%.80s: Retry-After is %d, want %d", s.request, wait, s.wait)
		}
	}
}

func (s step) awaitPass(t *testing.T, ask requester, start time.Time) {
	const coarse = 20 * time.Millisecond // HAProxy reads the clock once for many requests
	for tick := time.Tick(100 * time.Millisecond); time.Since(start) < time.Minute; <-tick {
		if a, err := ask(s.request); err == nil && verdict(a) == "pass" {
			if took := time.Since(start); took < s.after-coarse {
				t.Errorf("%s passed after %v, want %v", s.request, took, s.after)
			}
			return
		}
	}
	t.Errorf("%s never passed again", s.request)
}

func verdict(a response) string {
	policy, rest, _ := strings.Cut(strings.TrimPrefix(a.Header.Get("RateLimit"), `"`), `"`)
	wait := a.Header.Values("Retry-After")
	switch {
	case a.StatusCode == http.StatusOK && strings.HasPrefix(a.body, "origin:"):
		return "pass"
	case a.StatusCode != http.StatusTooManyRequests:
		return strconv.Itoa(a.StatusCode)
	case len(wait) == 0 && strings.Contains(a.Header.Get("RateLimit-Policy"), `";q=0`):
		return "blocked"
	case len(wait) == 1 && rest == ";r=0;t="+wait[0]:
		return policy
	}
	return fmt.Sprint("429 with ", a.Header)
}

const tableNode = `
cluster: {name: doors, single: true}
node: {name: here}
gossip: {listen: %q, term: 3s, profile: local}
admin: {listen: "unix:%s/admin.sock"}
nodes: [{name: here}]
budgets:
  - {name: rest, limit: 100000/s}
  - {name: empty, limit: 0.001/s}
`

// tableFile returns a node configuration without frontends, and the listener rules of the cases.
func (r *stage) tableFile(cases []frontendCase) (text string, rules []string) {
	text = fmt.Sprintf(tableNode, fleet.FreeAddress(r.t), r.dir)
	var keyLimits []string
	for _, c := range cases {
		if c.keys != "" {
			keyLimits = append(keyLimits, c.keyLimit())
		}
		class := "name: c, reserve: 100%"
		if c.tenants != "" {
			class += ", tenants: " + c.tenants
		}
		text += fmt.Sprintf("  - {name: %s, limit: 100000/s, classes: [{%s}], %s}\n", c.name, class, c.budget)
		rules = append(rules, c.rules...)
		if c.rules != nil {
			continue
		}
		for _, path := range c.paths() {
			cost := cmp.Or(strings.TrimPrefix(path[1+len(c.name):], "/"), "1")
			rules = append(rules, fmt.Sprintf("{match: {path: %s}, budget: %s, cost: %s}", path, c.name, cost))
		}
	}
	return text + "key_limits:\n" + strings.Join(keyLimits, ""), rules
}

// startListener starts a node with one listener for the cases.
func (r *stage) startListener(cases []frontendCase, address, fields string) {
	text, rules := r.tableFile(cases)
	r.write("subak.yaml", text+fmt.Sprintf("listeners:\n  - {name: table, listen: %q, budget: rest, trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}, free_preflights: true, %s, rules: [%s]}\n",
		address, fields, strings.Join(rules, ", ")))
	r.launchReady()
}

func openProxy(r *stage, cases []frontendCase) requester {
	r.startListener(cases, r.site, "trusted_hops: 0, backends: [{url: 'http://"+r.origin.addr+"'}]")
	return overHTTP(r.site)
}

func (p proxy) openForwardAuth(r *stage, cases []frontendCase) requester {
	r.program(p.name)
	status := map[string]int{nginxListener: 403, proxyListener: 429}[p.listener]
	r.startListener(cases, r.listeners[p.listener], fmt.Sprintf("check: {refusal_status: %d}, trusted_hops: 1", status))
	p.start(r.t, r, patient)
	return overHTTP(r.site)
}

func openQuotas(r *stage, cases []frontendCase, name string) requester {
	r.program(name)
	r.startListener(cases, r.listeners[proxyListener], "quota: {enabled: true}")
	r.waits = true
	return overHTTP(r.startQuotaProxy(name, 2).site)
}

// openLibrary starts an in-process node, and an HTTP handler behind the library's middleware.
func openLibrary(r *stage, cases []frontendCase) requester {
	text, _ := r.tableFile(cases)
	node, err := subak.Open(r.t.Context(), subak.File(r.write("subak.yaml", text)), subak.Options{})
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = node.Close(context.Background()) })
	wrap, err := httplimit.New(httplimit.Config{Keys: node.Keys(), Classify: func(req *http.Request) (*limit.Class, limit.Call) {
		budget, cost, _ := strings.Cut(req.URL.Path[1:], "/")
		class, _ := node.Class(budget, "c") // without a class, the response is 403
		units, _ := strconv.ParseInt(cost, 10, 64)
		return class, limit.Call{Cost: units, Tenant: req.Header.Get("X-Tenant")}
	}})
	if err != nil {
		r.t.Fatal(err)
	}
	server := httptest.NewServer(wrap(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "origin:") })))
	r.t.Cleanup(server.Close)
	return overHTTP(server.Listener.Addr().String())
}

// openRLS calls the rate limit service as an Envoy configured with the snippet would. Envoy itself
// is not available from the package sources that the tests use.
func openRLS(r *stage, cases []frontendCase) requester {
	text, rules := r.tableFile(cases)
	for i, rule := range rules {
		if !strings.Contains(rule, "allow: true") {
			rules[i] = strings.TrimSuffix(rule, "}") + ", tenant: x-tenant}"
		}
	}
	r.write("subak.yaml", text+fmt.Sprintf("envoy:\n  - {name: table, listen: %q, default: {budget: rest}, domains: [{name: d, budget: rest, rules: [%s]}]}\n", r.site, strings.Join(rules, ", ")))
	r.launchReady()
	snippet, _ := r.snippet("envoy")
	actions := regexp.MustCompile(`header_name: "(.*)", descriptor_key: "(.*)"`).FindAllStringSubmatch(snippet, -1)
	conn, err := grpc.NewClient(r.site, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = conn.Close() })
	return func(request string) (response, error) {
		method, target, header := parseRequest(request)
		header.Set(":method", method)
		header.Set(":path", target)
		entries := []*commonv3.RateLimitDescriptor_Entry{}
		if strings.Contains(snippet, "remote_address: {}") {
			entries = append(entries, &commonv3.RateLimitDescriptor_Entry{Key: "remote_address", Value: cmp.Or(header.Get("From"), "127.0.0.1")})
		}
		for _, action := range actions {
			if value := header.Get(action[1]); value != "" {
				entries = append(entries, &commonv3.RateLimitDescriptor_Entry{Key: action[2], Value: value})
			}
		}
		res, err := rlsv3.NewRateLimitServiceClient(conn).ShouldRateLimit(r.t.Context(),
			&rlsv3.RateLimitRequest{Domain: "d", Descriptors: []*commonv3.RateLimitDescriptor{{Entries: entries}}})
		a := response{&http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{}}, ""}
		if res.GetOverallCode() == rlsv3.RateLimitResponse_OK {
			a.StatusCode, a.body = http.StatusOK, "origin:"
		}
		for _, h := range res.GetResponseHeadersToAdd() {
			a.Header.Add(h.GetKey(), h.GetValue()+string(h.GetRawValue()))
		}
		for item := range strings.SplitSeq(a.Header.Get("RateLimit"), ", ") { // the service lists every class that it has charged
			if strings.Contains(item, ";r=0;") {
				a.Header.Set("RateLimit", item)
			}
		}
		if a.StatusCode != http.StatusOK && a.Header.Get("RateLimit") == "" && a.Header.Get("RateLimit-Policy") == "" {
			a.StatusCode = http.StatusBadRequest // the service can refuse a malformed request only as over the limit, and names no limit
		}
		return a, err
	}
}

func parseRequest(request string) (method, target string, header http.Header) {
	lines := strings.Split(request, "|")
	method, target, _ = strings.Cut(lines[0], " ")
	header = http.Header{}
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ": ")
		header.Add(name, value)
	}
	return method, target, header
}

// overHTTP returns a requester that writes raw HTTP requests, because net/http would normalize
// their targets.
func overHTTP(site string) requester {
	return func(request string) (response, error) {
		method, target, header := parseRequest(request)
		from := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(header.Get("From"))}}
		conn, err := from.Dial("tcp", site)
		if err != nil {
			return response{}, err
		}
		defer func() { _ = conn.Close() }()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		header.Set("Host", cmp.Or(header.Get("Host"), site))
		var head strings.Builder
		_ = header.Write(&head)
		fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nConnection: close\r\nContent-Length: 0\r\n%s\r\n", method, target, &head)
		res, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return response{}, err
		}
		defer func() { _ = res.Body.Close() }()
		body, err := io.ReadAll(res.Body)
		return response{res, string(body)}, err
	}
}
