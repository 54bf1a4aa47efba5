// Package chunked sends messages that are too large for a gossip row to a single peer, by splitting
// them into chunks. Package core connects it to the network, and features such as allowances and
// usage reports register handlers.
//
// A message arrives complete or not at all, and may be lost, delayed, duplicated or reordered. So a
// sender resends a message until it sees the effect. Chunks from several transmissions of the same
// message are combined. Versions without chunked messages ignore them. One goroutine owns a
// [Transport].
package chunked

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/gossip/wire"
)

// Tag identifies the type of a message. The values are part of the wire format.
type Tag uint8

// The message types.
const (
	Allowances Tag = 1 + iota
	Usage
	_
	_
	BillRequests
	BillResponses
	SharedBucket
	FileDigests
)

const (
	// Each large chunk uses one of the gossip transport's few streams to its peer, so at most burst chunks are
	// sent in each interval of length gap. That limits the rate to 12 MB/s.
	burst = 4
	gap   = int64(20 * time.Millisecond)

	// An incomplete message is dropped after reassemblyTimeout without a new chunk. All incomplete
	// messages together use at most maxBuffered bytes.
	reassemblyTimeout = int64(30 * time.Second)
	maxBuffered       = 2 * wire.MaxParcel
)

// Handler processes a complete message, and may retain it. The bytes are untrusted input.
type Handler func(now int64, from string, value []byte)

// Transport sends and reassembles the chunked messages of one node.
type Transport struct {
	send     func(to string, part wire.Parcel)
	handlers map[Tag]Handler

	queue  []outgoing
	sendAt int64

	arriving map[route]*incoming
	buffered int
}

type route struct {
	peer string
	tag  Tag
}

type outgoing struct {
	route
	value  []byte
	digest uint64
	offset int
}

type incoming struct {
	digest      uint64
	total, have int
	parts       map[int][]byte // by offset
	lastChunkAt int64
}

// New returns a Transport that passes each outgoing chunk to send.
func New(send func(to string, part wire.Parcel)) *Transport {
	return &Transport{send: send, handlers: map[Tag]Handler{}, arriving: map[route]*incoming{}}
}

// Handle registers h for messages with the given tag. Messages without a handler are dropped.
func (p *Transport) Handle(tag Tag, h Handler) { p.handlers[tag] = h }

// Send queues a message of 1 to wire.MaxParcel bytes, and returns false for any other size. If a
// message with the same peer and tag is queued and its transmission has not begun, the new message
// replaces it. The caller must not modify value afterwards.
func (p *Transport) Send(to string, tag Tag, value []byte) bool {
	if len(value) == 0 || len(value) > wire.MaxParcel {
		return false
	}
	o := outgoing{route: route{to, tag}, value: value, digest: xxhash.Sum64(value)}
	if i := slices.IndexFunc(p.queue, func(q outgoing) bool { return q.route == o.route && q.offset == 0 }); i >= 0 {
		p.queue[i] = o
	} else {
		p.queue = append(p.queue, o)
	}
	return true
}

// SendNow immediately sends a message of 1 to wire.PartSize bytes, bypassing the queue.
func (p *Transport) SendNow(to string, tag Tag, value []byte) {
	p.send(to, wire.Parcel{Tag: uint8(tag), Digest: xxhash.Sum64(value), Total: len(value), Part: value})
}

// Flush sends the chunks that are due, and returns when to call it again.
func (p *Transport) Flush(now int64) (next int64) {
	if len(p.arriving) > 0 {
		maps.DeleteFunc(p.arriving, func(_ route, in *incoming) bool {
			old := now-in.lastChunkAt > reassemblyTimeout
			if old {
				p.buffered -= in.have
			}
			return old
		})
	}
	if len(p.queue) > 0 && now >= p.sendAt {
		p.sendAt = now + gap
		for long := 0; long < burst && len(p.queue) > 0; {
			if p.sendPart() > wire.PartSize {
				long++
			}
		}
	}
	if len(p.queue) == 0 {
		return math.MaxInt64
	}
	return p.sendAt
}

func (p *Transport) sendPart() (size int) {
	o := &p.queue[0]
	part := o.value[o.offset:min(o.offset+wire.ParcelPart, len(o.value))]
	p.send(o.peer, wire.Parcel{Tag: uint8(o.tag), Digest: o.digest, Total: len(o.value), Offset: o.offset, Part: part})
	if o.offset += len(part); o.offset == len(o.value) {
		p.queue = slices.Delete(p.queue, 0, 1)
	}
	return len(part)
}

// Receive processes a decoded chunk, and calls the handler if the chunk completes a message.
func (p *Transport) Receive(now int64, from string, part *wire.Parcel) {
	handle, value := p.handlers[Tag(part.Tag)], part.Part
	if handle == nil {
		return
	}
	if len(value) < part.Total {
		value = p.reassemble(now, route{from, Tag(part.Tag)}, part)
	}
	if value != nil && xxhash.Sum64(value) == part.Digest {
		handle(now, from, value)
	}
}

// reassemble adds a chunk, and returns the message once it is complete. Only one message per peer
// and tag is reassembled at a time.
func (p *Transport) reassemble(now int64, r route, part *wire.Parcel) []byte {
	in := p.arriving[r]
	if in != nil && (in.digest != part.Digest || in.total != part.Total) {
		p.buffered -= in.have
		delete(p.arriving, r)
		in = nil
	}
	if p.buffered+len(part.Part) > maxBuffered || in == nil && len(p.arriving) >= wire.MaxNodes {
		return nil
	}
	if in == nil {
		in = &incoming{digest: part.Digest, total: part.Total, parts: map[int][]byte{}}
		p.arriving[r] = in
	}
	in.lastChunkAt = now
	if in.parts[part.Offset] == nil {
		in.parts[part.Offset] = part.Part
		in.have += len(part.Part)
		p.buffered += len(part.Part)
	}
	if in.have < in.total {
		return nil
	}
	p.buffered -= in.have
	delete(p.arriving, r)
	value := make([]byte, 0, in.total)
	for len(value) < in.total {
		value = append(value, in.parts[len(value)]...)
	}
	return value
}
