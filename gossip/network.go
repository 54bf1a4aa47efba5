package gossip

import (
	"fmt"
	"log"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/subak-io/subak/internal/base/hostaddr"
)

const (
	// moveEvery is the mean interval at which a node checks that it still has its address.
	moveEvery = 3 * time.Second
	// resolveEvery is the interval at which an advertised host name is resolved again while peers respond.
	resolveEvery = 30 * time.Second
)

// network opens the sockets and memberlist, and replaces both when the advertised address changes.
type network struct {
	*sharedState
	delegate   delegate
	streams    *streams
	membership *membership

	moveMu sync.Mutex       // guards the fields below once New is done
	bound  netip.AddrPort   // invalid with a custom transport
	adv    netip.AddrPort   // the advertised address
	custom *customTransport // nil with real sockets
	events *events          // of the present memberlist
}

// listen opens the network and memberlist for the first time.
func (n *network) listen() (err error) {
	if err := n.keys.open(n.cfg.Keys, n.cfg.Plaintext); err != nil {
		return err
	}
	if n.cfg.Transport == nil {
		if n.bound, err = bindAddress(n.ctx, n.lookup, n.cfg.Listen); err != nil {
			return err
		}
	}
	return n.start()
}

// start creates memberlist on a new transport, and updates n.bound and n.adv.
func (n *network) start() error {
	mc := n.cfg.memberlist()
	mc.Keyring, mc.Logger = n.keys.ring, log.New(&logBridge{log: n.log, metrics: n.metrics, limit: n.limit, mismatch: &n.mismatch}, "", 0)
	var inner memberlist.Transport
	if n.cfg.Transport != nil {
		n.custom = newCustomTransport(n.cfg.Transport)
		inner = n.custom
		n.adv, _ = n.addressToAdvertise() // memberlist gets the same error, and reports it
	} else {
		nt, bound, err := listen(n.bound, mc.Logger)
		if err != nil {
			return err
		}
		inner = nt
		n.bound = bound
		if n.adv, err = n.addressToAdvertise(); err != nil {
			_ = newTransport(nt, bound, n.metrics, nil).Shutdown()
			return err
		}
		mc.BindPort = int(bound.Port())
		nt.sent = n.metrics.wireBytes.WithLabelValues("out", "udp")
		nt.first.Store(new(n.delegate.takeDatagram))
		n.sockets.Store(nt)
	}
	d := n.delegate
	mc.Delegate = d
	n.events = &events{delegate: d}
	mc.Events = n.events
	mc.Alive = d
	mc.Ping = d
	mc.Conflict = d
	mc.Merge = d
	tr := newTransport(inner, n.adv, n.metrics, n.delegate.g.sender.shortcut.names)
	tr.serveStream.Store(new(n.streams.serveStream))
	tr.serveTLS.Store(new(n.streams.serveTLS))
	n.transport.Store(tr)
	mc.Transport = tr
	if custom := n.custom; custom != nil {
		custom.wg.Go(func() { custom.receive(n.delegate.takeDatagram) })
	}
	ml, err := memberlist.Create(mc)
	if err != nil {
		_ = tr.Shutdown()
		return fmt.Errorf("gossip: %w", err)
	}
	self := ml.LocalNode().Address()
	n.self.Store(&self)
	n.ml.Store(ml)
	n.offline.Store(false)
	return nil
}

func (n *network) addressToAdvertise() (netip.AddrPort, error) {
	if n.cfg.Transport != nil {
		mc := n.cfg.memberlist()
		ip, port, err := n.cfg.Transport.FinalAdvertiseAddr(mc.AdvertiseAddr, mc.AdvertisePort)
		addr, _ := netip.AddrFromSlice(ip)
		return netip.AddrPortFrom(addr.Unmap(), uint16(port)), err
	}
	hints := hostaddr.Request{Current: n.adv.Addr(), Seeds: n.currentSeeds(), Lookup: n.cfg.Lookup}
	return advertised(n.ctx, n.lookup, n.cfg.Advertise, n.bound, hints)
}

// moveLoop follows the node's address, unless the configuration fixes it. When the address changes,
// the node leaves and rejoins under the new one, because memberlist cannot change the address of a
// live node.
func (n *network) moveLoop() {
	if n.cfg.Transport == nil && isLiteral(n.cfg.Advertise) {
		return
	}
	last := time.Now()
	for n.pause(n.jitter(moveEvery)) {
		if !n.mayHaveMoved(time.Since(last)) {
			continue
		}
		last = time.Now()
		if n.follow() {
			n.membership.joiner.rejoinSeed()
			n.membership.joiner.introduce() // members that missed the leave still have the old address
		}
	}
}

// mayHaveMoved reports whether the address should be determined again, given the time since it last
// was. A node keeps an address of its machine at which peers reach it, even if a route has changed.
func (n *network) mayHaveMoved(since time.Duration) bool {
	switch {
	case n.cfg.Transport != nil, !slices.ContainsFunc(n.peers.list(n.distance), func(m Member) bool { return m.State == Alive && m.Refused == "" }):
		return true
	case n.cfg.Advertise != "":
		return since >= resolveEvery
	}
	self, _ := netip.ParseAddrPort(n.Addr())
	return !hostaddr.Has(self.Addr())
}

// follow determines the address to advertise, restarts memberlist if it has changed, and reports
// whether it did.
func (n *network) follow() bool {
	n.moveMu.Lock()
	defer n.moveMu.Unlock()
	adv, err := n.addressToAdvertise()
	if err != nil {
		if ok, suppressed := n.limit.allow("advertise", isolatedEvery); ok && n.ctx.Err() == nil {
			n.log.Warn("the address to advertise cannot be determined; keeping the old one", "error", err, "suppressed", suppressed)
		}
		return false
	}
	return (adv != n.adv || n.offline.Load()) && n.move(adv)
}

func isLiteral(hostport string) bool {
	host, _, err := splitHostPort(hostport, 0)
	_, notIP := netip.ParseAddr(host)
	return err == nil && notIP == nil
}

// move restarts memberlist with the address adv. If that fails the node is
// offline until the next try.
func (n *network) move(adv netip.AddrPort) bool {
	n.shutdownMu.RLock() // Close waits until memberlist has restarted
	defer n.shutdownMu.RUnlock()
	n.leaveMu.Lock()
	defer n.leaveMu.Unlock()
	if n.closed || n.leaving.Load() {
		return false
	}
	n.log.Warn("advertised address has changed: rejoining under the new one", "was", n.adv.String(), "now", adv.String())
	if !n.offline.Load() {
		old := n.ml.Load()
		_ = old.Leave(time.Second) // if the leave message is lost, peers only wait for a timeout
		n.offline.Store(true)
		n.events.replaced.Store(true)
		if n.custom != nil {
			n.custom.reused.Store(true)
		}
		_ = old.Shutdown()
		n.peers.allGone(time.Now())
	}
	if err := n.start(); err != nil {
		n.log.Error("cannot start under the new address; trying again", "error", err)
		return false
	}
	n.membership.announce() // the fingerprint may have changed since memberlist read the metadata
	n.metrics.moves.Inc()
	return true
}
