//go:build linux

package wan

import (
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/vishvananda/netlink"
)

const parentDevice = "hub0"

// LAN is an IPv4 network whose links are either perfect or cut. The kernel delivers each packet within the sender's
// system call, so a packet costs about as much CPU time as on loopback. The switch of a [Net] is woken for each one.
//
// The hosts have macvlan devices on one parent device, which is in a namespace of its own. Their ARP entries are
// permanent, because the kernel allows only 1,024 others in all namespaces together. To cut a link, the sender's entry
// gets an address that no host has.
type LAN struct {
	hub   *Host
	hosts []*Host

	mu  sync.Mutex // guards cut
	cut map[direction]bool
}

// direction is an ordered pair of hosts.
type direction struct{ src, dst int }

// NewLAN builds a network with one host for each name, and no link cut. Call Isolate first.
func NewLAN(names []string) (*LAN, error) {
	hub, err := newHost(len(names), "hub", addParentDevice)
	if err != nil {
		return nil, err
	}
	l := &LAN{hub: hub, cut: map[direction]bool{}}
	for i, name := range names {
		h, err := newHost(i, name, func(h *Host) error { return l.connect(i, h) })
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.hosts = append(l.hosts, h)
	}
	if err := l.Cut(func(int, int) bool { return false }); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// addParentDevice creates a veth pair, whose other end discards the packets for addresses that no host has.
func addParentDevice(hub *Host) error {
	const otherEnd = "discard"
	nl := hub.inside.netlink
	if err := nl.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: parentDevice, Flags: net.FlagUp}, PeerName: otherEnd}); err != nil {
		return fmt.Errorf("make a veth pair: %w", err)
	}
	return nl.LinkSetUp(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: otherEnd}})
}

func (l *LAN) connect(position int, h *Host) error {
	parent, err := l.hub.inside.netlink.LinkByName(parentDevice)
	if err != nil {
		return fmt.Errorf("find the hub's device: %w", err)
	}
	attributes := netlink.LinkAttrs{
		Name: device, ParentIndex: parent.Attrs().Index, HardwareAddr: hardwareAddress(position), Namespace: netlink.NsFd(h.inside.space),
	}
	if err := l.hub.inside.netlink.LinkAdd(&netlink.Macvlan{LinkAttrs: attributes, Mode: netlink.MACVLAN_MODE_BRIDGE}); err != nil {
		return fmt.Errorf("make a macvlan device: %w", err)
	}
	return h.address(nil)
}

// hardwareAddress returns the address of the host with the given index, which may be noHost.
func hardwareAddress(host int) net.HardwareAddr {
	return append(net.HardwareAddr{2, 0}, address4(host).AsSlice()...)
}

// Hosts returns the hosts in the order of their names in NewLAN.
func (l *LAN) Hosts() []*Host { return l.hosts }

// Cut silently drops the packets from src to dst wherever isCut returns true, and restores all other links.
// The links change one after the other, some thousands in a tenth of a second.
func (l *LAN) Cut(isCut func(src, dst int) bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for src, from := range l.hosts {
		link, err := from.inside.netlink.LinkByName(device)
		if err != nil {
			return fmt.Errorf("wan: find the device of %s: %w", from.Name, err)
		}
		for dst, to := range l.hosts {
			d, cut := direction{src, dst}, src != dst && isCut(src, dst)
			if was, known := l.cut[d]; known && was == cut {
				continue
			}
			entry := &netlink.Neigh{LinkIndex: link.Attrs().Index, State: netlink.NUD_PERMANENT, IP: to.V4.AsSlice(), HardwareAddr: hardwareAddress(dst)}
			if cut {
				entry.HardwareAddr = hardwareAddress(noHost)
			}
			if err := from.inside.netlink.NeighSet(entry); err != nil {
				return fmt.Errorf("wan: change the link from %s to %s: %w", from.Name, to.Name, err)
			}
			l.cut[d] = cut
		}
	}
	return nil
}

// Close frees the hosts, as [Net.Close] does.
func (l *LAN) Close() error { return errors.Join(closeAll(l.hosts), l.hub.close()) }
