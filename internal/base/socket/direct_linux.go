//go:build (amd64 || arm64) && !race

package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Direct returns a listener whose connections use raw, non-blocking system calls that bypass the Go
// scheduler. An ordinary system call wakes the runtime's monitor thread, which then polls for a
// while and may hand the caller's processor to another thread. Deadlines and Close work as usual.
func Direct(l net.Listener) net.Listener { return directListener{l} }

type directListener struct{ net.Listener }

func (l directListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return DirectConn(c), err
}

// DirectConn is like Direct, for one connection.
func DirectConn(c net.Conn) net.Conn {
	switch c.(type) {
	case *net.TCPConn, *net.UnixConn: // only these exact types, since a wrapper may have its own Read and Write
		if raw, err := c.(syscall.Conn).SyscallConn(); err == nil {
			d := &directConn{Conn: c, raw: raw}
			d.in.try, d.out.try = d.in.receive, d.out.send
			return d
		}
	}
	return c
}

type directConn struct {
	net.Conn
	raw     syscall.RawConn
	in, out call
}

// call holds the arguments and results of a read or write. It is reused to avoid allocations.
type call struct {
	sync.Mutex
	try   func(fd uintptr) (done bool)
	bytes []byte
	n     int
	errno syscall.Errno
}

func (c *directConn) Read(b []byte) (int, error) {
	if len(b) == 0 { // a zero-length read would look like EOF
		return c.Conn.Read(b)
	}
	n, err := c.run("read", &c.in, c.raw.Read, b)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (c *directConn) Write(b []byte) (int, error) { return c.run("write", &c.out, c.raw.Write, b) }

// CloseWrite half-closes the connection.
func (c *directConn) CloseWrite() error { return c.Conn.(interface{ CloseWrite() error }).CloseWrite() }

// NetConn returns the socket.
func (c *directConn) NetConn() net.Conn { return c.Conn }

// run retries a read or write each time the socket becomes ready, until it completes.
func (c *directConn) run(op string, call *call, whenReady func(func(uintptr) bool) error, b []byte) (int, error) {
	call.Lock()
	defer call.Unlock()
	call.bytes = b
	call.n = 0
	call.errno = 0
	err := whenReady(call.try)
	call.bytes = nil
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		failed.Op = op // instead of "raw-read", which net/http does not recognize
	}
	if err == nil && call.errno != 0 {
		err = &net.OpError{Op: op, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, call.errno)}
	}
	return call.n, err
}

func (c *call) receive(fd uintptr) bool {
	c.once(unix.SYS_RECVFROM, fd, 0)
	return c.errno != syscall.EAGAIN
}

func (c *call) send(fd uintptr) bool {
	for c.once(unix.SYS_SENDTO, fd, unix.MSG_NOSIGNAL) && c.n < len(c.bytes) {
	}
	return c.errno != syscall.EAGAIN
}

// once makes a system call for the bytes that are left, and reports whether it succeeded.
func (c *call) once(number, fd, flags uintptr) bool {
	for {
		left := c.bytes[c.n:]
		n, _, errno := syscall.RawSyscall6(number, fd, uintptr(unsafe.Pointer(unsafe.SliceData(left))), uintptr(len(left)), flags, 0, 0)
		c.errno = errno
		if errno == 0 {
			c.n += int(n)
		}
		if errno != syscall.EINTR {
			return errno == 0
		}
	}
}
