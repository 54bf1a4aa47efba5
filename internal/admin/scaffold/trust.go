package scaffold

import (
	"net/netip"
	"slices"
	"strings"
)

// choosingHeader returns the header that names a request's class or tenant, and which of the two. Both are
// empty if the job has no such header.
func (p *plan) choosingHeader() (header, chosen string) {
	switch {
	case p.answers.wants(Classes):
		return p.answers.get(ClassHeader), "class"
	case slices.Contains(p.job.Asks, Header):
		return p.answers.get(Header), "tenant"
	}
	return "", ""
}

// trustFields returns the listener's lines that say whose headers it believes, if it needs them. They name only the
// node's own machine, because init does not know the user's other proxies.
func (p *plan) trustFields() string {
	header, _ := p.choosingHeader()
	own := p.nodes[0].frontend.Addr().Unmap()
	hasProxy := p.proxy.name != ""
	takesRemoteChecks := hasProxy && !own.IsLoopback()
	if header == "" && !takesRemoteChecks {
		return ""
	}
	peers := `127.0.0.1/32, "::1/128"`
	if !own.IsLoopback() && !own.IsUnspecified() { // a local program then connects from that address
		peers += ", " + quote(netip.PrefixFrom(own, own.BitLen()).String())
	}
	lines := "\n    trusted_peers: [" + peers + "]   # add your proxies on other machines"
	if !hasProxy && p.answers.wants(Each) {
		lines += "\n    trusted_hops: 0   # write auto if all of them append to X-Forwarded-For"
	}
	return lines
}

// headerAdvice says how a request gets its class or tenant, or is empty if no header names one.
func (p *plan) headerAdvice() string {
	header, chosen := p.choosingHeader()
	if header == "" {
		return ""
	}
	advice := "The header HEADER names a request's " + chosen + ". Let your proxy overwrite it in every request, and keep its name from clients.\n"
	if p.proxy.name == "" {
		advice += "If that proxy runs on another machine, add its address to trusted_peers in " + SharedFile
	} else {
		advice += "To do so, " + p.proxy.setHeader
	}
	return strings.ReplaceAll(advice, "HEADER", header) + ".\n\n"
}
