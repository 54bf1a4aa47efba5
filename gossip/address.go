package gossip

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/hostaddr"
)

const lookupTimeout = 5 * time.Second

// lookupFunc resolves a host name; net.DefaultResolver in production.
type lookupFunc func(ctx context.Context, host string) ([]netip.Addr, error)

func systemLookup(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// splitHostPort reads host:port, [v6]:port and, where defaultPort >= 0, a host
// without a port.
func splitHostPort(s string, defaultPort int) (host string, port uint16, err error) {
	host, text, err := net.SplitHostPort(s)
	if err != nil {
		bare := strings.TrimSuffix(strings.TrimPrefix(s, "["), "]")
		_, ipErr := netip.ParseAddr(bare)
		strayColon := ipErr != nil && strings.Contains(bare, ":") // only an IPv6 address may contain one
		if defaultPort < 0 || bare == "" || strayColon {
			return "", 0, fmt.Errorf("address %q: want host:port", s)
		}
		return bare, uint16(defaultPort), nil
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("address %q: port %q is not a number from 0 to 65535", s, text)
	}
	return host, uint16(n), nil
}

// resolve returns all addresses of host. It must drop none, because a group of nodes may regroup if
// it has a majority of a seed's addresses.
func resolve(ctx context.Context, lookup lookupFunc, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := lookup(ctx, host)
	if err != nil {
		return nil, fmt.Errorf("resolve %q: %w", host, err)
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("resolve %q: no address", host)
	}
	ips := make([]netip.Addr, 0, len(found))
	for _, ip := range found {
		ips = append(ips, ip.Unmap())
	}
	return ips, nil
}

// bindAddress resolves the host of Listen; an empty one means all IPv4
// addresses.
func bindAddress(ctx context.Context, lookup lookupFunc, listen string) (netip.AddrPort, error) {
	host, port, err := splitHostPort(listen, -1)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("gossip listen: %w", err)
	}
	if host == "" {
		return netip.AddrPortFrom(netip.IPv4Unspecified(), port), nil
	}
	ips, err := resolve(ctx, lookup, host)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("gossip listen: %w", err)
	}
	return netip.AddrPortFrom(ips[0], port), nil
}

// advertised chooses the address to advertise, given the bound address with its real
// port. hints matter only if the node has to choose among the machine's addresses.
func advertised(ctx context.Context, lookup lookupFunc, advertise string, bound netip.AddrPort, hints hostaddr.Request) (netip.AddrPort, error) {
	if advertise == "" {
		if !bound.Addr().IsUnspecified() {
			return bound, nil
		}
		hints.Wildcard = bound.Addr()
		ip, err := hostaddr.Choose(ctx, hints)
		return netip.AddrPortFrom(ip, bound.Port()), err
	}
	host, port, err := splitHostPort(advertise, int(bound.Port()))
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("gossip advertise: %w", err)
	}
	ips, err := resolve(ctx, lookup, host)
	if err != nil {
		return netip.AddrPort{}, fmt.Errorf("gossip advertise: %w", err)
	}
	best := pickAddress(ips, bound.Addr())
	if best.IsUnspecified() || best.IsMulticast() {
		return netip.AddrPort{}, fmt.Errorf("gossip advertise %q: %v cannot be reached by peers", advertise, best)
	}
	return netip.AddrPortFrom(best, cmp.Or(port, bound.Port())), nil
}

// Addresses returns the addresses that a node with these settings would bind and
// advertise, or the error that New would return. It opens nothing, so port 0 stays 0.
// On a machine with several addresses, [Config].Seeds may make New advertise another one.
func Addresses(ctx context.Context, listen, advertise string) (bound, adv netip.AddrPort, err error) {
	if bound, err = bindAddress(ctx, systemLookup, listen); err != nil {
		return bound, adv, err
	}
	adv, err = advertised(ctx, systemLookup, advertise, bound, hostaddr.Request{})
	return bound, adv, err
}

// pickAddress prefers the IP family of bound, and then the lowest address. Resolvers rotate their
// results, and a node must not change its address with each rotation.
func pickAddress(ips []netip.Addr, bound netip.Addr) netip.Addr {
	best := ips[0]
	for _, ip := range ips[1:] {
		same, bestSame := ip.Is4() == bound.Is4(), best.Is4() == bound.Is4()
		better := ip.Less(best)
		if same != bestSame { // only one of the two has the preferred family
			better = same
		}
		if better {
			best = ip
		}
	}
	return best
}
