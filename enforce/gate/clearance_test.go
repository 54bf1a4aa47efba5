package gate_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/netip"
	"net/textproto"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

const navigation = "Accept: text/html,application/xhtml+xml"

// webEdge is a gate with clearances on real TCP. Its class high is for cleared requests.
type webEdge struct {
	*fixture
	gate *gate.Gate
	url  *url.URL
	keys clearance.Keys
	log  *accesslog.Log // off until a test prepares it
}

// newWebEdge completes cfg. Without backends and a check, it gets a backend that echoes the request,
// and clears the visitor at /login.
func newWebEdge(w *fixture, cfg gate.Config, limits ...policy.Limit) *webEdge {
	e := &webEdge{fixture: w, keys: clearance.Keys{clearance.NewKey([]byte("secret"))}, log: accesslog.New(accesslog.Config{})}
	w.t.Cleanup(e.log.Close)
	deps := w.deps()
	deps.ClearanceKeys, deps.Access = new(clearance.CurrentKeys), e.log
	deps.ClearanceKeys.Store(&e.keys)
	if limits != nil {
		deps.Keys = &keylimittest.New(w.t, true, limits...).Service
	}
	cfg.Name = "edge"
	cfg.TrustedHops = 1
	cfg.Default = gate.Target{Budget: "origin", Class: "low"}
	if cfg.Clearance == nil {
		cfg.Clearance = &clearance.Config{TTL: time.Hour, Challenge: true}
	}
	if cfg.Rules == nil {
		cfg.Rules = []gate.Rule{{Match: matchspec.Match{Cleared: new(true)}, Target: gate.Target{Budget: "origin", Class: "high"}}}
	}
	if cfg.Backends == nil && !cfg.Check.Enabled {
		cfg.Backends = to(serve(w.t, http.HandlerFunc(loginOrEcho)))
	}
	var err error
	if e.gate, err = gate.New(cfg, deps); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(e.gate.Close)
	e.url = serve(w.t, e.gate)
	return e
}

func loginOrEcho(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h["Subak-Clear"] = r.Header["Subak-Clear"]
	if r.URL.Path == "/login" {
		h.Set("Subak-Clear", "true")
		h.Set("Set-Cookie", "session=1")
		h.Set("Cache-Control", "public, max-age=60")
		h.Set("CDN-Cache-Control", "max-age=60")
	}
	echo(w, r)
}

func (e *webEdge) get(path string, header ...string) response {
	return send(e.t, "GET", e.url, path, header...)
}

// cookie returns the header of a visitor on loopback who was cleared some time ago.
func (e *webEdge) cookie(id uint64, age time.Duration) string {
	v := clearance.Visitor{Host: "127.0.0.1", Client: netip.MustParseAddr("127.0.0.1")}
	return "Cookie: subak_clearance=" + e.keys.Grant(v, clearance.Clearance{ID: id, Issued: time.Now().Add(-age).Unix()}, time.Hour, false).Value
}

// overload tells the limiter that class low has been short of capacity for a second.
func (w *fixture) overload() {
	w.lim.Savings().SetShortage(w.now.Load(), 0b10)
	w.now.Add(int64(time.Second))
}

var pageToken = regexp.MustCompile(`<script data-token="(?:visitor\.)?([a-z]+)\.([0-9a-f]+)`)

// kind returns the status for a response without a page, and otherwise the kind of page.
func (a response) kind() string {
	if m := pageToken.FindStringSubmatch(a.body); m != nil {
		return m[1]
	} else if strings.HasPrefix(a.Header.Get("Content-Type"), "text/html") {
		return "static"
	}
	return strconv.Itoa(a.StatusCode)
}

func wantKind(t *testing.T, a response, want string) {
	t.Helper()
	if got := a.kind(); got != want {
		t.Fatalf("got %s, want %s: %v %.200s", got, want, a.Header, a.body)
	}
}

// solved returns the header with which a browser repeats a challenged request.
func (a response) solved() string {
	return "Cookie: subak_proof=" + clearance.Solve(pageToken.FindStringSubmatch(a.body)[2])
}

