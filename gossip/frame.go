package gossip

import (
	"encoding/binary"
	"errors"

	"github.com/subak-io/subak/internal/base/protocol"
)

// Every packet travels in a frame, because memberlist does not report to its delegate who sent a
// message or by which path:
//
//	version(1) kind|flags(1) fingerprint(8) counter(2) name length(1) name packet
//
// A relayed frame keeps the name and the fingerprint of the publisher.
const (
	frameVersion = 1
	frameFixed   = 1 + 1 + 8 + 2 + 1
	frameCopy    = 0x80 // second copy of a row, sent 25 ms after the first
	frameOnly    = 0x40 // a row encoded for one receiver, which neither relays it nor checks it for duplicates
	frameRoutine = 0x20 // a row without an urgent change, for which the reader of the inbox need not wake up
	frameKind    = 0x0f
)

type kind uint8

const (
	kindRow      kind = iota + 1 // a published row, straight from its publisher
	kindRelay                    // a published row, relayed by broadcast
	kindUnicast                  // a packet for one receiver, which neither relays it nor checks it for duplicates
	kindState                    // the blob of a push/pull
	kindLeave                    // the sender is shutting down; no packet
	kindReach                    // a network test, see reach.go
	kindGreeting                 // a packet that is delivered even between separately bootstrapped clusters; see Gossip.Greet
)

var (
	errFrameShort   = errors.New("frame: too short")
	errFrameVersion = errors.New("frame: unknown version")
	errFrameKind    = errors.New("frame: unknown kind")
	errFrameName    = errors.New("frame: bad node name")
)

type frame struct {
	kind        kind
	copied      bool // see frameCopy
	only        bool // see frameOnly
	routine     bool // see frameRoutine
	fingerprint uint64
	counter     uint16 // rows only: how many the sender has sent to this peer, modulo 65536
	from        string
	packet      []byte // aliases the parsed bytes
}

func (f *frame) encode() []byte {
	return f.append(make([]byte, 0, frameFixed+len(f.from)+len(f.packet)))
}

// setCounter replaces the counter of an encoded frame.
func setCounter(b []byte, counter uint16) { binary.BigEndian.PutUint16(b[10:], counter) }

func (f *frame) append(b []byte) []byte {
	k := byte(f.kind)
	if f.copied {
		k |= frameCopy
	}
	if f.only {
		k |= frameOnly
	}
	if f.routine {
		k |= frameRoutine
	}
	b = append(b, frameVersion, k)
	b = binary.BigEndian.AppendUint64(b, f.fingerprint)
	b = binary.BigEndian.AppendUint16(b, f.counter)
	b = append(b, byte(len(f.from)))
	b = append(b, f.from...)
	return append(b, f.packet...)
}

// parseFrame reads untrusted bytes. Unknown flag bits are ignored.
func parseFrame(b []byte) (frame, error) {
	if len(b) < frameFixed {
		return frame{}, errFrameShort
	}
	if b[0] != frameVersion {
		return frame{}, errFrameVersion
	}
	f := frame{
		kind:        kind(b[1] & frameKind),
		copied:      b[1]&frameCopy != 0,
		only:        b[1]&frameOnly != 0,
		routine:     b[1]&frameRoutine != 0,
		fingerprint: binary.BigEndian.Uint64(b[2:]),
		counter:     binary.BigEndian.Uint16(b[10:]),
	}
	if f.kind < kindRow || f.kind > kindGreeting {
		return frame{}, errFrameKind
	}
	end := frameFixed + int(b[12])
	if len(b) < end {
		return frame{}, errFrameShort
	}
	f.from = string(b[frameFixed:end])
	if !validName(f.from) {
		return frame{}, errFrameName
	}
	f.packet = b[end:]
	return f, nil
}

// Node metadata, at most 512 bytes in memberlist:
//
//	version(1) fingerprint(8) flags(1) secrets protocol(1)
//
// keyMeta describes the secrets. protocol is a [protocol.Number], and may be missing. A reader ignores further bytes.
const (
	metaVersion = 1
	metaBytes   = 1 + 8
)

// encodeMeta returns the metadata up to its flags.
func encodeMeta(fingerprint uint64) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{metaVersion}, fingerprint), protocol.GossipFlags)
}

// parseProtocol returns the protocol number in untrusted metadata, or 0.
func parseProtocol(meta []byte) byte {
	if len(meta) <= keyCountAt {
		return 0
	}
	if at := keyCountAt + 1 + idBytes*int(meta[keyCountAt]); at < len(meta) {
		return meta[at]
	}
	return 0
}

func parseMeta(b []byte) (fingerprint uint64, ok bool) {
	if len(b) < metaBytes || b[0] < metaVersion {
		return 0, false
	}
	return binary.BigEndian.Uint64(b[1:]), true
}
