//go:build amd64 || arm64

package gossip

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func TestANodeIsBehindWhileManyDatagramsAreUnread(t *testing.T) {
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	socket.SetReadBuffer(udpBuffer)
	var node sharedState
	node.sockets.Store(&sockets{udp: socket})
	const datagrams = 80
	packet := make([]byte, 1000)
	for i := range datagrams {
		if i == datagrams/10 && node.isBehind() {
			t.Errorf("it is behind with %d datagrams", i)
		}
		socket.WriteTo(packet, socket.LocalAddr())
	}
	eventually(t, "it is behind", node.isBehind)
	for range datagrams {
		socket.Read(packet)
	}
	if node.isBehind() {
		t.Error("it is still behind with all datagrams read")
	}
}

// meshConn sends a node's datagrams through its mesh.
type meshConn struct {
	datagramConn
	*node
}

func (c meshConn) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	_, err := c.transport.Load().WriteTo(slices.Clone(b), to.String())
	return len(b), err
}

func TestANodeThatIsBehindSendsNoProbesAndBlamesNoPeerForItsPings(t *testing.T) {
	full, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer full.Close()
	full.SetReadBuffer(udpBuffer)
	for range 80 {
		full.WriteTo(make([]byte, 1000), full.LocalAddr())
	}
	eventually(t, "the datagrams have arrived", func() bool { return unreadBytes(full) > behindAt })
	inMesh(t, 3, onLAN, func(t *testing.T, m *mesh) {
		n := m.nodes[0]
		sent := func() [2]float64 {
			return [2]float64{probesOf(n.metrics), counter(n.metrics.pings.WithLabelValues(resultFailed))}
		}
		before := sent()
		n.sockets.Store(&sockets{udp: full, direct: meshConn{node: n}, sent: prometheus.NewCounter(prometheus.CounterOpts{Name: "bytes"})})
		m.cut(bothWays(0, 1)...)
		n.ping((*n.peers.targets.Load())[0])
		time.Sleep(10 * time.Second)
		if got := sent(); got != before {
			t.Errorf("its probes and failed pings went from %v to %v", before, got)
		}
		n.sockets.Store(nil)
		time.Sleep(10 * time.Second)
		if got := sent(); got[0] == before[0] || got[1] == before[1] {
			t.Errorf("once it has caught up, they stay at %v", got)
		}
	})
}
