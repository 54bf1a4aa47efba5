package proxy

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/subak-io/subak/enforce/internal/httpclient"
)

func TestOnlyPlainHTTPBackendsHaveTheFastPath(t *testing.T) {
	for scheme, want := range map[string]bool{"http": true, "https": false, "h2c": false} {
		wire := newLink(linkKey{scheme: scheme}, Deps{}).newTransports(netip.Addr{})
		for _, transport := range []http.RoundTripper{wire.transport, wire.shortIdle} {
			if _, fast := transport.(*httpclient.Client); fast != want {
				t.Errorf("%s uses %T", scheme, transport)
			}
		}
	}
}
