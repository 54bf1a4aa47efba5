package doctor

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/hostaddr"
	"github.com/subak-io/subak/internal/model/api"
)

const advertiseFix = "set gossip.advertise to the host:port at which the other nodes reach this machine"

// checkAddresses checks the listen and advertise addresses, and reports whether the
// node could start with them.
func (x *examination) checkAddresses(ctx context.Context) bool {
	const name = "address"
	g := &x.cfg.Gossip
	bound, adv, err := gossip.Addresses(ctx, g.Listen.String(), g.Advertise)
	if err == nil && g.Advertise == "" && bound.Addr().IsUnspecified() { // Addresses does not consider the seeds
		var ip netip.Addr
		ip, err = hostaddr.Choose(ctx, hostaddr.Request{Wildcard: bound.Addr(), Seeds: g.Seeds})
		adv = netip.AddrPortFrom(ip, bound.Port())
	}
	if err != nil {
		x.fail(name, advertiseFix, "%v", err)
		return false
	}
	before := len(x.checks)
	switch b, a := bound.Addr(), adv.Addr(); {
	case !b.IsUnspecified() && !hostaddr.Has(b):
		x.fail(name, "listen on 0.0.0.0 (or [::]) and set gossip.advertise to "+bound.String(), "gossip.listen %v is not an address of this machine", bound)
		return false
	case a.Is6() && b.Is4() && !b.IsUnspecified(): // 0.0.0.0 accepts both families
		x.fail(name, "listen on [::]:"+port(bound)+", or advertise an IPv4 address", "the node advertises the IPv6 address %v but listens on IPv4 only (%v)", adv, bound)
	case b.IsLoopback() && !a.IsLoopback():
		x.warn(name, "listen on 0.0.0.0:"+port(bound), "the node listens on %v only but advertises %v: peers cannot connect unless this machine forwards that address", bound, adv)
	case a.IsLoopback() && x.anySeed(ctx, func(s netip.Addr) bool { return !s.IsLoopback() }):
		x.fail(name, advertiseFix, "the node advertises %v, a loopback address that other machines cannot reach", adv)
	case private(a) && x.anySeed(ctx, public):
		x.warn(name, advertiseFix, "the node advertises %v, a private address, but its seeds have public ones", adv)
	}
	if bound.Port() == 0 {
		x.warn(name, "set a port in gossip.listen", "the gossip port changes at each start, so seed lists and firewall rules cannot refer to it")
	}
	if len(x.checks) == before {
		x.ok(name, "listens on %v, advertises %v", bound, adv)
	}
	x.checkEncryption()
	return true
}

func (x *examination) checkEncryption() {
	const name = "encryption"
	switch plaintext, keys := gossip.Plaintext(x.cfg.GossipPlaintext()), len(x.secrets.Keys); {
	case plaintext == gossip.SendPlaintext, plaintext == gossip.AcceptPlaintext: // config.Warnings has that
	case keys > 0:
		x.ok(name, "AES-256, keys: %d", keys)
	case len(x.cfg.Gossip.Seeds) == 0 && x.cfg.Gossip.KeyFile == "":
		x.ok(name, "none; a node without a key accepts no gossip")
	}
}

func port(a netip.AddrPort) string { return strconv.Itoa(int(a.Port())) }

// carrierNAT is the address block of carrier-grade NAT, RFC 6598.
var carrierNAT = netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64, 0, 0}), 10)

func private(a netip.Addr) bool {
	return a.IsPrivate() || a.IsLinkLocalUnicast() || carrierNAT.Contains(a)
}

func public(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !private(a)
}

// anySeed reports whether any seed has an address of the given kind.
func (x *examination) anySeed(ctx context.Context, kind func(netip.Addr) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, seed := range x.cfg.Gossip.Seeds {
		host, _, err := net.SplitHostPort(seed)
		if err != nil {
			continue // seeds were validated when the configuration was loaded
		}
		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err == nil && slices.ContainsFunc(ips, func(ip netip.Addr) bool { return kind(ip.Unmap()) }) {
			return true
		}
	}
	return false
}

// checkFromTemporaryMember joins the cluster for a few seconds on the stopped node's gossip port,
// and runs the network checks from there.
func (x *examination) checkFromTemporaryMember(ctx context.Context) {
	g := &x.cfg.Gossip
	profile, err := gossip.ParseProfile(string(g.Profile))
	if err != nil {
		x.fail("network", "", "%v", err)
		return
	}
	const suffix = ".doctor"
	name := x.cfg.Node.Name
	member, err := gossip.New(gossip.Config{
		Cluster: x.cfg.Cluster.Name, Name: name[:min(len(name), gossip.MaxName-len(suffix))] + suffix,
		Listen: g.Listen.String(), Advertise: g.Advertise, Seeds: g.Seeds, Keys: x.secrets.Keys, Plaintext: gossip.Plaintext(x.cfg.GossipPlaintext()), Profile: profile,
		Key: func([]byte) (string, [2]uint64, bool) { return "", [2]uint64{}, false },
	}, x.opts.Log, nil)
	switch {
	case err != nil && strings.Contains(err.Error(), syscall.EADDRINUSE.Error()): // memberlist does not wrap the error, so match its text
		x.fail("network", "if the node is running, pass its admin address with --admin; otherwise free the port or change gossip.listen", "%v", err)
		return
	case err != nil:
		x.fail("network", "see gossip.listen", "%v", err)
		return
	}
	runCtx, end := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() { _ = member.Run(runCtx); close(done) }() // Run fails only on a programming error
	r, err := member.Reach(ctx)
	if err == nil {
		found := status.ReachOf(r)
		x.reportReach(&found)
	} else {
		x.fail("network", "try again", "%v", err)
	}
	_ = member.Leave(time.Second) // peers that miss the leave message detect the departure by timeout
	end()
	<-done
}

