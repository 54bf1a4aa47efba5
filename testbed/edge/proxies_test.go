//go:build edge

package edge

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

const (
	proxiedCap  = 20 // requests/s for each host
	proxiedHost = "shop.example"
	// proxiedNodes needs the fields of the listener.
	proxiedNodes = `
nodes: [{name: ams}, {name: fra}]
listeners: [{name: web, listen: "$LISTENER", %s}]
`
)

// proxiedSite is a real proxy in front of an origin, connected to one of two nodes.
type proxiedSite struct {
	*fleet.Fleet
	t      *testing.T
	node   *fleet.Node
	origin string
	// The proxy listens at plain, and with TLS at secure.
	plain, secure string
}

func newProxiedSite(t *testing.T, p proxySetup, listener, firstClass string) *proxiedSite {
	return startProxiedSite(t, p, listener, fmt.Sprintf(guestLimit, proxiedCap, firstClass), newGuestOrigin(t))
}

func startProxiedSite(t *testing.T, p proxySetup, listener, limits, origin string) *proxiedSite {
	f := fleet.New(t, fmt.Sprintf(proxiedNodes, p.listener+listener)+limits)
	f.Patience = 20 * time.Second
	f.Start(fleet.Options{Flags: []string{"--bootstrap"}}, "ams", "fra")
	f.AwaitCounting(f.Running()...)
	s := &proxiedSite{Fleet: f, t: t, node: f.Node("ams"), origin: origin, plain: f.FreeAddress(), secure: f.FreeAddress()}
	p.start(s)
	newGuest(t, "ready.example").awaitPage(f, "the proxy serves", s.url("/"), guestResponse.served)
	return s
}

func (s *proxiedSite) url(path string) string { return "http://" + s.plain + path }

// flood sends the host ten times its cap from the visitors' own address, until stop is called. stop
// checks that the origin got no more than the cap and a burst of it.
func (s *proxiedSite) flood() (sent *fleet.Admissions, stop func()) {
	sent, client := &fleet.Admissions{}, newGuest(s.t, proxiedHost).client
	end := fleet.Pace(s.t, 10*proxiedCap, 16, func(int) { sent.Get(client, s.url("/"), nil) })
	s.Await("the flood is refused", func() bool { return sent.Refused() > proxiedCap })
	return sent, func() {
		end()
		sent.CheckBound(s.t, proxiedCap, proxiedCap+1)
	}
}

// wantServed checks that the visitor gets every page, at less than the rate that its class reserves.
func (s *proxiedSite) wantServed(who string, g guest, headers ...string) {
	s.t.Helper()
	for i := range 8 {
		if r := g.navigate(s.url("/"), headers...); !r.served() {
			s.t.Errorf("page %d of %s: %v", i, who, r)
		}
		time.Sleep(time.Second / 8)
	}
}

func TestVisitorsAreClearedBehindProxies(t *testing.T) {
	ownPage := "<h1>Our own page</h1>" + strings.Repeat("x", 12<<10-30) // near the largest size that HAProxy can send
	for _, p := range proxySetups() {
		t.Run(p.name, func(t *testing.T) {
			file := fleet.NewMachine(t, "pages", nil).Write(t, "busy.html", ownPage)
			s := newProxiedSite(t, p, fmt.Sprintf(", clearance: {challenge: true}, refusal_page: %q", file), "{cleared: true}")
			stranger := newGuest(t, proxiedHost)
			s.checkCalm(stranger)
			cleared := map[string]guest{}
			s.checkLogin(p, stranger)
			if !p.ignoresClear {
				cleared["a visitor who has logged in"] = stranger.loggedIn(s.Fleet, s.url(""))
			}

			_, stop := s.flood()
			cleared["a visitor who has solved the challenge"] = stranger.solved(s.Fleet, s.url(""))
			for who, g := range cleared {
				s.wantServed(who, g)
				g.withEditedCookie().awaitPage(s.Fleet, "an edited cookie is challenged", s.url("/"), guestResponse.challenged)
			}
			foreign := newGuest(t, "other.example")
			if r := foreign.navigate(s.url("/")); !r.served() {
				t.Errorf("another host gets %v", r)
			}
			if !p.ignoresClear {
				stranger.cookie = foreign.loggedIn(s.Fleet, s.url("")).cookie
				stranger.awaitPage(s.Fleet, "another host's cookie is challenged", s.url("/"), guestResponse.challenged)
			}
			s.checkRefusals(newGuest(t, proxiedHost), ownPage)
			stop()
		})
	}
}

