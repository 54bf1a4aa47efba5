//go:build edge

package edge

import (
	"crypto/tls"
	"fmt"
	"image"
	"image/png"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/browser"
)

const (
	shopPictures = 12
	shopCap      = 50 // per second, for all hosts of the shop together
	// shopBalancer is the address from which the tests send for clients in other networks. The browser
	// connects directly, so its connections can be paused.
	shopBalancer = "127.0.1.1"
)

// shop is three nodes with the file of subak init --job edge, in front of a small shop. Its pages are on
// www, its pictures on static and its calls on api, each at another node. Another site takes the payment.
type shop struct {
	t                     *testing.T
	fleet                 *fleet.Fleet
	nodes                 []*fleet.Node
	www, static, api, pay string // base URLs
	client                *http.Client
	refused               atomic.Int64 // requests of the floods
	orders                atomic.Int64
}

func startShop(t *testing.T, ttl string) *shop {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(shopBalancer)}}
	transport := &http.Transport{DialContext: dialer.DialContext, MaxIdleConnsPerHost: 256, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	s := &shop{t: t, client: &http.Client{Transport: transport, Timeout: time.Minute}}
	origin, pay := httptest.NewUnstartedServer(http.HandlerFunc(s.serveOrigin)), httptest.NewUnstartedServer(http.HandlerFunc(s.servePayment))
	t.Cleanup(origin.Close)
	t.Cleanup(pay.Close)
	t.Cleanup(transport.CloseIdleConnections)
	s.fleet = fleet.NewCluster(t, "", "a", "b", "c")
	s.fleet.Patience = browser.Wait
	file := initEdge(t, origin.Listener.Addr().String(), fmt.Sprintf("*.shop.example,%[1]d/s\nown.shop.example,%[1]d/s\n*.co.uk,%[1]d/s\n", shopCap))
	file += fmt.Sprintf("    tls: {cert_file: %[1]q, key_file: %[1]q}\n    trusted_hops: 1\n    trusted_peers: [%s/32]\n", certificateFile(s.fleet), shopBalancer)
	s.fleet.Config, s.nodes = strings.ReplaceAll(file, "ttl: 1h", "ttl: "+ttl), s.fleet.Nodes()
	s.www, s.static, s.api = s.url(0, "www.shop.example"), s.url(1, "static.shop.example"), s.url(2, "api.shop.example")
	s.pay = "https://" + strings.Replace(pay.Listener.Addr().String(), "127.0.0.1", "pay.example", 1)
	origin.Start()
	pay.StartTLS()
	s.fleet.Bootstrap()
	for i := range s.nodes {
		s.fleet.Await("a node serves", func() bool {
			return s.get(i, "www.shop.example", "192.0.2.1", "/", navigationHeader).status == http.StatusOK
		})
	}
	return s
}

func (s *shop) url(node int, host string) string {
	return "https://" + strings.Replace(s.nodes[node].Listener, "127.0.0.1", host, 1)
}

// shopScript is the application. It handles a refusal as docs/reference/clearance.md advises.
const shopScript = `<script>
let imports = 0;
const call = () => fetch("%s/cart", {method: "POST", credentials: "include"}).then((r) => r.ok, () => false);
async function addToCart() {
  if (await call()) return true;
  imports++;
  await import("/.well-known/subak/clear.js?" + Date.now());
  return call();
}
</script>`

func (s *shop) serveOrigin(w http.ResponseWriter, r *http.Request) {
	if cookies := r.Header.Get("Cookie"); strings.Contains(cookies, "subak") {
		s.t.Errorf("the origin got the cookies %s", cookies)
	}
	w.Header().Set("Cache-Control", "no-cache")
	const head = `<!doctype html><link rel="icon" href="data:,"><title>%s</title>`
	switch route := r.Method + " " + r.URL.Path; route {
	case "GET /":
		fmt.Fprintf(w, head+shopScript+`<a href="/checkout">Check out</a>`, "shop", s.api)
		for i := range shopPictures {
			fmt.Fprintf(w, `<img src="%s/%d.png">`, s.static, i)
		}
	case "POST /cart":
		w.Header().Set("Access-Control-Allow-Origin", s.www)
		w.Header().Set("Access-Control-Allow-Credentials", "true")
	case "GET /checkout":
		fmt.Fprintf(w, head+`<form method="post" action="/order"><input name="name"><button>Order</button></form>`, "checkout")
	case "POST /order":
		if name := r.FormValue("name"); name != shopperName {
			s.t.Errorf("an order has the name %q", name)
		}
		s.orders.Add(1)
		http.Redirect(w, r, s.pay, http.StatusSeeOther)
	case "POST /paid":
		fmt.Fprintf(w, head, "thanks")
	case "GET /plain":
		fmt.Fprintf(w, head, "plain")
	default:
		png.Encode(w, image.NewGray(image.Rect(0, 0, 8, 8)))
	}
}

func (s *shop) servePayment(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprintf(w, `<!doctype html><title>payment</title><form method="post" action="%s/paid"><button>Pay</button></form>`, s.www)
}

const navigationHeader = "Accept: text/html"

// get sends a request of a client at the given address, without a browser.
func (s *shop) get(node int, host, address, path string, headers ...string) guestResponse {
	g := guest{t: s.t, client: &http.Client{Transport: guestTransport{s.client.Transport, host}, Timeout: s.client.Timeout}}
	return g.send(http.MethodGet, "https://"+s.nodes[node].Listener+path, append(headers, "X-Forwarded-For: "+address)...)
}

// repeat calls send at a fixed rate, whether or not earlier calls have ended, until stop is called.
func (s *shop) repeat(rate int, send func(n int)) (stop func()) {
	const open = 200 // keeps a slow machine from piling up connections
	return fleet.Pace(s.t, float64(rate), open, send)
}

// flood sends four times the cap to the node of www.
func (s *shop) flood() (stop func()) {
	return s.repeat(4*shopCap, func(n int) {
		if s.get(0, "www.shop.example", fmt.Sprintf("172.16.%d.1", n%256), "/flood.png").status == http.StatusTooManyRequests {
			s.refused.Add(1)
		}
	})
}

// awaitRefusals waits until the floods have had n more refusals.
func (s *shop) awaitRefusals(n int64) {
	s.t.Helper()
	want := s.refused.Load() + n
	s.fleet.Await("the flood is refused", func() bool { return s.refused.Load() >= want })
}

// awaitCalm waits until a crawler has been served by every node for a second.
func (s *shop) awaitCalm() {
	s.t.Helper()
	served := 0
	s.fleet.Await("the flood is over", func() bool {
		if served++; s.get(served%len(s.nodes), "www.shop.example", "198.51.100.1", "/plain", navigationHeader).status != http.StatusOK {
			served = 0
		}
		return served == 10
	})
}
