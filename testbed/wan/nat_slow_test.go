//go:build slow && linux

package wan

import (
	"context"
	"net"
	"net/netip"
	"testing"
)

func TestHostsBehindNATWithUnequalPortsReachOneAnother(t *testing.T) {
	n := network(t, Config{Hosts: []string{"ams", "fra", "sin"}, NAT: twoNATs()})
	a, b := n.Hosts()[0], n.Hosts()[1]
	if a.Public != publicA || n.Hosts()[2].Public.IsValid() {
		t.Errorf("public addresses are %s and %s", a.Public, n.Hosts()[2].Public)
	}
	listen := func(h *Host) *net.UDPConn {
		c, err := h.ListenPacket("udp4", ":7946")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c.(*net.UDPConn)
	}
	x, y := listen(a), listen(b)
	if _, err := x.WriteToUDPAddrPort([]byte("ping"), netip.AddrPortFrom(publicB, 27946)); err != nil {
		t.Fatal(err)
	}
	expect(t, y, "ping")
	if _, err := y.WriteToUDPAddrPort([]byte("pong"), netip.AddrPortFrom(publicA, 17946)); err != nil {
		t.Fatal(err)
	}
	expect(t, x, "pong")

	l, err := b.Listen("tcp4", ":7946")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for _, from := range n.Hosts() {
		c, err := from.DialContext(ctx, "tcp", "203.0.113.2:27946") // b can also reach itself through its public address
		if err != nil {
			t.Fatalf("from %s: %v", from.Name, err)
		}
		s, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		want := from.V4
		if from.Public.IsValid() {
			want = from.Public
		}
		if got := s.RemoteAddr().(*net.TCPAddr).AddrPort(); got.Addr() != want {
			t.Errorf("%s is seen as %s, want %s", from.Name, got, want)
		}
		c.Close()
		s.Close()
	}
	before := n.Stats().Untranslated
	if _, err := x.WriteToUDPAddrPort([]byte("lost"), netip.AddrPortFrom(b.V4, 7946)); err != nil {
		t.Fatal(err)
	}
	for n.Stats().Untranslated == before && ctx.Err() == nil {
	}
	if ctx.Err() != nil {
		t.Error("the hidden address was reached")
	}
}
