package gate

import (
	"net/http"
	"net/netip"
	"slices"
	"time"
)

// remoteTravel is the part of its timeout that a proxy on another machine needs for the round trip.
const remoteTravel = 300 * time.Millisecond

// Origin says how a proxy's check or question has reached the gate.
type Origin bool

// A remote proxy belongs to another node, which does not respond.
const (
	OwnProxy    Origin = false
	RemoteProxy Origin = true
)

// ServeRemoteCheck serves a check of a remote proxy, or the page for its refusal. It forwards nothing to a
// backend, and reports whether r was such a request.
func (g *Gate) ServeRemoteCheck(w http.ResponseWriter, r *http.Request) bool {
	switch {
	case g.isCheck(r):
		g.handle(w, r, &call{origin: RemoteProxy})
	case g.pages != nil && g.isPageRequest(r):
		g.servePage(w, r)
	default:
		return false
	}
	return true
}

// OwnProxyAddress returns an address whose requests the gate treats as those of its own proxy.
func (g *Gate) OwnProxyAddress() netip.Addr {
	loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	peers := g.cfg.TrustedPeers
	if len(peers) == 0 || slices.ContainsFunc(peers, func(p netip.Prefix) bool { return p.Contains(loopback) }) {
		return loopback
	}
	return peers[0].Addr()
}

// IsFromOwnProxy reports whether a trusted proxy has sent r on its own behalf, and not a client through it.
func (g *Gate) IsFromOwnProxy(r *http.Request) bool {
	if len(g.cfg.Backends) > 0 && !g.isCheck(r) {
		return false
	}
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	from := peer.Addr().Unmap().WithZone("")
	return from.IsLoopback() || slices.ContainsFunc(g.cfg.TrustedPeers, func(p netip.Prefix) bool { return p.Contains(from) })
}

// Name returns the listener's name.
func (g *Gate) Name() string { return g.cfg.Name }
