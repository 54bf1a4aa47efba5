// Package peer provides node-to-node messaging for everything except the budget protocol's gossip
// rows, such as key counts, overrides and snapshots.
//
// Both of its mechanisms use the transport of package gossip. A [Mux] multiplexes unreliable
// datagrams by channel (mux.go). An [RPC] makes request/response calls over streams (rpc.go).
package peer

import (
	"sync"
	"sync/atomic"
)

// Channel is the first byte of a datagram, and selects the component that receives it. The values
// are part of the wire format. A node ignores unknown channels, so give a new kind of message a new
// channel.
type Channel byte

// The channels.
const (
	Counts    Channel = iota // the key counter
	Secrets                  // the secrets of the key hash
	Overrides                // overrides, and the most refused keys
	Durable                  // which nodes hold durable state, and the gaps in it
	Clocks                   // the nodes' wall clock times
	Forecasts                // what the calls to models have shown
	channels
)

// MaxPacket is the maximum payload of [Mux.Send] in bytes. With all headers, it fits an MTU of
// 1280.
const MaxPacket = 1100

// Network carries datagrams between the nodes of one cluster. gossip.Gossip implements it.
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
