//go:build edge

package edge

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/testbed/fleet"
)

// guest is a visitor of one site, without a browser. The tests of proxies, restarts and upgrades use it.
type guest struct {
	t      *testing.T
	client *http.Client
	cookie string // NAME=VALUE, or empty
}

func newGuest(t *testing.T, host string) guest {
	transport := &http.Transport{MaxIdleConnsPerHost: 32, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} // the proxies' certificates are self-signed
	t.Cleanup(transport.CloseIdleConnections)
	return guest{t: t, client: &http.Client{Timeout: 20 * time.Second, Transport: guestTransport{transport, host}}}
}

// guestTransport names the site's host in each request, whatever the address in the URL.
type guestTransport struct {
	http.RoundTripper
	host string
}

func (t guestTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Host = t.host
	return t.RoundTripper.RoundTrip(r)
}

// guestResponse has the status 0 if the request failed.
type guestResponse struct {
	status int
	header http.Header
	body   string
}

func (r guestResponse) String() string {
	return fmt.Sprintf("%d %v %.200q", r.status, r.header, r.body)
}

func (r guestResponse) served() bool {
	return r.status == http.StatusOK && strings.HasPrefix(r.body, guestOriginText)
}

var guestPuzzle = regexp.MustCompile(`data-token="challenge\.([0-9a-f]+)\.`)

func (r guestResponse) challenged() bool {
	return r.status == http.StatusTooManyRequests && guestPuzzle.MatchString(r.body)
}

// granted returns the clearance cookie that the response sets, or nil.
func (r guestResponse) granted() *http.Cookie {
	for _, c := range (&http.Response{Header: r.header}).Cookies() {
		if strings.HasSuffix(c.Name, clearance.GrantCookie) {
			return c
		}
	}
	return nil
}

// send makes one request. Each header has the form "Name: value".
func (g guest) send(method, url string, headers ...string) guestResponse {
	req, err := http.NewRequest(method, url, nil)
	if err != nil {
		return guestResponse{body: err.Error()}
	}
	if g.cookie != "" {
		req.Header.Set("Cookie", "theme=dark; "+g.cookie)
	}
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ": ")
		req.Header.Add(name, value)
	}
	res, err := g.client.Do(req)
	if err != nil {
		return guestResponse{body: err.Error()}
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return guestResponse{res.StatusCode, res.Header, string(body)}
}

func (g guest) navigate(url string, headers ...string) guestResponse {
	return g.send(http.MethodGet, url, append(headers, "Accept: text/html,*/*")...)
}

// awaitPage repeats a navigation until done accepts the response.
func (g guest) awaitPage(f *fleet.Fleet, what, url string, done func(guestResponse) bool, headers ...string) (r guestResponse) {
	g.t.Helper()
	accepted := false
	defer func() {
		if !accepted {
			g.t.Logf("the last response was %v", r)
		}
	}()
	f.Await(what, func() bool { r = g.navigate(url, headers...); accepted = done(r); return accepted })
	return r
}

// loggedIn returns the visitor with the cookie from a login at the site with this base URL.
func (g guest) loggedIn(f *fleet.Fleet, site string) guest {
	g.t.Helper()
	r := g.awaitPage(f, "a login is served", site+"/login", guestResponse.served)
	c := r.granted()
	if c == nil {
		g.t.Fatalf("a login sets no clearance: %v", r)
	}
	g.cookie = c.Name + "=" + c.Value
	return g
}

// solved returns the visitor with the solution of the challenge that a flooded site sends.
func (g guest) solved(f *fleet.Fleet, site string) guest {
	g.t.Helper()
	return g.withSolutionOf(g.awaitPage(f, "a navigation is challenged", site+"/", guestResponse.challenged))
}

func (g guest) withSolutionOf(r guestResponse) guest {
	g.cookie = clearance.ProofCookie + "=" + clearance.Solve(guestPuzzle.FindStringSubmatch(r.body)[1])
	return g
}

// from returns the visitor at another loopback address.
func (g guest) from(address string) guest {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}}
	transport := g.client.Transport.(guestTransport)
	transport.RoundTripper = &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}
	g.client = &http.Client{Timeout: g.client.Timeout, Transport: transport}
	return g
}

// withEditedCookie returns the visitor with another identity in the cookie.
func (g guest) withEditedCookie() guest {
	const identityAt = 16 // in hexadecimal digits
	at := strings.Index(g.cookie, "=") + 1 + identityAt
	g.cookie = g.cookie[:at] + "0123456789abcdef" + g.cookie[at+16:]
	return g
}

const guestOriginText = "origin saw Subak-Clear="

// newGuestOrigin starts an origin that clears the visitors of /login, and returns its address. Like a
// careless backend, it echoes a request's own Subak-Clear.
func newGuestOrigin(t *testing.T) string {
	return fleet.Origin(t, func(w http.ResponseWriter, r *http.Request) {
		h, own := w.Header(), r.Header.Get(clearance.Header)
		h.Set("Cache-Control", "max-age=600")
		if own != "" {
			h.Set(clearance.Header, own)
		}
		if r.URL.Path == "/login" {
			h.Set(clearance.Header, "true")
			h.Set("Set-Cookie", "session=1")
		}
		fmt.Fprint(w, guestOriginText, own)
	})
}

// guestLimit is a key limit that caps each host. Its arguments are the cap per second, and the match
// of the first class.
const guestLimit = `
key_limits:
  - name: site
    per: {host: true}
    limit: %d/s
    classes: [{name: cleared, reserve: 60%%, match: %s}, {name: uncleared, reserve: 40%%}]
`
