package scaffold

import (
	"net/netip"
	"net/url"
	"strings"
)

// withoutCaller are the entries of set_headers that remove the addresses of the caller and the node.
const withoutCaller = `X-Forwarded-For: "", X-Forwarded-Host: "", X-Forwarded-Proto: "", Forwarded: ""`

const thirdPartyBackend = `
    # A third party gets its own name as Host, and no caller's address.
    # If the service is yours and needs them, remove rewrite_host and set_headers.
    rewrite_host: true
    backends:
      - url: {{.backend}}
        set_headers: {` + withoutCaller + `}`

// isThirdParty guesses whether someone else runs a backend: it has HTTPS and a public DNS name.
func isThirdParty(backend string) bool {
	u, err := url.Parse(backend)
	if err != nil || u.Scheme != "https" {
		return false
	}
	host := strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
	if _, err := netip.ParseAddr(host); err == nil {
		return false
	}
	dot := strings.LastIndexByte(host, '.')
	switch host[dot+1:] {
	case "localhost", "local", "internal", "lan", "arpa", "svc", "consul":
		return false
	}
	return dot > 0
}
