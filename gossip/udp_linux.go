//go:build amd64 || arm64

package gossip

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// directUDP returns a connection that uses raw system calls on an unconnected socket, or the socket
// itself if that is not possible.
//
// Package net notifies the runtime of every system call, in case it blocks. That wakes the monitor
// thread (sysmon), which then polls for a while and may hand the caller's processor to another
// thread. For one datagram that costs more than the call, and a non-blocking socket never needs it.
func directUDP(socket *net.UDPConn) datagramConn {
	raw, err := socket.SyscallConn()
	if err != nil {
		return socket
	}
	c := &directConn{socket: socket, raw: raw}
	if raw.Control(func(fd uintptr) {
		c.family, err = syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_DOMAIN)
	}) != nil || err != nil {
		return socket
	}
	c.in.try, c.out.try = c.in.receive, c.out.send
	return c
}

type directConn struct {
	socket *net.UDPConn
	raw    syscall.RawConn
	family int
	in     udpCall

	mu  sync.Mutex // guards out
	out udpCall
}

// udpCall is the arguments and results of a system call. It is reused, so that nothing is allocated.
type udpCall struct {
	try     func(fd uintptr) (done bool)
	bytes   []byte
	address sockaddr
	size    uint32 // of the address
	n       uintptr
	errno   syscall.Errno
}

func (c *udpCall) receive(fd uintptr) bool {
	c.size = uint32(len(c.address))
	c.n, _, c.errno = syscall.RawSyscall6(syscall.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(unsafe.SliceData(c.bytes))), uintptr(len(c.bytes)), 0,
		uintptr(unsafe.Pointer(&c.address)), uintptr(unsafe.Pointer(&c.size)))
	return c.errno != syscall.EAGAIN
}

func (c *udpCall) send(fd uintptr) bool {
	c.n, _, c.errno = syscall.RawSyscall6(syscall.SYS_SENDTO, fd, uintptr(unsafe.Pointer(unsafe.SliceData(c.bytes))), uintptr(len(c.bytes)), 0,
		uintptr(unsafe.Pointer(&c.address)), uintptr(c.size))
	return c.errno != syscall.EAGAIN
}

func (c *directConn) ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error) {
	c.in.bytes = b
	if err := c.raw.Read(c.in.try); err != nil {
		return 0, netip.AddrPort{}, err
	}
	if c.in.errno != 0 {
		return 0, netip.AddrPort{}, os.NewSyscallError("recvfrom", c.in.errno)
	}
	return int(c.in.n), c.in.address.get(c.family), nil
}

func (c *directConn) WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error) {
	if !c.canSendDirectly(to.Addr()) {
		return c.socket.WriteToUDPAddrPort(b, to)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.bytes, c.out.size = b, c.out.address.set(c.family, to)
	if err := c.raw.Write(c.out.try); err != nil {
		return 0, err
	}
	if c.out.errno != 0 {
		return 0, &net.OpError{Op: "write", Net: "udp", Source: c.socket.LocalAddr(), Addr: net.UDPAddrFromAddrPort(to), Err: os.NewSyscallError("sendto", c.out.errno)}
	}
	return int(c.out.n), nil
}

// canSendDirectly reports whether ip is a plain address that this socket can reach. Invalid
// addresses, IPv6 zones, and IPv6 addresses on an IPv4 socket are left to package net.
func (c *directConn) canSendDirectly(ip netip.Addr) bool {
	if !ip.IsValid() || ip.Zone() != "" {
		return false
	}
	return c.family != syscall.AF_INET || ip.Is4()
}

// sockaddr is a sockaddr_in or a sockaddr_in6.
type sockaddr [syscall.SizeofSockaddrInet6]byte

// Offsets of the fields in a sockaddr, after the family.
const portAt, ip4At, ip6At, zoneAt = 2, 4, 8, 24

func (a *sockaddr) set(family int, to netip.AddrPort) (size uint32) {
	binary.NativeEndian.PutUint16(a[:], uint16(family))
	binary.BigEndian.PutUint16(a[portAt:], to.Port())
	if family == syscall.AF_INET {
		*(*[4]byte)(a[ip4At:]) = to.Addr().As4()
		return syscall.SizeofSockaddrInet4
	}
	*(*[16]byte)(a[ip6At:]) = to.Addr().As16()
	return syscall.SizeofSockaddrInet6
}

// get decodes the address. It returns an IPv6 zone as a number, which package net accepts as well
// as a name.
func (a *sockaddr) get(family int) netip.AddrPort {
	port := binary.BigEndian.Uint16(a[portAt:])
	if family == syscall.AF_INET {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(a[ip4At:])), port)
	}
	ip := netip.AddrFrom16([16]byte(a[ip6At:]))
	if zone := binary.NativeEndian.Uint32(a[zoneAt:]); zone != 0 {
		ip = ip.WithZone(strconv.FormatUint(uint64(zone), 10))
	}
	return netip.AddrPortFrom(ip, port)
}

// unreadBytes returns the kernel's memory for the datagrams that wait in a socket, or 0 if it is unknown.
// The system call is raw for the reason given at [directUDP].
func unreadBytes(c *net.UDPConn) int {
	var n uint32
	size := uint32(unsafe.Sizeof(n))
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_, _, _ = syscall.RawSyscall6(syscall.SYS_GETSOCKOPT, fd, unix.SOL_SOCKET, unix.SO_MEMINFO, uintptr(unsafe.Pointer(&n)), uintptr(unsafe.Pointer(&size)), 0)
		})
	}
	return int(n)
}
