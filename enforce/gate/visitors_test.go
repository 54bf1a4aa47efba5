package gate_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// These tests are about visitors who are already on a site, or who use several of its hosts. In
// newFixture(t, 100, 0), only cleared requests pass.

var puzzleToken = regexp.MustCompile(`"(?:challenge|resend\.\d+)\.([0-9a-f]{64})\.3600(?:\.([0-9a-f]{40})\.(\d+))?"`)

// solution returns the Cookie headers that the script in a response stores, for its host and its site.
func solution(t *testing.T, a response) (host, site string) {
	t.Helper()
	m := puzzleToken.FindStringSubmatch(a.body)
	if m == nil {
		t.Fatalf("got no puzzle: %d %.300s", a.StatusCode, a.body)
	}
	proof := clearance.Solve(m[1])
	if m[2] != "" {
		site = fmt.Sprintf("Cookie: subak_proof_%s=%s.%s", m[2][:8], m[2], proof)
	}
	return "Cookie: subak_proof=" + proof, site
}

// listing returns a generous limit per host with classes, which lists these names.
func listing(name string, lines ...string) policy.Limit {
	l := keylimittest.Limit(0, policy.Source{From: policy.Host})
	l.Name, l.Keys = name, map[string]policy.Allowed{}
	l.Default.Amounts = []policy.Amount{{Units: 1000, Period: time.Second}}
	l.Classes = []policy.Class{{Name: "cleared", Reserve: policy.Whole / 2, Matches: []policy.Match{{Cleared: new(true)}}}, {Name: "other", Reserve: policy.Whole / 2}}
	for _, line := range lines {
		l.Keys[line] = l.Default
	}
	return l
}

func TestTheRefusalOfAFormClearsItsVisitor(t *testing.T) {
	for _, own := range []string{"", "<h1>Ours</h1>"} {
		e := newWebEdge(newFixture(t, 100, 1), gate.Config{RefusalPage: true, RefusalHTML: own})
		e.overload()
		wantStatus(t, send(t, "POST", e.url, "/", navigation), 200) // a form is never refused while a token is free
		a := send(t, "POST", e.url, "/", navigation)
		cookie, _ := solution(t, a)
		wantStatus(t, a, 429)
		if !strings.HasPrefix(a.body, own) || strings.Contains(a.body, "reload") {
			t.Errorf("got %s", a.body)
		}
		wantStatus(t, send(t, "POST", e.url, "/", navigation, cookie), 200)
	}
	off := newWebEdge(newFixture(t, 100, 1), gate.Config{RefusalPage: true, Clearance: &clearance.Config{TTL: time.Hour}})
	off.get("/")
	wantKind(t, send(t, "POST", off.url, "/", navigation), "static")
}

func TestAProxyCanFetchThePageOfAFormAtASite(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 1), gate.Config{RefusalPage: true, Check: gate.Check{Enabled: true}}, listing("site", "*.shop.example"))
	check := func(host, cookie string) response {
		return e.get("/v1/check", "X-Original-URI: /order", "X-Original-Method: POST", "Host: "+host, navigation, cookie)
	}
	check("www.shop.example", "Cookie: a=b")
	_, site := solution(t, e.get("/v1/check/page?"+check("www.shop.example", "Cookie: a=b").Header.Get("X-Subak-Page")))
	wantStatus(t, check("api.shop.example", site), 200)
}

func TestAClearanceInUseIsRenewedWithItsIdentity(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{}, keylimittest.Limit(2, policy.Source{From: policy.Clearance}))
	for _, cookie := range []string{"Cookie: a=b", e.cookie(1, 29*time.Minute), e.cookie(2, 61*time.Minute)} {
		wantHeader(t, e.get("/", cookie), "Set-Cookie", "")
	}
	a := e.get("/", e.cookie(7, 31*time.Minute))
	wantHeader(t, a, "Cache-Control", "private, no-store")
	if len(a.Cookies()) != 1 {
		t.Fatalf("got the cookies %v", a.Cookies())
	}
	renewed := "Cookie: subak_clearance=" + a.Cookies()[0].Value
	wantHeader(t, e.get("/", renewed), "Set-Cookie", "")
	wantStatus(t, e.get("/", renewed), 429)

	byBackend := newWebEdge(newFixture(t, 100, 100), gate.Config{Clearance: &clearance.Config{TTL: time.Hour}})
	wantHeader(t, byBackend.get("/", byBackend.cookie(7, 31*time.Minute)), "Set-Cookie", "")
}

func TestAnApplicationGetsAClearanceFromAScript(t *testing.T) {
	const script = "/.well-known/subak/clear.js?1"
	e := newWebEdge(newFixture(t, 100, 1), gate.Config{})
	e.get("/")
	wantStatus(t, e.get("/"), 429)
	a := e.get(script)
	wantStatus(t, a, 200)
	wantHeader(t, a, "Cache-Control", "no-store")
	cookie, _ := solution(t, a)
	wantStatus(t, e.get("/", cookie), 200)
	if a := e.get(script, cookie); a.StatusCode != 200 || a.body != "" {
		t.Errorf("a cleared visitor got %d: %.100s", a.StatusCode, a.body)
	}
	off := newWebEdge(newFixture(t, 100, 100), gate.Config{Clearance: &clearance.Config{TTL: time.Hour}})
	if a := off.get(script); puzzleToken.MatchString(a.body) {
		t.Error("a listener without the challenge sends a puzzle")
	}
}

