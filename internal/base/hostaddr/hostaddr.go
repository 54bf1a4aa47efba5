// Package hostaddr reads this machine's IP addresses, and chooses the one that a node advertises if
// it listens on all of them. It sends no packet, other than DNS queries. Its functions are safe for
// concurrent use.
package hostaddr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// lookupTimeout bounds the time by which unresponsive DNS delays a node's start.
const lookupTimeout = 2 * time.Second

// ErrNone means that the machine has only addresses that other machines cannot reach.
var ErrNone = errors.New("no usable address to advertise: none of this host's addresses can be reached by peers; set gossip.advertise to host:port")

// Request describes a node that needs an address.
type Request struct {
	// Wildcard is the unspecified address to which the node is bound.
	Wildcard netip.Addr
	// Current is the address that the node advertises so far, if any. It wins among equals.
	Current netip.Addr
	// Seeds have the form host:port.
	Seeds []string
	// Lookup resolves the seeds' names. Nil: DNS.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
}

// Choose returns the address of this machine at which the seeds are most likely to reach it. That
// is an address that the seeds name, or else the source address of a route to a seed, or else any.
// Among equals it prefers IPv4 to IPv6, and then private to global addresses.
func Choose(ctx context.Context, r Request) (netip.Addr, error) {
	own, err := list()
	if err != nil {
		return netip.Addr{}, err
	}
	return choose(ctx, r, own, source)
}

// Has reports whether a is an address of this machine, and true if that cannot be determined.
func Has(a netip.Addr) bool {
	if a.IsLoopback() {
		return true // all of 127.0.0.0/8 is local, although the interface lists one address
	}
	own, err := list()
	return err != nil || slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() == a.Unmap().WithZone("") })
}

func choose(ctx context.Context, r Request, own []netip.Prefix, source func(to netip.Addr) netip.Addr) (netip.Addr, error) {
	own = slices.DeleteFunc(slices.Clone(own), func(p netip.Prefix) bool {
		return !p.Addr().IsGlobalUnicast() || r.Wildcard.Is4() && !p.Addr().Is4()
	})
	if len(own) == 0 {
		return netip.Addr{}, ErrNone
	}
	if len(own) == 1 {
		return own[0].Addr(), nil
	}
	var named, routed, all []netip.Addr
	for _, p := range own {
		all = append(all, p.Addr())
	}
	for _, seed := range r.seedAddresses(ctx) {
		switch i := slices.Index(all, seed); {
		case i < 0:
			if from := source(seed); slices.Contains(all, from) {
				routed = append(routed, from)
			}
		case !own[i].IsSingleIP(): // a load balancer's virtual address is local on many machines, but has no subnet
			named = append(named, seed)
		}
	}
	switch {
	case named != nil:
		return best(named, r.Current), nil
	case routed != nil:
		return best(routed, r.Current), nil
	}
	return best(all, r.Current), nil
}

func best(addrs []netip.Addr, current netip.Addr) netip.Addr {
	if slices.Contains(addrs, current) {
		return current
	}
	rank := func(a netip.Addr) (rank int) {
		if a.Is4() {
			rank += 2
		}
		if a.IsPrivate() {
			rank++
		}
		return rank
	}
	return slices.MaxFunc(addrs, func(a, b netip.Addr) int { return rank(a) - rank(b) })
}

// seedAddresses returns the addresses of the seeds that resolve in time.
func (r *Request) seedAddresses(ctx context.Context) []netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found := make([][]netip.Addr, len(r.Seeds))
	var lookups sync.WaitGroup
	for i, seed := range r.Seeds {
		lookups.Go(func() { found[i], _ = r.resolve(ctx, seed) }) // the attempts to join report the errors
	}
	lookups.Wait()
	all := slices.Concat(found...)
	for i := range all {
		all[i] = all[i].Unmap()
	}
	return all
}

func (r *Request) resolve(ctx context.Context, seed string) ([]netip.Addr, error) {
	host, _, err := net.SplitHostPort(seed)
	if err != nil {
		return nil, err
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	if r.Lookup != nil {
		return r.Lookup(ctx, host)
	}
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// list returns this machine's addresses, each with the length of its subnet's prefix.
func list() (own []netip.Prefix, _ error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list addresses of this host: %w", err)
	}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			own = append(own, p)
		}
	}
	return own, nil
}

// source returns the source address of the route to an address, or the zero value if there is no
// route. Connecting a UDP socket only consults the routing table.
func source(to netip.Addr) netip.Addr {
	const anyPort = 9
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, anyPort)))
	if err != nil {
		return netip.Addr{}
	}
	defer func() { _ = c.Close() }()
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
}
