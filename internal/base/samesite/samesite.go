// Package samesite keeps web pages away from routes that need no credentials. A page can make
// a browser send requests to a private address, from its own origin or, by DNS rebinding, under
// its own name. A [Guard] is immutable.
package samesite

import (
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// Guard knows the names under which a server may be reached.
type Guard struct {
	hosts   map[string]bool
	dotless bool
	origin  *http.CrossOriginProtection
}

// New returns a guard that accepts IP addresses, localhost and the given hosts. With dotless it
// also accepts names without a dot, such as those of services, which no public DNS can own.
func New(hosts []string, dotless bool) *Guard {
	g := &Guard{hosts: map[string]bool{"localhost": true}, dotless: dotless, origin: http.NewCrossOriginProtection()}
	for _, h := range hosts {
		if h != "" {
			g.hosts[canonical(h)] = true
		}
	}
	return g
}

// IsCrossOrigin reports whether a browser made the request for a page of another origin.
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

// AllowsHost reports whether a Host header names this server. A page that rebinds its name to our
// address sends that name.
func (g *Guard) AllowsHost(host string) bool {
	name := host
	if h, _, err := net.SplitHostPort(host); err == nil {
		name = h
	}
	name = canonical(name)
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	if g.hosts[name] || strings.HasSuffix(name, ".localhost") {
		return true
	}
	return g.dotless && name != "" && !strings.Contains(name, ".")
}

// canonical is the lower-case name without brackets and closing dot.
func canonical(name string) string {
	name = strings.TrimSuffix(strings.TrimPrefix(name, "["), "]")
	return strings.ToLower(strings.TrimSuffix(name, "."))
}
