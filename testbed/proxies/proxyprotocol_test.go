//go:build slow && linux

package proxies

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

const tcpBalancer = `
defaults
    mode tcp
    timeout connect 30s
    timeout client 30s
    timeout server 30s
listen site
    bind %s
    server subak %s %s
`

func TestBehindATCPBalancerEachClientHasItsOwnAddress(t *testing.T) {
	for _, tc := range []struct {
		option, scheme string
		http2          bool
	}{
		{"send-proxy", "http", false},
		{"send-proxy", "https", true},
		{"send-proxy-v2 proxy-v2-options crc32c,unique-id", "https", false},
		{"send-proxy-v2", "http", true},
	} {
		t.Run(fmt.Sprint(tc), func(t *testing.T) {
			t.Parallel()
			haproxy, r := program(t, "haproxy"), prepareStage(t)
			frontendText, secure, roots := fleet.FreeAddress(t), "", x509.NewCertPool()
			if tc.scheme == "https" {
				cert, key := r.certify()
				pem, _ := os.ReadFile(cert)
				roots.AppendCertsFromPEM(pem)
				secure = fmt.Sprintf("tls: {cert_file: %q, key_file: %q},", cert, key)
			}
			r.configure(func(text string) string {
				return replaceOnce(t, text, "\nlisteners:\n", fmt.Sprintf(`
listeners:
  - {name: balanced, listen: %q, proxy_protocol_from: [127.0.0.1/32], %s backends: [{url: "http://%s"}],
     on_unknown: deny, rules: [{match: {network: [127.0.0.7/32]}, budget: origin, class: confirmed}]}
`, frontendText, secure, r.origin.addr))
			})
			r.startNode()
			r.startProxy(haproxy, "-db", "-f", r.write("haproxy.cfg", fmt.Sprintf(tcpBalancer, r.site, frontendText, tc.option+" check")))
			from := func(address string) response {
				dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}}
				tr := &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: &tls.Config{RootCAs: roots}, Protocols: new(http.Protocols)}
				defer tr.CloseIdleConnections()
				tr.Protocols.SetHTTP1(!tc.http2)
				tr.Protocols.SetHTTP2(tc.http2)
				tr.Protocols.SetUnencryptedHTTP2(tc.http2)
				a, err := request(&http.Client{Transport: tr}, "POST", tc.scheme+"://"+r.site+"/x", "hello", "X-Forwarded-For: 127.0.0.7")
				if err != nil {
					t.Fatal(err)
				}
				return a
			}
			if a := from("127.0.0.7"); !strings.HasSuffix(a.body, "/x hello for 127.0.0.7") || (a.ProtoMajor == 2) != tc.http2 {
				t.Errorf("the client of the rule gets %s %s: %s", a.Proto, a.Status, a.body)
			}
			if a := from("127.0.0.8"); a.StatusCode != http.StatusForbidden {
				t.Errorf("another client gets %s: %s", a.Status, a.body)
			}
			if n := r.metric("budget_gate_proxy_protocol_failures_total"); n != 0 {
				t.Errorf("%v connections had no valid header", n)
			}
		})
	}
}
