package gossip

import (
	"io"
	"net"
	"testing"

	"github.com/subak-io/subak/internal/base/socket"
)

// A node that resumes relies on this to skip the checks that a proxy has given up.
func TestAProxysConnectionShowsThatTheProxyHasHungUp(t *testing.T) {
	port, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	proxy, err := net.Dial("tcp", port.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := port.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	c := &trackedConn{Conn: accepted}
	before := socket.HungUp(c)
	proxy.Close()
	io.Copy(io.Discard, accepted) // returns when the FIN has arrived
	if after := socket.HungUp(c); before || !after {
		t.Errorf("hung up: %t before the proxy closes, and %t after it", before, after)
	}
}
