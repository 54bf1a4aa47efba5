//go:build unix

package frontend

import (
	"net"
	"syscall"
	"testing"
	"time"
)

// lateListener accepts a connection only when its accept queue is polled.
type lateListener struct {
	*net.TCPListener
	accept func()
	looks  int
}

func (l *lateListener) SyscallConn() (syscall.RawConn, error) {
	if l.looks++; l.looks == 3 {
		l.accept()
	}
	return l.TCPListener.SyscallConn()
}

func TestAClosingSocketLetsItsBacklogBeAcceptedFirst(t *testing.T) {
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	client, err := net.Dial("tcp", tcp.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for end := time.Now().Add(time.Minute); !hasBacklog(tcp) && time.Now().Before(end); {
		time.Sleep(time.Millisecond) // wait for the last packet of the TCP handshake
	}
	l := &lateListener{TCPListener: tcp}
	s, accepted := &socket{listener: l, lease: newServerLease(l, nil)}, false
	l.accept = func() {
		c, err := s.lease.Accept()
		accepted = err == nil && c.Close() == nil
	}
	s.stopAccepting()
	if !accepted || l.looks != 3 {
		t.Errorf("accepted: %v, after %d looks at the queue, want 3", accepted, l.looks)
	}
}
