package wire

import (
	"bytes"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/allocator/ledger"
)

// Encoder writes packets of one node. It reuses its memory: encoding a row does
// not allocate except in the rare cases that [Encoder.Row] names.
type Encoder struct {
	root    uint64
	dir     *ledger.Directory
	names   refCache
	vectors *Vectors
	current vectorState
	history history
	limit   int // target maximum size of a delta, in bytes

	buf bytes.Buffer
	out *msgpack.Encoder // into buf

	// Scratch space for encoding one row.
	extras   []ledger.NodeID // nodes that the row mentions but its epoch does not list, sorted by name
	incs     []byte
	heard    []byte
	wait     []byte
	pressure []byte
	waiting  []bool // by the node's index in the packet
	sections []byte // all sections, or the changes since base
	base     uint64 // the row's seq minus the base's seq; 0 if the row has all sections
	pairs    []pair
	copied   copied
}

// vectorState identifies the incarnation vector (the list of all nodes' incarnation numbers) that
// this node's rows refer to, and counts the rows that have used it.
type vectorState struct {
	digest uint64
	rows   uint64
}

// An incarnation vector that has changed is sent with the next freshRows rows, in case some are
// lost. After that it is sent with every repeatRows-th row, for nodes that have joined since.
const (
	freshRows  = 3
	repeatRows = 16
)

// NewEncoder returns an encoder for the cluster whose first epoch has the hash root. vectors and
// dir are shared with the node's Decoder.
func NewEncoder(root uint64, dir *ledger.Directory, vectors *Vectors) *Encoder {
	e := &Encoder{root: root, dir: dir, vectors: vectors, names: refCache{dir: dir}, limit: MaxDelta}
	e.buf.Grow(MaxPacket)
	e.out = msgpack.NewEncoder(&e.buf)
	return e
}

// SetLimit sets the target size of a delta in bytes, at most MaxDelta. A delta always has the
// changes since the previous row. As far as this size allows, it also repeats older changes, so
// that receivers that missed some rows can still apply it.
func (e *Encoder) SetLimit(bytes int) { e.limit = min(bytes, MaxDelta) }

// start begins a packet of n fields after the ones all packets share.
// Writing to a bytes.Buffer cannot fail, so the library's errors are always nil
// and are not looked at, here and in the other methods.
func (e *Encoder) start(k Kind, n int) {
	e.buf.Reset()
	_ = e.out.EncodeArrayLen(headFields + n)
	e.uint(FormatMajor*16 + FormatMinor)
	e.uint(uint64(k))
	e.uint(uint64(RootTag(e.root)))
}

func (e *Encoder) uint(n uint64) { _ = e.out.EncodeUint(n) }

func (e *Encoder) bin(b []byte) {
	_ = e.out.EncodeBytesLen(len(b))
	e.buf.Write(b)
}

func (e *Encoder) epochID(id ledger.EpochID) {
	e.uint(id.Version)
	e.uint(id.Hash)
}

// finish returns a copy of the packet.
func (e *Encoder) finish() []byte { return slices.Clone(e.buf.Bytes()) }

// EpochWanted returns a packet that requests an epoch from a peer. The response is [Encoder.Epoch].
func (e *Encoder) EpochWanted(id ledger.EpochID) []byte {
	e.start(KindEpochWanted, epochWantedFields-headFields)
	e.epochID(id)
	return e.finish()
}

// LineageWanted returns a packet that requests a peer's current epoch. If the encoder has root 0,
// every cluster accepts the packet. The response is [Encoder.Epoch].
func (e *Encoder) LineageWanted() []byte {
	e.start(KindLineageWanted, lineageWantedFields-headFields)
	return e.finish()
}

// VectorWanted returns a packet that requests an incarnation vector from a peer. The response is
// [Encoder.Vector].
func (e *Encoder) VectorWanted(digest uint64) []byte {
	e.start(KindVectorWanted, vectorWantedFields-headFields)
	e.uint(digest)
	return e.finish()
}

// RowWanted returns a packet that requests a publisher's newest row. inc is the publisher's
// incarnation, and have is the sequence number of the newest row that this node has from it, or 0.
// The response is [Encoder.Repair].
func (e *Encoder) RowWanted(inc, have uint64) []byte {
	e.start(KindRowWanted, rowWantedFields-headFields)
	e.uint(inc)
	e.uint(have)
	return e.finish()
}

// Vector returns the packets that carry the incarnation vector with that digest, whichever node
// published it, or nil if it is not stored. A vector of n names takes about n/125 packets; the
// caller limits how often it responds.
func (e *Encoder) Vector(digest uint64) [][]byte {
	incs := e.vectors.get(digest)
	if incs == nil {
		return nil
	}
	packets := make([][]byte, 0, partCount(len(incs)))
	for offset := 0; offset < len(incs); offset += PartSize {
		e.start(KindVector, vectorFields-headFields)
		e.uint(digest)
		e.part(incs, offset)
		packets = append(packets, e.finish())
	}
	return packets
}

func (e *Encoder) part(all []byte, offset int) {
	e.uint(uint64(len(all)))
	e.uint(uint64(offset))
	e.bin(all[offset:min(len(all), offset+PartSize)])
}

// Epoch returns the packets that carry the epoch's body, its ID, its parent's
// and the root. It refuses a body that is empty or over MaxBody and an epoch of
// another root.
func (e *Encoder) Epoch(ep *ledger.Epoch) ([][]byte, error) {
	if ep.Root != e.root {
		return nil, &ForeignRootError{Tag: RootTag(ep.Root)}
	}
	if len(ep.Body) == 0 || len(ep.Body) > MaxBody {
		return nil, malformed(ReasonLength, "part")
	}
	if ep.ID.Version > MaxValue || ep.Parent.Version > MaxValue {
		return nil, malformed(ReasonRange, "epoch")
	}
	packets := make([][]byte, 0, partCount(len(ep.Body)))
	for offset := 0; offset < len(ep.Body); offset += PartSize {
		e.start(KindEpoch, epochFields-headFields)
		e.epochID(ep.ID)
		e.epochID(ep.Parent)
		e.uint(ep.Root)
		e.part(ep.Body, offset)
		packets = append(packets, e.finish())
	}
	return packets, nil
}