func TestABackendClearsAVisitorForOneHostAndNetwork(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 1), gate.Config{})
	const host, from = "Host: Shop.example:8080", "X-Forwarded-For: 192.0.2.7"
	a := e.get("/login", host, from, "X-Forwarded-Proto: https")
	wantHeader(t, a, "Subak-Clear", "")
	wantHeader(t, a, "Cache-Control", "private, no-store")
	wantHeader(t, a, "CDN-Cache-Control", "")
	set := a.Cookies()
	if len(set) != 2 || set[0].Name != "session" || set[1].Name != "__Host-subak_clearance" || !set[1].Secure {
		t.Fatalf("got the cookies %v", set)
	}
	cookie := "Cookie: " + set[1].Name + "=" + set[1].Value
	wantStatus(t, e.get("/", "Host: shop.example.", "X-Forwarded-For: 192.0.2.200", cookie), 200)
	for _, header := range [][]string{
		{host, from}, {"Host: other.example", from, cookie}, {host, "X-Forwarded-For: 192.0.3.7", cookie}, {host, from, cookie + "0"}, {e.cookie(1, 2*time.Hour)},
	} {
		wantStatus(t, e.get("/", header...), 429)
	}
	c := collector(e.gate)
	if granted, valid, invalid := metric(t, c, "budget_gate_clearances_granted_total"), metric(t, c, "budget_gate_clearances_checked_total", "result=valid"),
		metric(t, c, "budget_gate_clearances_checked_total", "result=invalid"); granted != 1 || valid != 1 || invalid != 4 {
		t.Errorf("counted %v granted, %v valid and %v invalid", granted, valid, invalid)
	}
}

// docs/guides/caches.md lets Varnish move the cookies, after which the site's own rules may remove the rest.
func TestAClearanceCountsInTheHeaderInWhichACacheHasSavedIt(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 0), gate.Config{})
	saved := "Subak-" + e.cookie(1, 0) + "; session=removed"
	a := e.get("/", saved, "Cookie: theme=dark")
	wantStatus(t, a, 200)
	if strings.Contains(a.body, "removed") || !strings.Contains(a.body, "theme=dark") {
		t.Errorf("the backend must get only the cookies that the cache has left, and got %s", a.body)
	}
	wantStatus(t, e.get("/", "Subak-"+e.cookie(1, 2*time.Hour)), 429)
}

func TestAClientsOwnSubakClearDoesNothing(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{})
	a := e.get("/", "Subak-Clear: true", "Subak_Clear: true")
	wantHeader(t, a, "Set-Cookie", "")
	if strings.Contains(strings.ToLower(a.body), "clear") {
		t.Errorf("the backend got %s", a.body)
	}
}

func TestSubakClearReachesTheClientInNoPartOfAResponse(t *testing.T) {
	backend := plainServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Subak-Clear", "false")
		w.WriteHeader(http.StatusEarlyHints)
		w.Header().Set("Trailer", "Subak-Clear")
		io.WriteString(w, "body")
	}))
	all := ""
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{Got1xxResponse: func(code int, h textproto.MIMEHeader) error {
		all += fmt.Sprintln("status", code, h)
		return nil
	}})
	r, _ := http.NewRequestWithContext(ctx, "GET", newWebEdge(newFixture(t, 100, 100), gate.Config{Backends: to(backend)}).url.String(), nil)
	res, err := http2Client(t).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	all += fmt.Sprintln(res.Header, string(body), res.Trailer)
	if text := strings.ToLower(all); !strings.Contains(text, "status 103") || !strings.Contains(text, "body") || strings.Contains(text, "clear") {
		t.Errorf("got %s", all)
	}
}

func TestAClearedVisitorKeepsOneIdentity(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{}, keylimittest.Limit(2, policy.Source{From: policy.Clearance}))
	a := e.get("/login", e.cookie(7, time.Minute))
	wantHeader(t, a, "Set-Cookie", "session=1")
	wantHeader(t, a, "Subak-Clear", "")
	renewed := e.get("/login", e.cookie(7, 31*time.Minute)).Cookies()[1]
	wantStatus(t, e.get("/", "Cookie: subak_clearance="+renewed.Value), 429)
	wantStatus(t, e.get("/", e.cookie(8, 0)), 200)
}

