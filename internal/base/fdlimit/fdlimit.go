// Package fdlimit keeps traffic from using up a process's file descriptors.
//
// Every connection takes one. If clients took them all, the health probe would be
// locked out, and an orchestrator would kill a node that is serving. The system
// always hands out the lowest free number, so a high number shows that few are
// left, and nothing needs counting: connections of clients give up the top two
// reserves of numbers, and connections to backends the top one. A reserve is an
// eighth of the limit, 64 at most.
//
// Everything is safe for concurrent use.
package fdlimit

import (
	"errors"
	"math"
	"net"
	"os"
	"syscall"
)

// How many reserves a connection must leave free. Clients leave more, so that those
// that are connected can still reach a backend.
const (
	backendReserves = 1
	clientReserves  = 2
)

// Accept returns the next connection of l for which there is room. It closes the
// others, so that a balancer tries another node at once.
func Accept(l net.Listener) (net.Conn, error) {
	for {
		c, err := l.Accept()
		if s, ok := c.(syscall.Conn); !ok || canAcceptClient(s) {
			return c, err
		}
		_ = c.Close()
	}
}

// DialControl is a [net.Dialer]'s Control: it fails a connection for which there is
// no room, as the system would a little later.
func DialControl(_, _ string, raw syscall.RawConn) error {
	if !leavesReserves(raw, backendReserves) {
		return syscall.EMFILE
	}
	return nil
}

// Exhausted reports whether there is no room for another client at this moment.
func Exhausted() bool {
	f, err := os.Open(os.DevNull)
	if err != nil {
		return IsShortage(err)
	}
	defer f.Close()
	return !canAcceptClient(f)
}

// IsShortage reports whether err says that the process or the system has no
// descriptor left.
func IsShortage(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

func canAcceptClient(c syscall.Conn) bool {
	raw, err := c.SyscallConn()
	return err != nil || leavesReserves(raw, clientReserves)
}

// leavesReserves reports whether a descriptor is below so many reserves.
func leavesReserves(raw syscall.RawConn, reserves uint64) bool {
	limit, ok := Limit(), true
	_ = raw.Control(func(fd uintptr) { // fails only if it is closed
		ok = uint64(fd) < limit-reserves*min(limit/8, 64)
	})
	return ok
}

// unlimited is the limit where none is known.
const unlimited = math.MaxUint64
