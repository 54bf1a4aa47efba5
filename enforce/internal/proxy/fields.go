package proxy

import (
	"net/textproto"
	"slices"
	"strings"

	"github.com/subak-io/subak/enforce/internal/match"
)

// peerAddress strips the port, and the brackets of IPv6.
func peerAddress(remote string) string {
	if at := strings.LastIndexByte(remote, ':'); at > 0 {
		remote = remote[:at]
	}
	return strings.Trim(remote, "[]")
}

// forwarding reports whether proxies use a header to describe the original request.
func forwarding(name string) bool {
	switch name {
	case "Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto":
		return true
	}
	return false
}

// isUnderscoreAlias reports whether name is an underscore spelling, such as X_Forwarded_For, of a
// header that the listener sets or reads. CGI and WSGI servers treat both spellings alike, so a
// client could use the underscore spelling to forge the header.
func (c *Config) isUnderscoreAlias(name string) bool {
	dashed := textproto.CanonicalMIMEHeaderKey(strings.ReplaceAll(name, "_", "-"))
	return forwarding(dashed) || slices.Contains(c.RuleHeaders, dashed)
}

// hasToken reports whether a comma-separated list has a token, case ignored and
// parameters cut off.
func hasToken(lines []string, want string) bool {
	for _, line := range lines {
		for token := range strings.SplitSeq(line, ",") {
			token, _, _ = strings.Cut(token, ";")
			if strings.EqualFold(strings.TrimSpace(token), want) {
				return true
			}
		}
	}
	return false
}

// trailing reports whether a field may be forwarded as a trailer. Fields that affect a request's
// framing, routing, authentication or interpretation may not.
func trailing(name string) bool {
	switch name {
	case "Host", "Content-Length", "Content-Encoding", "Content-Type", "Content-Range", "Authorization", "Cookie", "Set-Cookie",
		"Cache-Control", "Expect", "Max-Forwards", "Pragma", "Range":
		return false
	}
	return !match.HopByHop(name) && !forwarding(name) && !strings.HasPrefix(name, "If-")
}