func TestOnlyARefusedNavigationIsChallenged(t *testing.T) {
	e := newWebEdge(newFixture(t, 1, 1), gate.Config{})
	wantKind(t, e.get("/", navigation), "200")
	wantKind(t, e.get("/", "Accept: application/json"), "429")
	wantKind(t, send(t, "POST", e.url, "/", navigation), "429")
	wantKind(t, e.get("/", navigation, "Sec-Fetch-Mode: navigate", "Sec-Fetch-Dest: iframe", "Sec-Fetch-Site: cross-site"), "429")
	path := filepath.Join(t.TempDir(), "access.log")
	commit, _, err := e.log.Prepare(accesslog.All, path)
	if err != nil {
		t.Fatal(err)
	}
	commit()
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil) // the entry is written when this call returns
	r.Header.Set("Accept", "text/html")
	e.gate.ServeHTTP(w, r)
	e.log.Close()
	if text, _ := os.ReadFile(path); !strings.Contains(string(text), `"challenged":true`) {
		t.Errorf("the access log has %s", text)
	}

	a := e.get("/", navigation)
	wantKind(t, a, "challenge")
	wantStatus(t, a, 429)
	wantHeader(t, a, "Cache-Control", "no-store")
	wantKind(t, e.get("/", navigation, a.solved()), "200")
	wantKind(t, e.get("/", navigation, a.solved()), "429") // a second challenge would not help
	if got := metric(t, collector(e.gate), "budget_gate_challenges_total"); got != 2 {
		t.Errorf("counted %v challenges, want 2", got)
	}
}

func TestEveryNavigationIsChallengedWhileItsClassIsOverloaded(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{Wait: time.Hour})
	e.lim.Savings().SetShortage(e.now.Load(), 0b10)
	e.now.Add(int64(900 * time.Millisecond))
	wantKind(t, e.get("/", navigation), "200")
	e.lim.Savings().SetShortage(e.now.Load(), 0) // it was only a burst
	e.now.Add(int64(time.Second))
	wantKind(t, e.get("/", navigation), "200")

	e.overload()
	a := e.get("/", navigation)
	wantKind(t, a, "challenge")
	if e.counts(1).Offered != 3 || e.counts(1).Admitted != 2 {
		t.Errorf("the challenged request must count as demand: %+v", e.counts(1))
	}
	wantKind(t, e.get("/image.png"), "200")
	wantKind(t, e.get("/", navigation, a.solved()), "200")

	e.lim.Savings().SetShortage(e.now.Load(), 0)
	e.now.Add(int64(time.Second))
	wantKind(t, e.get("/", navigation), "challenge")
	e.now.Add(int64(time.Second))
	wantKind(t, e.get("/", navigation), "200")
}

func TestNobodyIsChallengedUnlessAClearanceHelps(t *testing.T) {
	low := gate.Target{Budget: "origin", Class: "low"}
	for name, cfg := range map[string]gate.Config{
		"the same class":    {Rules: []gate.Rule{{Match: matchspec.Match{Cleared: new(true)}, Target: low}}},
		"another path":      {Rules: []gate.Rule{{Match: matchspec.Match{Cleared: new(true), Path: "/shop/*"}, Target: gate.Target{Budget: "origin", Class: "high"}}}},
		"denied if cleared": {Rules: []gate.Rule{{Match: matchspec.Match{Cleared: new(false)}, Target: low}}, OnUnknown: gate.UnknownDeny},
		"challenge is off":  {Clearance: &clearance.Config{TTL: time.Hour}},
	} {
		t.Run(name, func(t *testing.T) {
			e := newWebEdge(newFixture(t, 100, 1), cfg)
			e.overload()
			wantKind(t, e.get("/", navigation), "200")
			wantKind(t, e.get("/", navigation), "429")
		})
	}
	t.Run("a limit for every client", func(t *testing.T) {
		e := newWebEdge(newFixture(t, 100, 100), gate.Config{}, keylimittest.Limit(1, policy.Source{From: policy.Client}))
		e.overload()
		wantKind(t, e.get("/", navigation), "challenge")
		wantKind(t, e.get("/"), "200") // the challenge has not used the key's limit
		wantKind(t, e.get("/", navigation), "429")
	})
	t.Run("shadow mode", func(t *testing.T) {
		w := newFixture(t, 100, 100)
		shadow(w)
		w.overload()
		wantKind(t, newWebEdge(w, gate.Config{}).get("/", navigation), "200")
	})
}

