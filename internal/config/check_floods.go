package config

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/allocator"
)

// Bounds of limits.refusals. A pause is short, so a much lower rate could not be enforced.
const minRefusals, maxRefusals = allocator.Unit, 1_000_000 * allocator.Unit

// floodLimits validates the limits that apply to one connection or one client.
func (k frontendChecker) floodLimits(path string, l *Listener) {
	const fix = "write a rate such as 20/s, or remove it"
	switch r := l.Limits.Refusals; {
	case r == nil || k.Bad(path+".refusals"):
	case r.Unit != Requests:
		k.Fault(path+".refusals", fmt.Sprintf("is in %s, and must be in requests", r.Unit.noun()), fix)
	case r.Rate < minRefusals || r.Rate > maxRefusals:
		k.Fault(path+".refusals", fmt.Sprintf("%v is not between 1/s and 1M/s", r), fix)
	}
	between(k.Report, path+".connections_per_client", l.Limits.ConnectionsPerClient, 0, maxCount, "write a number such as 2000, or 0 for no limit")
}

// floodLimits lints the limits that apply to one connection or one client.
func (d *linter) floodLimits(path string, l *Listener) {
	limits := &l.Limits
	if l.NamesNoProxy() && (l.TrustedHops > 0 || len(l.TrustedPeers) > 0) {
		d.unused(path, limits, "while every peer is a trusted proxy: list only your proxies in trusted_peers", "refusals", "connections_per_client")
		return
	}
	if len(l.Backends) == 0 {
		d.unused(path, limits, "on a listener without backends: the checks of a proxy are never paused", "refusals")
	}
	if limits.ConnectionsPerClient == 0 {
		return
	}
	if (l.Check.Enabled || l.Quota.Enabled) && len(l.TrustedPeers) == 0 {
		d.warnf(path+".connections_per_client", "also limits the proxies that send checks or ask for quotas: list them in trusted_peers")
	}
	if limits.Connections > 0 && limits.ConnectionsPerClient >= limits.Connections {
		d.warnf(path+".connections_per_client", "is not below connections, so one client can still take all of them")
	}
}

func (l *Limits) refusalsPerSecond() float64 {
	if l.Refusals == nil {
		return 0
	}
	return float64(l.Refusals.Rate) / float64(allocator.Unit)
}

// SameProxies reports whether two versions of a listener exempt the same peers from limits.refusals
// and limits.connections_per_client. It is true if l sets neither.
func (l *Listener) SameProxies(other *Listener) bool {
	switch {
	case l.Limits.Refusals == nil && l.Limits.ConnectionsPerClient == 0:
		return true
	case len(l.TrustedPeers) > 0 || len(other.TrustedPeers) > 0:
		return slices.Equal(l.TrustedPeers, other.TrustedPeers)
	}
	// Without trusted_peers, any number of trusted hops makes every peer a proxy.
	return (l.TrustedHops > 0) == (other.TrustedHops > 0)
}
