package match

import (
	"maps"
	"net/http"
	"net/netip"
	"net/textproto"
	"slices"
	"strings"
)

func within(nets []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(nets, func(n netip.Prefix) bool { return n.Contains(a) })
}

// fromRight returns the entry that is hops from the right of a forwarding list. It stops
// early at a missing or invalid entry, because nothing beyond it can be trusted.
func fromRight(lines []string, hops int, peer netip.Addr) netip.Addr {
	for i := len(lines) - 1; i >= 0; i-- {
		line := lines[i]
		for more := true; more; {
			var entry string
			if at := strings.LastIndexByte(line, ','); at >= 0 {
				entry, line = line[at+1:], line[:at]
			} else {
				entry, more = line, false
			}
			a, ok := parseHop(strings.TrimSpace(entry))
			if !ok || hops == 0 {
				return peer
			}
			peer = a
			hops--
		}
	}
	return peer
}

// parseHop reads an address with or without brackets and port.
func parseHop(s string) (netip.Addr, bool) {
	if len(s) == 0 || len(s) > 64 {
		return netip.Addr{}, false
	}
	if s[0] == '[' {
		if end := strings.IndexByte(s, ']'); end == len(s)-1 {
			s = s[1:end]
		}
	}
	if a, err := netip.ParseAddr(s); err == nil {
		return a.Unmap().WithZone(""), true
	}
	if ap, err := netip.ParseAddrPort(s); err == nil {
		return ap.Addr().Unmap().WithZone(""), true
	}
	return netip.Addr{}, false
}

// ClientName names the client as a tenant: by its address, of IPv6 by the first 64 bits,
// which is the least that a site gets.
func (f *Request) ClientName() string {
	if !f.Client.IsValid() {
		return ""
	}
	if p, err := f.Client.Prefix(64); f.Client.Is6() && err == nil {
		return p.Addr().String()
	}
	return f.Client.String()
}

// HopByHop reports whether a field is between two hops, whatever Connection says
// (RFC 9110, 7.6.1).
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
func EndToEnd(h http.Header) http.Header {
	lines := h["Connection"]
	if len(lines) == 0 {
		return h
	}
	copied := false
	for _, line := range lines {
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