func TestAKeysOverloadedClassChallengesWithoutQueueing(t *testing.T) {
	site := keylimittest.Limit(0, policy.Source{From: policy.Host})
	site.Default.Amounts = []policy.Amount{{Units: 4, Period: time.Second}}
	site.Classes = []policy.Class{{Name: "cleared", Reserve: policy.Whole / 2, Matches: []policy.Match{{Cleared: new(true)}}}, {Name: "other", Reserve: policy.Whole / 2}}
	// The clock stands still, so a request that queued would wait for the entire hour.
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{Wait: time.Hour}, site)
	a := e.get("/", navigation)
	for wantKind(t, a, "200"); a.StatusCode == 200; {
		a = e.get("/", navigation)
	}
	wantKind(t, a, "challenge")
	wantKind(t, e.get("/", navigation, a.solved()), "200")
	wantKind(t, e.get("/", navigation, "Host: calm.example"), "200")
}

func TestEachClearanceIsATenantAndOthersFallBackToTheirAddress(t *testing.T) {
	w := newFixture(t, 100, 100)
	w.lim = enforce.NewLimiter(enforce.LimiterConfig{Classes: 2, Burst: time.Second, Tenants: []enforce.TenantConfig{{}, {Rate: allocator.Unit, Keys: 64}}}, 0)
	w.limits[0].Limiter = w.lim
	setMicro(w, 100*allocator.Unit)
	w.now.Add(int64(time.Minute))
	e := newWebEdge(w, gate.Config{Rules: []gate.Rule{}, Tenant: charging.TenantSource{Client: true, Clearance: true}})
	for _, who := range []string{e.cookie(1, 0), e.cookie(2, 0), "X-Forwarded-For: 127.0.0.1", "X-Forwarded-For: 127.0.0.2"} {
		wantKind(t, e.get("/a", who), "200")
		wantKind(t, e.get("/b", who), "429")
	}
	a := e.get("/c", navigation)
	wantKind(t, a, "challenge")
	wantKind(t, e.get("/c", navigation, a.solved()), "200")
	wantKind(t, e.get("/d", navigation, a.solved()), "429")
}

func TestEveryKindOfCheckSeesTheClearanceAndGivesThePage(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{Check: gate.Check{Enabled: true, RefusalStatus: 403}})
	const nginx, traefik = "X-Original-URI: /a", "X-Forwarded-Uri: /a"
	offered, _, _ := strings.Cut(e.get("/v1/check", nginx).Header.Get("X-Subak-Set-Cookie"), ";")
	e.overload()
	a := e.get("/v1/check", nginx, navigation, "Cookie: "+offered)
	wantStatus(t, a, 200)
	wantHeader(t, a, "X-Subak-Set-Cookie", "")

	a = e.get("/v1/check", nginx, navigation)
	wantKind(t, a, "403")
	wantHeader(t, a, "X-Subak-Status", "429")
	fetched := e.get("/v1/check/page?" + a.Header.Get("X-Subak-Page"))
	wantKind(t, fetched, "challenge")
	wantKind(t, e.get("/v1/check", nginx, navigation, fetched.solved()), "200")
	wantKind(t, e.get(`/v1/check/page?retry.1"><b>`), "404")

	a = e.get("/v1/check", traefik, navigation)
	wantKind(t, a, "challenge")
	wantKind(t, e.get("/v1/check", traefik, navigation, a.solved()), "200")
	wantKind(t, e.get("/v1/check", traefik, navigation, "X-Forwarded-Method: POST"), "200")

	ask := func(header string) response {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/", strings.NewReader("192.0.2.7\nGET\n/a\nexample.com\n"+navigation+"\n"+header))
		r.Header.Set("Content-Type", "application/octet-stream")
		e.gate.ServeAsk(w, r, gate.OwnProxy, true)
		return response{w.Result(), w.Body.String()}
	}
	a = ask("")
	wantKind(t, a, "challenge")
	wantKind(t, ask(a.solved()), "200")
}