func (x *examination) reportReach(r *api.Reach) {
	others, streams := 0, 0
	first := x.stopped // stays true if no seed is up, which is normal before the cluster's first start
	for _, s := range r.Seeds {
		first = first && (s.Self || down(&s))
		if !s.Self {
			others++
		}
		if !s.Self && s.ResolveError == "" && s.TCPError == "" {
			streams++
		}
	}
	for i := range r.Seeds {
		x.reportSeed(&r.Seeds[i], r.Advertised, streams > 0 || first)
	}
	if x.cfg.Cluster.Single {
		return
	}
	if others == 0 {
		x.warn("seeds", "list two or three other nodes in gossip.seeds", "gossip.seeds lists no other node, so this node waits to be contacted")
	}
	if len(r.Peers) == 0 && first {
		x.warn("peers", "start the nodes, then run this again; if others are running already, check gossip.seeds and firewalls",
			"no peer is up yet, which is normal before the first start; the network between the nodes was not checked")
	} else if len(r.Peers) == 0 {
		x.warn("peers", "start another node, then run this again", "there is no other node to ask whether this one can be reached")
	}
	anyPeerReaches := slices.ContainsFunc(r.Peers, func(p api.PeerReach) bool { return p.UDP && p.TCP })
	for i := range r.Peers {
		x.reportPeer(&r.Peers[i], r.Advertised, anyPeerReaches)
	}
}

// down reports whether a seed is unreachable, as opposed to running and rejecting this node. A name
// that does not resolve counts as down, because a container has no address before it starts.
func down(s *api.SeedReach) bool {
	if s.ResolveError != "" {
		return true
	}
	// A running seed that rejects this node accepts the connection, and so causes a different TCP error.
	bothSilent := s.TCPError == s.UDPError // both are "no answer"
	cannotConnect := strings.Contains(s.TCPError, "dial tcp")
	return s.UDPError != "" && (bothSilent || cannotConnect)
}

// reportSeed adds the finding for one seed. A seed that is down is only a warning while other seeds
// respond, or before the cluster's first start.
func (x *examination) reportSeed(s *api.SeedReach, advertised string, mayBeDown bool) {
	name := "seed " + s.Seed
	bad := x.fail
	if mayBeDown {
		bad = x.warn
	}
	switch {
	case s.Self:
		x.ok(name, "is this node")
	case s.ResolveError != "":
		bad(name, "check gossip.seeds and DNS", "%s", s.ResolveError)
	case s.TCPError != "" && s.UDPError != "":
		bad(name, s.Hint, "%s: no answer by UDP, and by TCP: %s", strings.Join(s.Addresses, ", "), s.TCPError)
	case s.TCPError != "":
		bad(name, "open TCP to the port of the seed, not only UDP", "%s: answers by UDP (%.1f ms), not by TCP: %s", strings.Join(s.Addresses, ", "), s.RTTMillis, s.TCPError)
	case s.UDPError != "":
		x.fail(name, "open UDP both ways, not only TCP; behind NAT forward UDP too, and check that gossip.advertise is the outside address",
			"%s: answers by TCP, but no answer by UDP comes back to %s", strings.Join(s.Addresses, ", "), advertised)
	default:
		x.ok(name, "%s: answers by UDP (%.1f ms) and TCP", strings.Join(s.Addresses, ", "), s.RTTMillis)
	}
}

// reportPeer adds the finding on whether a peer could connect to this node's advertised address.
func (x *examination) reportPeer(p *api.PeerReach, advertised string, others bool) {
	name := "from " + p.Peer
	bad := x.fail
	if others {
		bad = x.warn
	}
	const forward = ": forward the port (UDP and TCP) to this node and open it in firewalls; or " + advertiseFix
	why := ""
	if p.Error != "" {
		why = ": " + p.Error
	}
	switch {
	case p.UDP && p.TCP:
		x.ok(name, "%s reaches %s by UDP and TCP", p.Address, advertised)
	case p.UDP:
		bad(name, "TCP to "+advertised+" does not arrive"+forward, "%s reaches %s by UDP, not by TCP%s", p.Address, advertised, why)
	case p.TCP:
		bad(name, "UDP to "+advertised+" does not arrive"+forward, "%s reaches %s by TCP, not by UDP", p.Address, advertised)
	case others: // other peers reach this node, so the advertised address is correct
		bad(name, "other peers reach this node: check that "+p.Peer+" is running, and then the network and firewalls between the two",
			"%s is down, or cannot reach %s by UDP or TCP", p.Address, advertised)
	default:
		bad(name, "traffic to "+advertised+" does not arrive"+forward, "%s cannot reach %s by UDP or TCP", p.Address, advertised)
	}
}
