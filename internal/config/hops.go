package config

import (
	"fmt"
	"math"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/subak-io/subak/internal/base/forwarding"
	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Hops is a listener's trusted_hops: a number of proxies, or AutoHops.
type Hops int

// AutoHops represents "trusted_hops: auto", which skips X-Forwarded-For entries from the right
// while they are in trusted_peers.
const AutoHops Hops = math.MaxInt

const (
	hopsFix = "write how many of your own proxies are in front, or auto"
	// appendingProxies qualifies all advice to read X-Forwarded-For. Any other proxy passes on what its client has written.
	appendingProxies = "only your own proxies, each of which must append to X-Forwarded-For"
)

// UnmarshalText parses a number or "auto". The range is validated later.
func (h *Hops) UnmarshalText(text []byte) error {
	if strings.EqualFold(string(text), "auto") {
		*h = AutoHops
		return nil
	}
	n, err := strconv.ParseInt(string(text), 10, 16)
	if err != nil {
		return yamlfile.Wrong(fmt.Sprintf("%q is neither a small whole number nor auto", text), hopsFix)
	}
	*h = Hops(n)
	return nil
}

// MarshalYAML writes the form that was read.
func (h Hops) MarshalYAML() (any, error) {
	if h == AutoHops {
		return "auto", nil
	}
	return int(h), nil
}

func (k frontendChecker) hops(path string, l *Listener) {
	if len(l.Backends) == 0 && !k.Given(path+".trusted_hops") {
		l.TrustedHops = 1 // a check comes from a proxy
	}
	k.clientHeader(path, l)
	if l.TrustedHops != AutoHops {
		between(k.Report, path+".trusted_hops", int(l.TrustedHops), 0, maxHops, hopsFix)
	} else if l.NamesNoProxy() && !k.Bad(path+".trusted_peers") {
		k.Fault(path+".trusted_hops", "is auto, but trusted_peers does not single out your proxies, so clients could forge their address",
			"list in trusted_peers "+appendingProxies)
	}
}

func (k frontendChecker) clientHeader(path string, l *Listener) {
	at, name := path+".client_header", http.CanonicalHeaderKey(l.ClientHeader)
	switch {
	case name == "":
	case !httpguts.ValidHeaderFieldName(name) || len(name) > maxTextBytes:
		k.Fault(at, fmt.Sprintf("%q is not a header name", l.ClientHeader), "write a name such as CF-Connecting-IP")
	case name == "X-Forwarded-For" || name == "Forwarded":
		k.Fault(at, "names a list of addresses, to which a client can add its own", "remove it; to read X-Forwarded-For, set trusted_hops: auto, and list in trusted_peers "+appendingProxies)
	case l.Quota.Enabled:
		k.Fault(at, "is unknown to a proxy with quotas, which determines the client's address itself",
			"remove it, and follow "+forwarding.Guide)
	case l.NamesNoProxy() && !k.Bad(path+".trusted_peers"):
		k.Fault(at, "is set, but trusted_peers does not single out your proxies, so clients could forge their address",
			"list in trusted_peers only your own proxies that overwrite this header in every request, and for checks also the address of the proxy that sends them")
	case len(l.Backends) == 0 && l.TrustedHops == 0:
		k.Fault(at, "is not read in a check unless the proxy reports who sent the request", "set trusted_hops: 1")
	}
}

// NamesNoProxy reports whether trusted_peers is missing, or contains every address.
func (l *Listener) NamesNoProxy() bool {
	return len(l.TrustedPeers) == 0 || slices.ContainsFunc(l.TrustedPeers, func(p netip.Prefix) bool { return p.Bits() == 0 })
}
