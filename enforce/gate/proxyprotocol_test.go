package gate_test

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/gate"
)

const (
	proxyV1 = "PROXY TCP4 203.0.113.7 192.0.2.1 4711 443\r\n"
	proxyV2 = "\r\n\r\n\x00\r\nQUIT\n"
	// The same addresses and ports as in proxyV1, in the binary encoding of version 2.
	proxyV2Addresses = "\xcb\x00\x71\x07\xc0\x00\x02\x01\x12\x67\x01\xbb"
)

func echoPeer(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.RemoteAddr) }

// peerSeen returns the body of a 200, or else the status or "closed".
func peerSeen(r *bufio.Reader) string {
	res, err := http.ReadResponse(r, nil)
	if err != nil {
		return "closed"
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	if res.StatusCode == http.StatusOK {
		return string(body)
	}
	return res.Status
}

func TestOnlyAListedLoadBalancerNamesTheClientAndItMust(t *testing.T) {
	for _, tc := range []struct{ name, from, header, want string }{
		{"version 1", "127.0.0.0/8", proxyV1, "203.0.113.7:4711"},
		{"IPv6", "127.0.0.0/8", "PROXY TCP6 2001:db8::7 2001:db8::1 4711 443\r\n", "[2001:db8::7]:4711"},
		{"version 2", "127.0.0.0/8", proxyV2 + "\x21\x11\x00\x0c" + proxyV2Addresses, "203.0.113.7:4711"},
		{"with padding", "127.0.0.0/8", proxyV2 + "\x21\x11\x01\x0f" + proxyV2Addresses + "\x04\x01\x00" + strings.Repeat("\x00", 256), "203.0.113.7:4711"},
		{"its own check", "127.0.0.0/8", proxyV2 + "\x20\x11\x00\x0c" + proxyV2Addresses, "127.0.0.1:"},
		{"unknown client", "127.0.0.0/8", "PROXY UNKNOWN\r\n", "127.0.0.1:"},
		{"no header", "127.0.0.0/8", "", "closed"},
		{"a bad address", "127.0.0.0/8", "PROXY TCP4 x 192.0.2.1 4711 443\r\n", "closed"},
		{"a client's second header", "127.0.0.0/8", proxyV1 + proxyV1, "400"},
		{"a stranger", "10.0.0.0/8", "", "127.0.0.1:"},
		{"a stranger's header", "10.0.0.0/8", proxyV1, "400"},
	} {
		for _, checks := range []bool{false, true} {
			u, _ := serveWith(t, gate.Config{ProxyProtocolFrom: prefixes(tc.from), Check: gate.Check{Enabled: checks}}, http.HandlerFunc(echoPeer))
			_, r := rawBytes(t, u, tc.header+plainCheck)
			if got := peerSeen(r); !strings.HasPrefix(got, tc.want) {
				t.Errorf("%s, checks %v: got %q, want %q", tc.name, checks, got, tc.want)
			}
		}
	}
}

func TestASilentOrSlowLoadBalancerHoldsNobodyUp(t *testing.T) {
	files, pool := certificate(t)
	cfg := gate.Config{Name: "edge", ProxyProtocolFrom: prefixes("127.0.0.0/8"), TLS: files, Limits: gate.Limits{HeaderTimeout: time.Hour}}
	u, srv := serveWith(t, cfg, http.HandlerFunc(echoPeer))
	silent, _ := rawBytes(t, u, "")
	slow, _ := rawBytes(t, u, proxyV1[:20])
	quick, _ := rawBytes(t, u, "")
	for _, step := range []struct {
		c    net.Conn
		rest string
	}{{quick, proxyV1}, {slow, proxyV1[20:]}} {
		io.WriteString(step.c, step.rest)
		c := tls.Client(step.c, &tls.Config{RootCAs: pool, ServerName: "127.0.0.1"})
		io.WriteString(c, plainCheck)
		if got := peerSeen(bufio.NewReader(c)); got != "203.0.113.7:4711" {
			t.Errorf("got %q", got)
		}
	}
	silent.Close()
	rawBytes(t, u, plainCheck)
	waitFor(t, func() bool { return metric(t, serverCollector(srv), "budget_gate_proxy_protocol_failures_total") > 0 })
	wantOpen(t, srv, 2)
	if got := metric(t, serverCollector(srv), "budget_gate_proxy_protocol_failures_total"); got != 1 {
		t.Errorf("%v failures; a health check that only connects is none", got)
	}
}

func TestAProxyHeaderHasTheHeaderTimeout(t *testing.T) {
	cfg := gate.Config{ProxyProtocolFrom: prefixes("127.0.0.0/8"), Limits: gate.Limits{HeaderTimeout: 20 * time.Millisecond}}
	u, _ := serveWith(t, cfg, http.HandlerFunc(echoPeer))
	for _, text := range []string{"", proxyV1[:20], proxyV2} {
		c, r := rawBytes(t, u, text)
		c.SetReadDeadline(time.Now().Add(generous))
		if b, err := io.ReadAll(r); err != nil || len(b) > 0 {
			t.Errorf("after %q: %q, %v", text, b, err)
		}
	}
}
