package match

import (
	"net/http"

	"github.com/subak-io/subak/internal/base/forwarding"
)

// readBehindCache is Read for a request whose visitor a cache describes; see [forwarding.CacheClient].
//
// The cache's second listener trusts that description. So any other request is invalid, or its sender could choose the
// address that an origin sees.
func (f *Request) readBehindCache(r *http.Request, t *Trust) {
	f.identify(r, t, forwarding.CacheClient)
	f.readClientHeader(r.Header, t)
	f.locate(r, f.Header.Get(forwarding.CacheHost))
	switch {
	case !f.vouched:
		f.Problem = "this listener serves only the caches in its trusted_peers"
	case len(f.Header[forwarding.CacheClient]) != 1:
		f.Problem = "this listener is behind a cache, which must send " + forwarding.CacheClient + "; see docs/guides/caches.md"
	}
}
