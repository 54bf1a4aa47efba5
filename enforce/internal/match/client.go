package match

import (
	"maps"
	"net/http"
	"net/netip"
	"net/textproto"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/clientaddr"
)

func within(nets []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(nets, func(n netip.Prefix) bool { return n.Contains(a) })
}

// fromRight returns the client address from X-Forwarded-For lines. It walks from the right past the
// entries of trusted proxies. At a missing or invalid entry it stops and returns the last valid
// address, because nothing further left can be trusted.
func (t *Trust) fromRight(lines []string, peer netip.Addr) netip.Addr {
	hops := t.Hops
	for i := len(lines) - 1; i >= 0; i-- {
		line := lines[i]
		for more := true; more; {
			var entry string
			if at := strings.LastIndexByte(line, ','); at >= 0 {
				entry, line = line[at+1:], line[:at]
			} else {
				entry, more = line, false
			}
			a, ok := clientaddr.Parse(strings.TrimSpace(entry))
			if !ok || !t.trustsHop(peer, hops) {
				return peer
			}
			peer = a
			hops--
		}
	}
	return peer
}

// trustsHop reports whether the hop at the address peer is a trusted proxy, so that the entry which it has added
// counts. hopsLeft is how many of the configured Hops have not been skipped yet.
func (t *Trust) trustsHop(peer netip.Addr, hopsLeft int) bool {
	if t.Auto {
		return within(t.Peers, peer)
	}
	return hopsLeft != 0
}

// readClientHeader replaces a client that is a trusted peer by the address that this peer states in
// t.ClientHeader. A missing, repeated or malformed value changes nothing.
func (f *Request) readClientHeader(h http.Header, t *Trust) {
	if t.ClientHeader == "" || !within(t.Peers, f.Client) {
		return
	}
	if values := h[t.ClientHeader]; len(values) == 1 {
		if stated, ok := clientaddr.Parse(values[0]); ok {
			f.Client, f.ClientStated = stated, true
		}
	}
}

// lastForwarded returns the last address in X-Forwarded-For, or the zero address if there is none.
func lastForwarded(h http.Header) netip.Addr {
	return (&Trust{Hops: 1}).fromRight(h["X-Forwarded-For"], netip.Addr{})
}

// ClientName returns the client's address in the form used as a tenant name.
func (f *Request) ClientName() string { return clientaddr.TenantName(f.Client) }

// HopByHop reports whether a header is always hop-by-hop, even if Connection does not list it (RFC
// 9110, 7.6.1).
func HopByHop(name string) bool {
	switch name {
	case "Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authorization",
		"Te", "Trailer", "Transfer-Encoding", "Upgrade", "Http2-Settings":
		return true
	}
	return false
}

// EndToEnd returns h without the headers that Connection names, so that rules never match a
// header that the backend will not see. It copies h only if it removes one.
//
// Behind a cache it removes none. A cache may pass on a visitor's or an origin's Connection, as nginx
// sites do for WebSockets, and the sender could then remove the headers that the cache has set.
func EndToEnd(h http.Header, behindCache bool) http.Header {
	lines := h["Connection"]
	if len(lines) == 0 || behindCache {
		return h
	}
	copied := false
	for _, line := range lines {
		if line == "keep-alive" || line == "close" && h["Close"] == nil { // canonicalizing these would allocate
			continue
		}
		for token := range strings.SplitSeq(line, ",") {
			name := textproto.CanonicalMIMEHeaderKey(strings.TrimSpace(token))
			if _, ok := h[name]; !ok || HopByHop(name) {
				continue
			}
			if !copied {
				h, copied = maps.Clone(h), true
			}
			delete(h, name)
		}
	}
	return h
}
