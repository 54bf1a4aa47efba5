package gossip

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// customTransport lets a [Config.Transport] carry the datagrams that bypass memberlist, as the
// sockets do: express packets, and the frames of the shortcut.
type customTransport struct {
	memberlist.Transport
	packets chan *memberlist.Packet // those that are left for memberlist
	down    chan struct{}
	once    sync.Once
	wg      sync.WaitGroup
}

func newCustomTransport(inner memberlist.Transport) *customTransport {
	return &customTransport{Transport: inner, packets: make(chan *memberlist.Packet), down: make(chan struct{})}
}

// receive offers each datagram to take, and passes it to memberlist unless that returns true.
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

// WriteToAddress passes the node's name on to a transport that wants it.
func (t *customTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if aware, ok := t.Transport.(memberlist.NodeAwareTransport); ok {
		return aware.WriteToAddress(b, a)
	}
	return t.WriteTo(b, a.Addr)
}

func (t *customTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// Shutdown stops the inner transport first, because that may wait until its last packet is read.
func (t *customTransport) Shutdown() error {
	err := t.Transport.Shutdown()
	t.once.Do(func() { close(t.down) })
	t.wg.Wait()
	return err
}

// sendDatagram sends bytes that bypass memberlist. It does not keep them.
func (s *station) sendDatagram(b []byte, to *memberlist.Node) error {
	if socket := s.sockets.Load(); socket != nil {
		return socket.send(b, to)
	}
	custom := s.custom.Load()
	if custom == nil {
		return ErrClosed
	}
	_, err := custom.WriteToAddress(slices.Clone(b), to.FullAddress()) // a transport may keep the bytes
	return err
}
