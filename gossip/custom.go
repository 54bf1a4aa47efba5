package gossip

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// customTransport wraps a [Config.Transport] so that, like the real sockets, it can divert the
// datagrams that bypass memberlist: express packets and those that type shortcut handles.
type customTransport struct {
	memberlist.Transport
	packets chan *memberlist.Packet // the datagrams that are passed on to memberlist
	down    chan struct{}
	reused  atomic.Bool // Shutdown leaves the inner transport open, for the memberlist at the next address
	once    sync.Once
	wg      sync.WaitGroup
}

func newCustomTransport(inner memberlist.Transport) *customTransport {
	return &customTransport{Transport: inner, packets: make(chan *memberlist.Packet), down: make(chan struct{})}
}

// receive offers each datagram to take, and passes it to memberlist if take returns false.
func (t *customTransport) receive(take func([]byte, netip.AddrPort) bool) {
	for {
		select {
		case p := <-t.Transport.PacketCh():
			var from netip.AddrPort // stays invalid unless the transport has IP addresses
			if p.From != nil {
				from, _ = netip.ParseAddrPort(p.From.String())
			}
			if len(p.Buf) == 0 || take(p.Buf, from) {
				continue
			}
			select {
			case t.packets <- p:
			case <-t.down:
				return
			}
		case <-t.down:
			return
		}
	}
}

// WriteToAddress includes the node's name if the inner transport is a NodeAwareTransport.
func (t *customTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if aware, ok := t.Transport.(memberlist.NodeAwareTransport); ok {
		return aware.WriteToAddress(b, a)
	}
	return t.WriteTo(b, a.Addr)
}

func (t *customTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// Shutdown stops the inner transport first, because that may wait until its last packet is read.
func (t *customTransport) Shutdown() (err error) {
	if !t.reused.Load() {
		err = t.Transport.Shutdown()
	}
	t.once.Do(func() { close(t.down) })
	t.wg.Wait()
	return err
}

// sendDatagram sends bytes that bypass memberlist. It does not keep them.
func (s *sharedState) sendDatagram(b []byte, to *memberlist.Node) error {
	if socket := s.sockets.Load(); socket != nil {
		return socket.send(b, to)
	}
	if s.cfg.Transport == nil {
		return ErrClosed
	}
	_, err := s.transport.Load().WriteToAddress(slices.Clone(b), to.FullAddress()) // a transport may keep the bytes
	return err
}