func (s *proxiedSite) checkCalm(g guest) {
	for _, headers := range [][]string{nil, {"Subak-Clear: true"}} {
		r := g.navigate(s.url("/"), headers...)
		if r.status != http.StatusOK || r.body != guestOriginText || len(r.header["Set-Cookie"]) > 0 || !slices.Equal(r.header["Cache-Control"], []string{"max-age=600"}) {
			s.t.Errorf("in calm, with the headers %q, want the origin's page unchanged; got %v", headers, r)
		}
		s.wantNoInternalHeaders(r)
	}
}

func (s *proxiedSite) wantNoInternalHeaders(r guestResponse) {
	s.t.Helper()
	for name := range r.header {
		if strings.Contains(name, "Subak") {
			s.t.Errorf("the client gets the header %s: %v", name, r)
		}
	}
}

func (s *proxiedSite) checkLogin(p proxySetup, g guest) {
	r := g.navigate(s.url("/login"))
	s.wantNoInternalHeaders(r)
	if p.ignoresClear {
		return
	}
	if c := r.granted(); c == nil || c.Secure || !slices.Contains(r.header["Set-Cookie"], "session=1") || !slices.Contains(r.header["Cache-Control"], "private, no-store") {
		s.t.Errorf("a login must set both cookies, and must not be cached; got %v", r)
	}
	if r := g.loggedIn(s.Fleet, s.url("")).navigate(s.url("/login")); !slices.Equal(r.header["Set-Cookie"], []string{"session=1"}) {
		s.t.Errorf("a second login needs no clearance; got %v", r)
	}
	if r := g.navigate(s.url("/old-login")); r.granted() == nil {
		s.t.Errorf("a login that the proxy rewrites sets no clearance: %v", r)
	}
	if r := g.navigate("https://" + s.secure + "/login"); r.granted() == nil || !r.granted().Secure {
		s.t.Errorf("a login over TLS must set a Secure cookie; got %v", r)
	}
}

// checkRefusals checks what an uncleared client gets during a flood.
func (s *proxiedSite) checkRefusals(g guest, ownPage string) {
	r := g.awaitPage(s.Fleet, "a client with its own Subak-Clear is challenged", s.url("/login"), guestResponse.challenged, "Subak-Clear: true")
	policy := r.header["Content-Security-Policy"]
	if len(policy) != 1 || !strings.Contains(policy[0], "script-src 'sha256-") || r.granted() != nil ||
		!strings.HasPrefix(r.header.Get("Content-Type"), "text/html") || r.header.Get("Cache-Control") != "no-store" {
		s.t.Errorf("a browser could not run this challenge: %v", r)
	}
	refusal := func(method, accept string) (r guestResponse) {
		s.Await(method+" is refused", func() bool { r = g.send(method, s.url("/"), "Accept: "+accept); return !r.served() })
		if r.status != http.StatusTooManyRequests || r.header.Get("Retry-After") == "" {
			s.t.Errorf("%s for %s gets %v", method, accept, r)
		}
		return r
	}
	if r := refusal(http.MethodPost, "text/html"); !strings.HasPrefix(r.body, ownPage+`<script data-token="resend.`) || !strings.HasSuffix(r.body, "</script>") {
		s.t.Errorf("a form gets %v, want the refusal page with the script that clears the visitor", r)
	}
	if r := refusal(http.MethodGet, "application/json"); strings.Contains(r.header.Get("Content-Type"), "html") {
		s.t.Errorf("an API call gets a page: %v", r)
	}
}

// With quotas, a proxy caches refusals. The flood and the visitor differ only in what the class matches.
func TestACachedRefusalOfTheFloodSparesOtherClasses(t *testing.T) {
	for _, p := range proxySetups() {
		if p.listener != proxyWithQuotas || strings.Contains(p.name, "current") {
			continue
		}
		for match, header := range map[string]string{"{header: {X-Plan: paid}}": "X-Plan: paid", "{cookie: {plan: paid}}": "Cookie: plan=paid"} {
			t.Run(p.name+"/"+header, func(t *testing.T) {
				s := newProxiedSite(t, p, ", trusted_peers: [127.0.0.0/8]", match)
				sent, stop := s.flood()
				s.wantServed("a visitor of the first class", newGuest(t, proxiedHost), header)
				stop()
				asked, _ := s.node.Metric(`budget_key_requests_total{limit="site",result="refused"`)
				t.Logf("the node has refused %.0f of %d", asked, sent.Refused())
				if asked == 0 || int(asked) >= sent.Refused() {
					t.Error("the proxy has cached no refusal")
				}
			})
		}
	}
}
