// Package udp sends and receives datagrams without waking the Go runtime's monitor thread (sysmon).
//
// Package net notifies the runtime of every system call, in case it blocks. That wakes the monitor,
// which then polls for a while and may hand the caller's processor to another thread. For one
// datagram that costs more than the call, and a call on a non-blocking socket never needs it.
package udp

import "net/netip"

// Conn is the part of a UDP socket that carries datagrams. Any goroutine may write, and one at a
// time may read. The socket's deadlines and Close still apply.
type Conn interface {
	ReadFromUDPAddrPort(b []byte) (n int, from netip.AddrPort, err error)
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (n int, err error)
}
