// Package descriptors keeps client traffic from exhausting the file descriptors of a process.
//
// Deprecated: A node does this itself. For other listeners, use golang.org/x/net/netutil.LimitListener.
package descriptors

import (
	"net"
	"syscall"

	"github.com/subak-io/subak/internal/base/fdlimit"
)

// Accept returns the next connection from l. While descriptors are scarce it closes new connections
// instead, so that a load balancer tries another node immediately.
func Accept(l net.Listener) (net.Conn, error) { return fdlimit.Accept(l) }

// DialControl is a Control function for a [net.Dialer]. It fails with EMFILE while descriptors are
// scarce.
func DialControl(network, address string, raw syscall.RawConn) error {
	return fdlimit.DialControl(network, address, raw)
}

// Exhausted reports whether [Accept] would currently close a new connection.
func Exhausted() bool { return fdlimit.Exhausted() }

// IsShortage reports whether err means that the process or the system has run out of descriptors.
func IsShortage(err error) bool { return fdlimit.IsShortage(err) }

// Limit returns the maximum number of descriptors that the process may open.
func Limit() uint64 { return fdlimit.Limit() }