func TestAPublicCheckPathOffersNoCookie(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{Check: gate.Check{Enabled: true}, Backends: to(mustURL("http://127.0.0.1:1"))})
	a := e.get("/v1/check")
	wantStatus(t, a, 200)
	wantHeader(t, a, "X-Subak-Set-Cookie", "")
}

func TestPagesShowNeitherTheLimitNorTheRequest(t *testing.T) {
	e := newWebEdge(newFixture(t, 0, 0), gate.Config{RefusalPage: true, Debug: true})
	const target = `/"><marquee>?</script><marquee>`
	for _, c := range []struct{ method, header, want string }{
		{"GET", "Referer: <marquee>", "challenge"}, {"GET", e.cookie(1, 0), "retry"}, {"POST", "Content-Length: 0", "resend"},
	} {
		_, r := raw(t, e.url, fmt.Sprintf("%s %s HTTP/1.1\nHost: 127.0.0.1\n%s\n%s\n\n", c.method, target, navigation, c.header))
		res, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(res.Body)
		wantKind(t, response{res, string(body)}, c.want)
		if found := regexp.MustCompile(`(?i)marquee|127\.0|origin|\b(high|low)\b|ratelimit`).FindString(fmt.Sprint(res.Header) + string(body)); found != "" || res.Header.Get("Retry-After") == "" {
			t.Errorf("%s has %q, and the headers %v", c.want, found, res.Header)
		}
	}
	wantKind(t, e.get("/", navigation, "X-Forwarded-For: <marquee>", "Host: a'b(c)"), "400")
	if a := e.get("/"); !strings.Contains(a.body, `"class":"low"`) || a.Header.Get("RateLimit") == "" {
		t.Errorf("an API client got %v %s", a.Header, a.body)
	}
}

func TestABusyListenerSendsTheOperatorsRefusalPage(t *testing.T) {
	entered, release := make(chan bool), make(chan bool)
	backend := serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { entered <- true; <-release }))
	u := serve(t, newFixture(t, 100, 100).gate(gate.Config{Backends: to(backend), RefusalPage: true, RefusalHTML: "<h1>Ours</h1>", Limits: gate.Limits{InFlight: 1}}))
	raw(t, u, "GET / HTTP/1.1\nHost: a\n\n")
	<-entered
	defer close(release)
	a := send(t, "GET", u, "/", navigation)
	wantKind(t, a, "retry")
	if a.StatusCode != 503 || !strings.HasPrefix(a.body, "<h1>Ours</h1>") {
		t.Errorf("got %d: %s", a.StatusCode, a.body)
	}
	wantKind(t, send(t, "GET", u, "/"), "503")
}

// BenchmarkChallenge compares a challenge with a refusal on one loopback connection. cpu-ns/op includes
// the client, and depends less on the machine's load than ns/op.
func BenchmarkChallenge(b *testing.B) {
	for _, c := range [][2]string{{"refusal", "Accept: */*"}, {"challenge", navigation}} {
		b.Run(c[0], func(b *testing.B) {
			conn, err := net.Dial("tcp", newWebEdge(newFixture(b, 1, 0), gate.Config{}).url.Host)
			if err != nil {
				b.Fatal(err)
			}
			defer conn.Close()
			request, r := []byte("GET / HTTP/1.1\r\nHost: example.com\r\n"+c[1]+"\r\n\r\n"), bufio.NewReaderSize(conn, 16<<10)
			conn.Write(request)
			res, err := http.ReadResponse(r, nil)
			if err != nil {
				b.Fatal(err)
			}
			io.Copy(io.Discard, res.Body)
			b.ReportAllocs()
			before := usedCPU()
			for b.Loop() {
				conn.Write(request)
				skipHead(r)
				r.Discard(int(res.ContentLength))
			}
			b.ReportMetric(float64(usedCPU()-before)/float64(b.N), "cpu-ns/op")
			b.ReportMetric(float64(res.ContentLength), "body-B")
		})
	}
}
