package wire

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// Message is one packet, decoded. Which fields are set depends on Kind.
type Message struct {
	Kind Kind
	// Row is set for KindRow, KindDelta and KindCopy.
	Row *ledger.Row
	// Inc and Have are set for KindRowWanted: the publisher's incarnation, and the sequence number
	// of the newest row that the requester has from it, or 0.
	Inc, Have uint64
	// Digest is set for KindVectorWanted, and for KindVector once all parts of the vector have
	// arrived.
	Digest uint64
	// ID is set for KindEpoch and KindEpochWanted.
	ID ledger.EpochID
	// Epoch is set for the KindEpoch packet that completes a config epoch, which is sent in several
	// parts. It is nil for the other parts, and for an epoch that is already known.
	Epoch *EpochBody
	// Parcel is set for KindParcel.
	Parcel *Parcel
}

// EpochBody is a config epoch as it is sent. This package does not interpret Body: the caller
// checks that it hashes to ID, and parses it.
type EpochBody struct {
	ID, Parent ledger.EpochID
	Root       uint64
	Body       []byte
}

// Decoder reads packets of other nodes.
type Decoder struct {
	root    uint64
	dir     *ledger.Directory
	vectors *Vectors
	epochs  func(ledger.EpochID) *ledger.Epoch
	merged  func(ledger.NodeID) *ledger.Row
	cells   []allocator.Rate // preallocated space for the demand of the row being decoded
	names   refCache
	parts   assemblies
	learned int // names added to the directory, at most MaxLearned
	// cache holds the decoded budget sections of each publisher's newest row, for reuse if its next
	// row has the same bytes. Sections whose encoding exceeds MaxPacket bytes are not cached.
	cache map[ledger.NodeID]cachedSections

	// Scratch space for decoding one row.
	ids    []ledger.NodeID // maps the row's node indices (refs) to node IDs
	width  int             // length of the directory after the row's new names are added
	extras [][]byte        // slices of the packet
	short  bool            // the row's amounts use the compact encoding of deltas
}

// NewDecoder returns a decoder for the cluster whose first epoch has the hash root. epochs returns
// the epoch of an ID, always the same pointer for the same ID, or nil if it is unknown.
//
// Root 0 accepts packets of every cluster. A joining node uses it until it receives its first
// epoch, and then calls SetRoot.
func NewDecoder(root uint64, dir *ledger.Directory, vectors *Vectors, epochs func(ledger.EpochID) *ledger.Epoch) *Decoder {
	return &Decoder{root: root, dir: dir, vectors: vectors, epochs: epochs, names: refCache{dir: dir}, cache: map[ledger.NodeID]cachedSections{}}
}

// SetMerged sets the function that returns a node's newest merged row, or nil. The decoder
// applies deltas to that row and skips older ones. Without the function every delta counts
// as lost, and every row is read.
func (d *Decoder) SetMerged(merged func(ledger.NodeID) *ledger.Row) { d.merged = merged }

// Decode reads one packet. The result shares no memory with it, but may with
// earlier results, so it must not be changed.
//
// A packet of a kind of a later version gives KindUnknown and no error. Errors
// are *[MalformedError], *[TooLargeError], *[ForeignRootError],
// *[UnknownEpochError], *[UnknownVectorError], *[LostBaseError] and [StaleError];
// after each the packet counts as lost.
func (d *Decoder) Decode(packet []byte) (Message, error) {
	if len(packet) > MaxLong {
		return Message{}, &TooLargeError{Size: len(packet)}
	}
	r := &reader{b: packet}
	h, fields := r.header()
	if err := r.err(); err != nil {
		return Message{}, err
	}
	requestsLineage := h.Kind == KindLineageWanted && h.Root == 0
	if d.root != 0 && h.Root != RootTag(d.root) && !requestsLineage {
		return Message{}, &ForeignRootError{Tag: h.Root}
	}
	switch h.Kind {
	case KindRow, KindDelta, KindCopy:
		row, err := d.row(r, h, fields)
		return Message{Kind: h.Kind, Row: row}, err
	case KindRowWanted:
		m := Message{Kind: h.Kind, Inc: r.uint(1<<64-1, "inc"), Have: r.uint(MaxValue, "seq")}
		return m, r.rest(fields - (rowWantedFields - headFields))
	case KindParcel:
		return r.parcel(fields)
	case KindVector:
		return d.vector(r, fields)
	case KindEpoch:
		return d.epoch(r, h, fields)
	case KindVectorWanted:
		m := Message{Kind: h.Kind, Digest: r.uint(1<<64-1, "digest")}
		return m, r.rest(fields - 1)
	case KindLineageWanted:
		return Message{Kind: h.Kind}, r.rest(fields)
	case KindEpochWanted:
		m := Message{Kind: h.Kind, ID: r.epochID("epoch")}
		return m, r.rest(fields - 2)
	default:
		return Message{Kind: KindUnknown}, r.rest(fields)
	}
}

// rest skips n fields that a later minor version added, rejects trailing bytes, and returns the
// packet's first error.
func (r *reader) rest(n int) error {
	r.skip(n, "later")
	r.end()
	return r.err()
}

// part reads the last three fields of a packet that carries part of a vector or an epoch.
func (r *reader) part(limit int) (total, offset int, part []byte) {
	total = int(r.uint(uint64(limit), "total"))
	offset = int(r.uint(uint64(limit), "offset"))
	part = r.bin(PartSize, "part")
	if !partFits(total, offset, len(part)) {
		r.fail(ReasonMismatch, "part")
	}
	return total, offset, part
}

func (d *Decoder) vector(r *reader, fields int) (Message, error) {
	digest := r.uint(1<<64-1, "digest")
	total, offset, part := r.part(8 * MaxRefs)
	if total%8 != 0 {
		r.fail(ReasonMismatch, "total")
	}
	if err := r.rest(fields - (vectorFields - headFields)); err != nil {
		return Message{}, err
	}
	m := Message{Kind: KindVector, Digest: digest}
	if d.vectors.Has(digest) {
		return m, nil
	}
	incs := d.parts.add(assemblyKey{kind: KindVector, digest: digest, total: total}, offset, part)
	if incs == nil {
		m.Digest = 0
		return m, nil
	}
	if digestOf(incs) != digest {
		return Message{}, malformed(ReasonMismatch, "digest")
	}
	d.vectors.put(digest, incs)
	return m, nil
}

func (d *Decoder) epoch(r *reader, h Header, fields int) (Message, error) {
	w := assemblyKey{kind: KindEpoch, id: r.epochID("epoch"), parent: r.epochID("parent")}
	root := r.uint(1<<64-1, "root")
	total, offset, part := r.part(MaxBody)
	if err := r.rest(fields - (epochFields - headFields)); err != nil {
		return Message{}, err
	}
	if d.root != 0 && root != d.root {
		return Message{}, &ForeignRootError{Tag: RootTag(root)}
	}
	if RootTag(root) != h.Root {
		return Message{}, malformed(ReasonMismatch, "root")
	}
	m := Message{Kind: KindEpoch, ID: w.id}
	if d.epochs(w.id) != nil {
		return m, nil
	}
	w.digest, w.total = root, total
	if body := d.parts.add(w, offset, part); body != nil {
		m.Epoch = &EpochBody{ID: w.id, Parent: w.parent, Root: root, Body: body}
	}
	return m, nil
}
