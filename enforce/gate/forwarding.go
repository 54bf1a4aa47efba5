package gate

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce/internal/match"
)

const (
	// proxyClients is how many distinct client addresses a peer must send in X-Forwarded-For before
	// the gate considers that peer a proxy.
	proxyClients = 3
	// watchedPeers bounds the number of peers tracked. A listener has only a few proxies in front
	// of it.
	watchedPeers = 32
	// proxyReportPeriod is how long the warning about an untrusted proxy persists after that
	// proxy's last request.
	proxyReportPeriod = 10 * time.Minute
)

// proxyWatch detects a misconfiguration: a limit counts by client address, but requests come
// through a proxy whose X-Forwarded-For is not trusted. All clients of that proxy then share one
// limit.
type proxyWatch struct {
	mu      sync.Mutex // guards all fields
	clients map[netip.Addr][]netip.Addr
	proxy   netip.Addr
	seen    int64 // when proxy last forwarded, on the lease clock
}

// watchForwarding checks whether a request came through an untrusted proxy. Call it after the
// request's key limits have been matched. Only peers with private addresses count, so that a client
// on the internet cannot trigger a report by sending X-Forwarded-For.
func (a *admitter) watchForwarding(c *call) {
	if f := &c.Parsed; !f.Trusted && !c.viaServeAsk && (a.tenantByClient || c.keyCheck.ReadsClient()) && isInternal(f.Client) {
		if client := match.LastForwarded(f.Header); client.IsValid() {
			a.proxies.record(f.Client, client, a.now())
		}
	}
}

// isInternal reports whether a is a private, loopback or link-local address. It includes
// 100.64.0.0/10 (RFC 6598), which some clouds use for pods.
func isInternal(a netip.Addr) bool {
	shared := netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64}), 10)
	return a.IsPrivate() || a.IsLoopback() || a.IsLinkLocalUnicast() || shared.Contains(a)
}

func (w *proxyWatch) record(peer, client netip.Addr, now int64) {
	if !w.mu.TryLock() { // sampling is enough, so never block a request on this lock
		return
	}
	defer w.mu.Unlock()
	clients, known := w.clients[peer]
	if w.clients == nil || !known && len(w.clients) == watchedPeers {
		w.clients = map[netip.Addr][]netip.Addr{}
	}
	if len(clients) < proxyClients && !slices.Contains(clients, client) {
		clients = append(clients, client)
		w.clients[peer] = clients
	}
	if len(clients) == proxyClients {
		w.proxy, w.seen = peer, now
	}
}

// UntrustedProxy returns a warning, with its fix, about an untrusted proxy whose clients all share
// one limit. It returns "" if no such proxy was seen recently.
func (g *Gate) UntrustedProxy() string {
	g.admitter.proxies.mu.Lock()
	proxy, seen := g.admitter.proxies.proxy, g.admitter.proxies.seen
	g.admitter.proxies.mu.Unlock()
	if !proxy.IsValid() || g.deps.Now()-seen > int64(proxyReportPeriod) {
		return ""
	}
	fix := "set trusted_hops: auto, and list its network in trusted_peers"
	if g.cfg.TrustedHops > 0 || g.cfg.AutoHops {
		fix = "add its network to trusted_peers"
	}
	return fmt.Sprintf("%v sends X-Forwarded-For for several clients, but is not trusted, so they all share the limit of one client address; "+
		"fix: if it is your HTTP proxy, %s; a TCP load balancer needs proxy_protocol_from", proxy, fix)
}
