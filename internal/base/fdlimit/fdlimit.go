// Package fdlimit keeps traffic from exhausting the process's file descriptors.
//
// If client connections took every descriptor, health probes would fail, and an orchestrator would
// kill a working node. The OS always allocates the lowest free descriptor number, so a high number
// shows that few are left, without any counting. Client connections may not use the top two
// reserves of numbers, and backend connections may not use the top one. A reserve is an eighth of
// the limit, at most 64.
//
// All functions are safe for concurrent use.
package fdlimit

import (
	"errors"
	"math"
	"net"
	"os"
	"syscall"
)

// The number of reserves (an eighth of the descriptor limit each, at most 64 descriptors) that a
// new backend or client connection must leave free. A new client must leave more, so that clients
// that are already connected can still reach a backend.
const (
	backendReserves = 1
	clientReserves  = 2
)

// Accept returns the next connection of l that leaves enough descriptors free. It closes other
// connections, so that a load balancer tries another node immediately.
func Accept(l net.Listener) (net.Conn, error) {
	for {
		c, err := l.Accept()
		if s, ok := c.(syscall.Conn); !ok || canAcceptClient(s) {
			return c, err
		}
		_ = c.Close()
	}
}

// DialControl is a Control function for [net.Dialer]. It fails with EMFILE if the connection would
// leave too few descriptors free.
func DialControl(_, _ string, raw syscall.RawConn) error {
	if !leavesReserves(raw, backendReserves) {
		return syscall.EMFILE
	}
	return nil
}

// Exhausted reports whether too few descriptors are free to accept another client.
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

// leavesReserves reports whether the socket's descriptor number is low enough to leave the given
// number of reserves free below the process's limit. One reserve is an eighth of the limit, at most
// 64 descriptors.
func leavesReserves(raw syscall.RawConn, reserves uint64) bool {
	limit, ok := Limit(), true
	_ = raw.Control(func(fd uintptr) { // fails only if it is closed
		ok = uint64(fd) < limit-reserves*min(limit/8, 64)
	})
	return ok
}

// unlimited is the limit where none is known.
const unlimited = math.MaxUint64
