//go:build linux

package wan

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// firstTable is the routing table for the packets of the first host. It is above the kernel's own tables.
const firstTable = 1000

// LAN is an IPv4 network whose links are either perfect or cut. The kernel forwards each packet within the sender's
// system call, so a packet costs about as much CPU time as on loopback. The switch of a [Net] is woken for each one.
//
// Each host has a veth link to one more namespace, the router. A bridge would be simpler, but each host would then
// have an ARP entry for each other host, and the kernel allows 1,024 in all namespaces together.
type LAN struct {
	router *Host
	hosts  []*Host

	mu  sync.Mutex // guards cut
	cut map[direction]bool
}

// direction is an ordered pair of hosts.
type direction struct{ src, dst int }

// NewLAN builds a network with one host for each name, and no link cut. Call Isolate first.
func NewLAN(names []string) (*LAN, error) {
	router, err := newHost(len(names), "router", func(*Host) error {
		return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0)
	})
	if err != nil {
		return nil, err
	}
	l := &LAN{router: router, cut: map[direction]bool{}}
	for i, name := range names {
		h, err := newHost(i, name, func(h *Host) error { return l.connect(i, h) })
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.hosts = append(l.hosts, h)
	}
	return l, nil
}

// connect links a host to the router. The router looks up the host's packets in a table of their own first,
// in which Cut puts the destinations that they must not reach.
func (l *LAN) connect(position int, h *Host) error {
	port := fmt.Sprint("port", position)
	pair := &netlink.Veth{
		LinkAttrs:     netlink.LinkAttrs{Name: device, MTU: mtu, TxQLen: -1},
		PeerName:      port,
		PeerNamespace: netlink.NsFd(l.router.inside.space),
		PeerTxQLen:    -1,
	}
	if err := h.inside.netlink.LinkAdd(pair); err != nil {
		return fmt.Errorf("make a veth pair: %w", err)
	}
	if err := l.router.linkTo(h, port); err != nil {
		return err
	}
	if err := h.linkTo(l.router, device); err != nil {
		return err
	}
	others := &netlink.Route{Dst: ipNet(netip.PrefixFrom(h.V4, bits4).Masked()), Gw: l.router.V4.AsSlice()}
	if err := h.inside.netlink.RouteAdd(others); err != nil {
		return fmt.Errorf("add the route to the other hosts: %w", err)
	}
	rule := netlink.NewRule()
	rule.IifName, rule.Table = port, firstTable+position
	if err := l.router.inside.netlink.RuleAdd(rule); err != nil {
		return fmt.Errorf("add a routing rule: %w", err)
	}
	return nil
}

// linkTo brings up the device at whose other end peer is.
func (h *Host) linkTo(peer *Host, name string) error {
	nl := h.inside.netlink
	link, err := nl.LinkByName(name)
	if err != nil {
		return fmt.Errorf("find %s: %w", name, err)
	}
	if err := nl.AddrAdd(link, &netlink.Addr{IPNet: single(h.V4), Peer: single(peer.V4)}); err != nil {
		return fmt.Errorf("add address %s: %w", h.V4, err)
	}
	if err := nl.LinkSetUp(link); err != nil {
		return fmt.Errorf("bring up %s: %w", name, err)
	}
	return nil
}

func single(a netip.Addr) *net.IPNet { return ipNet(netip.PrefixFrom(a, a.BitLen())) }

// Hosts returns the hosts in the order of their names in NewLAN.
func (l *LAN) Hosts() []*Host { return l.hosts }

// Cut silently drops the packets from src to dst wherever isCut returns true, and restores all other links.
// The links change one after the other, some thousands in a tenth of a second.
func (l *LAN) Cut(isCut func(src, dst int) bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for src := range l.hosts {
		for dst := range l.hosts {
			d := direction{src, dst}
			if src == dst || isCut(src, dst) == l.cut[d] {
				continue
			}
			if err := l.toggle(d); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l *LAN) toggle(d direction) error {
	change := l.router.inside.netlink.RouteAdd
	if l.cut[d] {
		change = l.router.inside.netlink.RouteDel
	}
	drop := &netlink.Route{Type: unix.RTN_BLACKHOLE, Table: firstTable + d.src, Dst: single(l.hosts[d.dst].V4)}
	if err := change(drop); err != nil {
		return fmt.Errorf("wan: change the link from %s to %s: %w", l.hosts[d.src].Name, l.hosts[d.dst].Name, err)
	}
	l.cut[d] = !l.cut[d]
	return nil
}

// Close frees the hosts, as [Net.Close] does.
func (l *LAN) Close() error { return errors.Join(closeAll(l.hosts), l.router.close()) }
