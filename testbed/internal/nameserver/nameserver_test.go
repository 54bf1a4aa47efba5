package nameserver

import (
	"context"
	"net"
	"net/netip"
	"testing"
)

// loopback is a host that listens on free ports, and records the address for each network.
type loopback map[string]string

func (l loopback) Listen(network, _ string) (net.Listener, error) {
	listener, err := net.Listen(network, "127.0.0.1:0")
	if err == nil {
		l[network] = listener.Addr().String()
	}
	return listener, err
}

func (l loopback) ListenPacket(network, _ string) (net.PacketConn, error) {
	conn, err := net.ListenPacket(network, "127.0.0.1:0")
	if err == nil {
		l[network] = conn.LocalAddr().String()
	}
	return conn, err
}

func TestANameResolvesToAllItsAddresses(t *testing.T) {
	for _, count := range []int{3, 100} {
		var want []netip.Addr
		for i := range count {
			want = append(want, netip.AddrFrom4([4]byte{10, 77, 0, byte(i)}))
		}
		host := loopback{}
		Start(t, host, func(string) []netip.Addr { return want })
		resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, host[network])
		}}
		if got, err := resolver.LookupNetIP(t.Context(), "ip4", "nodes.test."); len(got) != count {
			t.Errorf("got %d of %d addresses: %v", len(got), count, err)
		}
	}
}
