// Package localuser asks the kernel which user of this machine has opened a connection.
//
// Every user of a machine can reach its loopback addresses. A port that has no token uses this package
// to admit only the users who could read the node's files anyway. Unlike a token in a file, that needs
// no set-up, and works for browsers and curl.
package localuser

import (
	"errors"
	"net"
	"net/netip"
	"os"
)

var errNoSocket = errors.New("no process of this machine has the other end of the connection")

// IsSelfOrRoot reports whether the other end of an accepted TCP or unix connection belongs to the
// user of this process or to root. It returns false if the kernel does not name the user.
func IsSelfOrRoot(c net.Conn) bool {
	uid, err := userOf(c)
	return err == nil && (uid == 0 || int(uid) == os.Geteuid())
}

func userOf(c net.Conn) (uid uint32, err error) {
	switch c := c.(type) {
	case *net.TCPConn:
		return tcpUser(plain(c.RemoteAddr()), plain(c.LocalAddr()))
	case *net.UnixConn:
		raw, err := c.SyscallConn()
		if err != nil {
			return 0, err
		}
		closed := raw.Control(func(fd uintptr) { uid, err = unixUser(int(fd)) })
		return uid, errors.Join(closed, err)
	}
	return 0, errNoSocket
}

// plain returns a TCP address without the IPv6 form in which a dual-stack socket reports IPv4.
func plain(a net.Addr) netip.AddrPort {
	tcp, _ := a.(*net.TCPAddr) // nil gives an invalid address, which no socket has
	at := tcp.AddrPort()
	return netip.AddrPortFrom(at.Addr().Unmap().WithZone(""), at.Port())
}
