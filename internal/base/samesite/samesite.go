// Package samesite protects unauthenticated routes from cross-site requests and DNS rebinding, by
// which a web page can make a browser send requests to a private address. A [Guard] is immutable.
package samesite

import (
	"net/http"
	"net/netip"
	"strings"

	"github.com/subak-io/subak/internal/base/hostname"
)

// Guard holds the host names under which a server may be reached.
type Guard struct {
	hosts   map[string]bool
	dotless bool
	origin  *http.CrossOriginProtection
}

// New returns a guard that accepts IP addresses, localhost and the given hosts. With dotless, it
// also accepts names without a dot, such as service names, which an attacker cannot register in
// public DNS.
func New(hosts []string, dotless bool) *Guard {
	g := &Guard{hosts: map[string]bool{"localhost": true}, dotless: dotless, origin: http.NewCrossOriginProtection()}
	for _, h := range hosts {
		if name, ok := hostname.Written(h); ok {
			g.hosts[name] = true
		}
	}
	return g
}

// IsCrossOrigin reports whether a browser sent the request on behalf of a page from another origin.
// Following a link does not count.
func (g *Guard) IsCrossOrigin(r *http.Request) bool {
	if g.origin.Check(r) != nil {
		return true
	}
	switch r.Header.Get("Sec-Fetch-Site") {
	case "cross-site", "same-site":
		return r.Header.Get("Sec-Fetch-Mode") != "navigate"
	}
	return false
}

// AllowsHost reports whether a Host header names this server. In a DNS rebinding attack, the header
// has the attacker's host name.
func (g *Guard) AllowsHost(host string) bool {
	_, name, _ := hostname.Parse(host) // empty if the host is malformed
	if g.hosts[name] || strings.HasSuffix(name, ".localhost") || isAddress(host) {
		return true
	}
	return g.dotless && name != "" && !strings.Contains(name, ".")
}

// isAddress also accepts an IPv6 address with a zone, at which an operator may reach a node.
func isAddress(host string) bool {
	name, _ := hostname.SplitPort(host)
	_, err := netip.ParseAddr(strings.Trim(name, "[]."))
	return err == nil
}
