package gossip

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"
)

func listenUDPAt(t *testing.T, ip string) *net.UDPConn {
	t.Helper()
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.ParseIP(ip)})
	if err != nil {
		t.Skip(err) // no IPv6
	}
	t.Cleanup(func() { _ = socket.Close() })
	_ = socket.SetDeadline(time.Now().Add(time.Minute))
	return socket
}

func udpAddress(ip string, socket *net.UDPConn) netip.AddrPort {
	return netip.AddrPortFrom(netip.MustParseAddr(ip), socket.LocalAddr().(*net.UDPAddr).AddrPort().Port())
}

func TestDatagramsAndAddressesAreThoseOfPackageNet(t *testing.T) {
	for _, c := range []struct{ bound, peer string }{{"127.0.0.1", "127.0.0.1"}, {"::1", "::1"}, {"::", "127.0.0.1"}, {"::", "::1"}} {
		t.Run(c.bound+" and "+c.peer, func(t *testing.T) {
			socket, peer, b := listenUDPAt(t, c.bound), listenUDPAt(t, c.peer), make([]byte, 16)
			direct := directUDP(socket)
			exchange := func(from, to datagramConn, address netip.AddrPort) netip.AddrPort {
				if _, err := from.WriteToUDPAddrPort([]byte("hello"), address); err != nil {
					t.Fatal(err)
				}
				n, sender, err := to.ReadFromUDPAddrPort(b)
				if err != nil || string(b[:n]) != "hello" {
					t.Fatalf("read %q, %v", b[:n], err)
				}
				return sender
			}
			want := exchange(peer, socket, udpAddress(c.peer, socket))
			if got := exchange(peer, direct, udpAddress(c.peer, socket)); got != want {
				t.Errorf("a datagram from %v, want %v", got, want)
			}
			exchange(direct, peer, want)
			exchange(direct, peer, udpAddress(c.peer, peer))
		})
	}
}

func TestADatagramAllocatesNothingAndFailuresAreErrors(t *testing.T) {
	socket, b := listenUDPAt(t, "127.0.0.1"), make([]byte, 1<<16)
	direct, self := directUDP(socket), udpAddress("127.0.0.1", socket)
	if n := testing.AllocsPerRun(100, func() {
		_, _ = direct.WriteToUDPAddrPort(b[:100], self)
		_, _, _ = direct.ReadFromUDPAddrPort(b)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
	if _, err := direct.WriteToUDPAddrPort(b, self); !errors.Is(err, syscall.EMSGSIZE) {
		t.Errorf("a datagram that is too long: %v", err)
	}
	if _, err := direct.WriteToUDPAddrPort(b[:1], udpAddress("::1", socket)); err == nil {
		t.Error("an IPv4 socket sent to an IPv6 address")
	}
	go func() { _ = socket.Close() }()
	if _, _, err := direct.ReadFromUDPAddrPort(b); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a read from a closed socket: %v", err)
	}
}
