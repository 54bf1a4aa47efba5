package localuser

import (
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
)

func TestOnlyAnOpenSocketWithBothAddressesHasAUser(t *testing.T) {
	for name, lookUp := range map[string]func(client, server netip.AddrPort) (uint32, error){"the fastest way": tcpUser, "the tables": searchTables} {
		for _, host := range []string{"127.0.0.1", "::1"} {
			client, server := connect(t, "tcp", "[::]:0", host)
			from, to := plain(server.RemoteAddr()), plain(server.LocalAddr())
			if uid, err := lookUp(from, to); err != nil || int(uid) != os.Geteuid() {
				t.Errorf("%s, %s: got %d, %v", name, host, uid, err)
			}
			if uid, err := lookUp(to, netip.AddrPortFrom(to.Addr(), 1)); err == nil {
				t.Errorf("%s, %s: a listener passes for a client of user %d", name, host, uid)
			}
			client.Close()
			if uid, err := lookUp(from, to); err == nil {
				t.Errorf("%s, %s: a closed socket has user %d", name, host, uid)
			}
		}
	}
}

func TestANodeThatIsNotRootTrustsOnlyItsOwnUserAndRoot(t *testing.T) {
	const root, node, other = 0, 65534, 65533
	as := func(uid int, do func()) {
		if os.Geteuid() != root || syscall.Seteuid(uid) != nil {
			t.Skip("only root can act as several users")
		}
		defer func() {
			if err := syscall.Seteuid(root); err != nil {
				t.Fatal(err)
			}
		}()
		do()
	}
	for caller, want := range map[int]bool{root: true, node: true, other: false} {
		var server net.Conn
		as(caller, func() { _, server = connect(t, "tcp", "127.0.0.1:0", "127.0.0.1") })
		as(node, func() {
			if got := IsSelfOrRoot(server); got != want {
				t.Errorf("user %d: got %t, want %t", caller, got, want)
			}
		})
	}
}
