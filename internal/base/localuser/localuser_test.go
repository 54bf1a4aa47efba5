package localuser

import (
	"net"
	"os"
	"path/filepath"
	"testing"
)

// connect returns both ends of a connection to a new listener. host replaces the host of a TCP listener.
func connect(t *testing.T, network, listen, host string) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen(network, listen)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	if _, port, err := net.SplitHostPort(l.Addr().String()); err == nil {
		listen = net.JoinHostPort(host, port)
	}
	if client, err = net.Dial(network, listen); err != nil {
		t.Fatal(err)
	}
	if server, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close(); server.Close() })
	return client, server
}

func TestTheUserOfEachKindOfConnectionIsFound(t *testing.T) {
	for _, c := range [][3]string{
		{"tcp", "127.0.0.1:0", "127.0.0.1"}, {"tcp", "[::1]:0", "::1"}, {"tcp", "[::]:0", "127.0.0.1"}, {"unix", filepath.Join(t.TempDir(), "s")},
	} {
		_, server := connect(t, c[0], c[1], c[2])
		if uid, err := userOf(server); err != nil || int(uid) != os.Geteuid() || !IsSelfOrRoot(server) {
			t.Errorf("%v: got %d, %v, want %d", c, uid, err, os.Geteuid())
		}
	}
	if pipe, _ := net.Pipe(); IsSelfOrRoot(pipe) {
		t.Error("a connection that the kernel does not know is trusted")
	}
}
