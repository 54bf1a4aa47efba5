package config

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// Hops is a listener's trusted_hops: a number of proxies, or AutoHops.
type Hops int

// AutoHops represents "trusted_hops: auto", which skips X-Forwarded-For entries from the right
// while they are in trusted_peers.
const AutoHops Hops = math.MaxInt

const hopsFix = "write how many of your own proxies are in front, or auto"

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
	if l.TrustedHops != AutoHops {
		between(k.Report, path+".trusted_hops", int(l.TrustedHops), 0, maxHops, hopsFix)
	} else if l.trustsAnyPeer() && !k.Bad(path+".trusted_peers") {
		k.Fault(path+".trusted_hops", "is auto, but every peer is trusted, so clients could forge their address",
			"list the networks of your load balancer and CDN in trusted_peers, and no others")
	}
}

// trustsAnyPeer reports whether the listener trusts request headers from every address.
func (l *Listener) trustsAnyPeer() bool {
	return len(l.TrustedPeers) == 0 || slices.ContainsFunc(l.TrustedPeers, func(p netip.Prefix) bool { return p.Bits() == 0 })
}
