package localuser

import (
	"net/netip"
	"os"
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
