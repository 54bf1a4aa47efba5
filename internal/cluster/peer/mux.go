// Package peer is how the parts of a node talk to the same parts of other nodes, beside the rows
// of the budget protocol.
//
// A [Mux] shares gossip's datagrams among several channels. An [RPC] makes request/response calls
// over gossip's streams.
package peer

import (
	"sync"
	"sync/atomic"
)

// Channel is the first byte of a datagram, and says which part of the node it is for. The numbers
// are part of the wire format. A node ignores a channel that it does not know, so a new kind of
// message gets a new channel.
type Channel byte

// The channels. v0.3.0 knows the first three.
const (
	Counts    Channel = iota // the key counter
	Secrets                  // the secrets of the key hash
	Overrides                // overrides, and the most refused keys
	Durable                  // which nodes hold durable state, and the gaps in it
	channels
)

// MaxPacket is the most bytes for [Mux.Send]. With all headers they fit an MTU of 1280.
const MaxPacket = 1100

// Network carries datagrams within the node's lineage, as gossip.Gossip does.
type Network interface {
	SendExpress(peer string, packet []byte) bool
	OnExpress(func(from string, packet []byte))
}

// Handler receives the packets of one channel. It runs on the goroutine that reads the socket, so
// it must be brief, and it must not keep the bytes.
type Handler func(from string, packet []byte)

// Mux sends and receives datagrams by channel. The zero value drops everything until Connect. It
// is safe for concurrent use.
type Mux struct {
	network  atomic.Pointer[Network]
	handlers [channels]atomic.Pointer[Handler]
}

// Connect starts to use a network.
func (m *Mux) Connect(n Network) {
	m.network.Store(&n)
	n.OnExpress(m.receive)
}

// Handle sets the receiver of a channel.
func (m *Mux) Handle(c Channel, h Handler) { m.handlers[c].Store(&h) }

var buffers = sync.Pool{New: func() any { return new([1 + MaxPacket]byte) }}

// Send sends a datagram of at most MaxPacket bytes, which may be lost. It does not keep the bytes.
func (m *Mux) Send(peer string, c Channel, packet []byte) {
	if n := m.network.Load(); n != nil {
		b := buffers.Get().(*[1 + MaxPacket]byte)
		(*n).SendExpress(peer, append(append(b[:0], byte(c)), packet...))
		buffers.Put(b)
	}
}

func (m *Mux) receive(from string, packet []byte) {
	if len(packet) == 0 || Channel(packet[0]) >= channels {
		return
	}
	if h := m.handlers[packet[0]].Load(); h != nil {
		(*h)(from, packet[1:])
	}
}
