//go:build amd64 || arm64

package gossip

import (
	"net"
	"testing"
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