func TestHostsShareAClearanceOnlyUnderOneLine(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 1), gate.Config{},
		listing("site", "*.shop.example", "own.shop.example", "*.own.shop.example"), listing("second", "apart.shop.example"))
	login := e.get("/login", "Host: www.shop.example", "X-Forwarded-Proto: https").Cookies()
	if len(login) != 3 || login[1].Domain != "" || login[2].Domain != "shop.example" {
		t.Fatalf("a login sets %v", login)
	}
	_, solved := solution(t, e.get("/", "Host: www.shop.example", navigation))
	for _, cookie := range []string{solved, "Cookie: " + login[2].Name + "=" + login[2].Value} {
		for host, want := range map[string]int{
			"static.shop.example": 200, "a.b.shop.example": 200,
			"own.shop.example": 429, "a.own.shop.example": 429, "apart.shop.example": 429, "shop.example": 429, "other.example": 429,
		} {
			if got := e.get("/", "Host: "+host, cookie).StatusCode; got != want {
				t.Errorf("%s with %s: got %d, want %d", host, cookie, got, want)
			}
		}
		wantStatus(t, e.get("/", "Host: static.shop.example", "X-Forwarded-For: 192.0.2.7", cookie), 429)
	}
	for _, host := range []string{"own.shop.example", "a.own.shop.example"} {
		_, cookie := solution(t, e.get("/", "Host: "+host, navigation))
		wantStatus(t, e.get("/", "Host: www.shop.example", cookie), 429)
	}
	if _, site := solution(t, e.get("/", "Host: other.example", navigation)); site != "" {
		t.Errorf("an unlisted host shares %s", site)
	}
}

func TestANetworkHasOneCountAtAllHostsOfALine(t *testing.T) {
	network := keylimittest.Limit(3, policy.Source{From: policy.Client}, policy.Source{From: policy.Host})
	network.Match.Cleared = new(true)
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{}, listing("site", "*.shop.example"), network)
	status := func(host string) int {
		cookie := e.get("/login", "Host: "+host).Cookies()[1]
		return e.get("/", "Host: "+host, "Cookie: "+cookie.Name+"="+cookie.Value).StatusCode
	}
	for i, want := range []int{200, 200, 200, 429} {
		if got := status(fmt.Sprintf("h%d.shop.example", i)); got != want {
			t.Errorf("host %d: got %d, want %d", i, got, want)
		}
	}
	if got := status("other.example"); got != 200 {
		t.Errorf("another site: got %d", got)
	}
}

func TestABackendGetsNoneOfSubaksCookies(t *testing.T) {
	backend := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "%q", r.Header["Cookie"]) }))
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{Backends: to(backend)})
	for cookie, want := range map[string]string{
		e.cookie(1, 0): `[]`, e.cookie(1, 2*time.Hour) + "; cart=1; __Host-subak_proof=x": `["cart=1"]`,
	} {
		for _, via := range []string{"Accept: */*", "Via: 1.1 cache"} {
			if got := e.get("/", cookie, via).body; got != want {
				t.Errorf("%s: the backend got %s, want %s", cookie, got, want)
			}
		}
	}
}

func TestWithoutHeadersARefusalNamesNoAmount(t *testing.T) {
	e := newWebEdge(newFixture(t, 100, 100), gate.Config{Headers: answer.Off}, keylimittest.Limit(1, policy.Source{From: policy.Host}))
	e.get("/")
	a := e.get("/")
	wantStatus(t, a, 429)
	if regexp.MustCompile(`1/|"limit"`).MatchString(a.body) || !strings.Contains(a.body, "over its limit in") || !strings.Contains(a.body, `"retry_after":`) {
		t.Errorf("got %s", a.body)
	}
}

// floodLimit makes /limited a flooded limit, whose bucket is empty.
func (s *site) floodLimit() {
	var conns []*http.ClientConn
	for range 150 {
		conns = append(conns, s.connect("192.0.2.1", "", false))
	}
	s.flood(conns, 1, "/limited", 200*time.Millisecond)
}

// refusalsUntilClosed sends requests for a host until the connection ends. None may wait.
func (s *site) refusalsUntilClosed(c *http.ClientConn, host string, most int) (refused int) {
	s.t.Helper()
	for began := time.Now(); refused < most; {
		r, _ := http.NewRequest(http.MethodGet, "http://"+host+"/limited", nil)
		res, err := c.RoundTrip(r)
		if err != nil {
			break
		}
		io.Copy(io.Discard, res.Body)
		res.Body.Close()
		if res.StatusCode == http.StatusTooManyRequests {
			refused++
		}
		s.metric("connections_paused")
		if time.Since(began) > 0 {
			s.t.Fatalf("the connection was paused after %d refusals", refused)
		}
	}
	return refused
}

func TestAVisitorsConnectionThatCancelsItsRefusalsIsPausedAfterAll(t *testing.T) {
	withSite(t, gate.Config{Limits: gate.Limits{Refusals: 1}}, func(s *site) {
		c := s.connect("192.0.2.1", "", true)
		s.timeFor(c, 2, "/busy", http.StatusTooManyRequests)
		time.Sleep(time.Second)
		s.timeFor(s.connect("192.0.2.2", "", true), 100, "/limited", 200)
		// Each request is cancelled in the queue, and so gets no response that could close the connection.
		for range 400 {
			ctx, cancel := context.WithTimeout(s.t.Context(), time.Microsecond)
			statusOn(ctx, c, "/queued")
			cancel()
		}
		if s.metric("connections_paused") == 0 && c.Available() > 0 {
			t.Error("the connection is neither paused nor closed")
		}
	})
}
