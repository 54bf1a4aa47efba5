package gossip

import (
	"errors"
	"fmt"
	"log"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/prometheus/client_golang/prometheus"
)

const (
	datagramMax = 1 << 16
	// udpBuffer is the size to request for each UDP buffer, halved until the kernel grants it. Rows
	// from many nodes arrive in bursts. Datagrams to a vanished host on the same link stay in the
	// send buffer while Linux waits for ARP, up to 208 KiB for each host. That is also the default
	// size of the buffer, and a full buffer blocks the sends to all peers.
	udpBuffer = 2 << 20
	// behindAt is the memory of about 80 small datagrams; see isBehind.
	behindAt      = 64 << 10
	acceptWaitMin = 5 * time.Millisecond
	acceptWaitMax = time.Second
)

// sockets is a UDP and a TCP socket on one port. It replaces memberlist's NetTransport,
// which allocates 64 KiB for every datagram and so keeps the garbage collector busy.
type sockets struct {
	tcp    *net.TCPListener
	udp    *net.UDPConn
	direct datagramConn // the same socket as the field udp, accessed through faster system calls
	logger *log.Logger
	// received, once set, counts the bytes of received datagrams.
	received atomic.Pointer[prometheus.Counter]
	sent     prometheus.Counter // counts the bytes that the method send writes; must be set before send is called
	// first, once set, is called with each datagram before memberlist sees it. If it returns true,
	// the datagram is not passed to memberlist.
	first   atomic.Pointer[func([]byte, netip.AddrPort) bool]
	packets chan *memberlist.Packet
	streams chan net.Conn
	down    chan struct{}
	once    sync.Once
	wg      sync.WaitGroup
}

var _ memberlist.Transport = (*sockets)(nil)

// openSockets listens on bind; port 0 takes one that is free for TCP.
func openSockets(bind netip.AddrPort, logger *log.Logger) (*sockets, error) {
	tcp, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(bind))
	if err != nil {
		return nil, err
	}
	port := tcp.Addr().(*net.TCPAddr).AddrPort().Port()
	datagrams, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(bind.Addr(), port)))
	if err != nil {
		_ = tcp.Close()
		return nil, err
	}
	for _, resize := range []func(int) error{datagrams.SetReadBuffer, datagrams.SetWriteBuffer} {
		for size := udpBuffer; size > 0 && resize(size) != nil; size /= 2 {
		}
	}
	s := &sockets{
		tcp: tcp, udp: datagrams, direct: directUDP(datagrams), logger: logger,
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), down: make(chan struct{}),
	}
	s.wg.Go(s.accept)
	s.wg.Go(s.receive)
	return s, nil
}

func (s *sockets) port() uint16 { return s.tcp.Addr().(*net.TCPAddr).AddrPort().Port() }

// receive reads datagrams and passes each to memberlist in a slice of exactly its size.
func (s *sockets) receive() {
	buffer := make([]byte, datagramMax)
	for {
		n, from, err := s.direct.ReadFromUDPAddrPort(buffer)
		at := time.Now() // read the clock immediately, because it ends a round-trip measurement
		if err != nil {
			if s.ended(err) {
				return
			}
			s.logger.Printf("[ERR] memberlist: Error reading UDP packet: %v", err)
			continue
		}
		if n == 0 {
			continue
		}
		if c := s.received.Load(); c != nil {
			(*c).Add(float64(n))
		}
		if take := s.first.Load(); take != nil && (*take)(buffer[:n], from) || buffer[0] == expressMark {
			continue
		}
		p := &memberlist.Packet{Buf: append([]byte(nil), buffer[:n]...), From: net.UDPAddrFromAddrPort(from), Timestamp: at}
		select {
		case s.packets <- p:
		case <-s.down:
			return
		}
	}
}

// isBehind reports whether this node receives datagrams faster than it reads them. A peer that seems silent may then have
// responded already, and whatever the node sends to find out takes more of the CPU time that it lacks.
func (s *sharedState) isBehind() bool {
	socket := s.sockets.Load()
	return socket != nil && unreadBytes(socket.udp) > behindAt
}

// accept passes streams on, and backs off after errors such as running out of file
// descriptors.
func (s *sockets) accept() {
	wait := acceptWaitMin
	for {
		c, err := s.tcp.AcceptTCP()
		if err != nil {
			if s.ended(err) {
				return
			}
			s.logger.Printf("[ERR] memberlist: Error accepting TCP connection: %v", err)
			select {
			case <-time.After(wait):
			case <-s.down:
				return
			}
			wait = min(2*wait, acceptWaitMax)
			continue
		}
		wait = acceptWaitMin
		select {
		case s.streams <- c:
		case <-s.down:
			_ = c.Close()
			return
		}
	}
}

func (s *sockets) ended(err error) bool {
	select {
	case <-s.down:
		return true
	default:
		return errors.Is(err, net.ErrClosed)
	}
}

// FinalAdvertiseAddr only satisfies the interface. The wrapping transport supplies the advertised
// address.
func (s *sockets) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	a := s.tcp.Addr().(*net.TCPAddr)
	return a.IP, a.Port, nil
}

func (s *sockets) PacketCh() <-chan *memberlist.Packet { return s.packets }
func (s *sockets) StreamCh() <-chan net.Conn           { return s.streams }

// WriteTo sends a datagram to IP:PORT and returns the time just after the system call.
func (s *sockets) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, fmt.Errorf("gossip send: %w", err)
	}
	_, err = s.direct.WriteToUDPAddrPort(b, netip.AddrPortFrom(to.Addr().Unmap(), to.Port()))
	return time.Now(), err
}

// send sends a datagram to a member, and counts its bytes.
func (s *sockets) send(b []byte, to *memberlist.Node) error {
	addr, _ := netip.AddrFromSlice(to.Addr)
	n, err := s.direct.WriteToUDPAddrPort(b, netip.AddrPortFrom(addr.Unmap(), to.Port))
	s.sent.Add(float64(n))
	return err
}

// DialTimeout opens a stream.
func (s *sockets) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", addr, timeout)
}

// Shutdown closes both sockets and waits for their readers.
func (s *sockets) Shutdown() error {
	s.once.Do(func() {
		close(s.down)
		_ = s.tcp.Close()
		_ = s.udp.Close()
	})
	s.wg.Wait()
	return nil
}

// datagramConn is the part of a UDP socket that carries datagrams. Any goroutine may write, and one at a
// time may read. The socket's deadlines and Close still apply.
type datagramConn interface {
	ReadFromUDPAddrPort(b []byte) (n int, from netip.AddrPort, err error)
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (n int, err error)
}
