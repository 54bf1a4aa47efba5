package proxy

import (
	"net/http"

	"github.com/subak-io/subak/internal/base/forwarding"
)

// returnToCache edits the headers of a request that goes to a cache's second listener; see [forwarding.CacheHost].
func (o *outbound) returnToCache(h http.Header) {
	o.fields[0] = o.in.Host
	h[forwarding.CacheHost] = o.fields[:1:1]
	delete(h, forwarding.CacheCookie)
	if len(o.offers) > 0 && o.needsOwnConnection() { // Varnish rejects a second Connection line, which the transport would add
		h["Connection"] = []string{"Upgrade, close"}
	}
}

// needsOwnConnection reports whether no other request may follow on the backend's connection. Varnish says
// Connection: close when it pipes a request. Its second listener then pipes it too, so the connection leads to one
// customer's origin from then on, and that origin may leave it open.
func (o *outbound) needsOwnConnection() bool { return o.proxy.cfg.BehindCache && o.in.Close }

// passOnFailure makes a response with [forwarding.CacheFailed] invalid. nginx then treats it as its own failure, to
// which stale-if-error and error_page apply. After a closed connection it would do so too, but would first send the
// request again.
func (rs *Response) passOnFailure(h http.Header) {
	if rs.proxy.cfg.BehindCache && h[forwarding.CacheFailed] != nil {
		h[forwarding.CacheFailed] = []string{"the origin has not responded\x00"} // nginx logs the text
	}
}
