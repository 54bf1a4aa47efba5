package wire

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// Row encodes r, which was published under epoch ep: in full if that fits in a datagram, and
// otherwise as a delta (see the package comment). The packet is valid until the next call of any
// method. Rows of one publisher must be encoded in order.
//
// While the row's incarnation vector is new and does not fit into the row, extra contains it in
// separate packets, to be sent with the row; the caller may keep those. Row allocates only in that
// case, for a vector used for the first time, and for an epoch seen for the first time.
//
// A packet over MaxPacket is returned together with a *[TooLargeError]: it is complete, and the
// caller counts it and sends it by stream. With any other error there is no packet: a
// *[MalformedError] for a row that the format cannot carry, a *[ForeignRootError] for an epoch of
// another cluster, a *[TooLargeError] for a row over MaxLong. Only the first error is reported;
// nothing is ever omitted or rounded up. The term is rounded down to milliseconds, which is safe: a
// borrower uses the shorter term, and the lender waits for its own.
func (e *Encoder) Row(r *ledger.Row, ep *ledger.Epoch) (packet []byte, extra [][]byte, err error) {
	names, self, err := e.prepare(r, ep)
	if err != nil {
		return nil, nil, err
	}
	e.history.note(r)
	digest, fresh, repeat := e.vectorOf()
	inline := fresh || repeat
	whole, err := e.tryFullRow(r, names, self, digest)
	if err != nil {
		return nil, nil, err
	}
	switch {
	case !whole:
		inline = false
		size := func() int { e.writeRow(r, self, digest, false); return e.buf.Len() }
		if err := e.oldestBase(r, names, self, size); err != nil {
			return nil, nil, err
		}
	case inline:
		e.writeRow(r, self, digest, true)
		if inline = e.buf.Len() <= MaxPacket; !inline {
			e.writeRow(r, self, digest, false)
		}
	}
	if fresh && !inline {
		packet = slices.Clone(e.buf.Bytes()) // the vector packets use buf too
		extra = e.Vector(digest)
	} else {
		packet = e.buf.Bytes()
	}
	return limited(packet, extra)
}

// limited checks the size of an encoded row. Over MaxLong it returns only a TooLargeError. Over
// MaxPacket it returns the packets together with a TooLargeError, since they can still be sent by
// stream.
func limited(packet []byte, extra [][]byte) ([]byte, [][]byte, error) {
	switch size := len(packet); {
	case size > MaxLong:
		return nil, nil, &TooLargeError{Size: size}
	case size > MaxPacket:
		return packet, extra, &TooLargeError{Size: size}
	}
	return packet, extra, nil
}

// Whole encodes any node's row in full, never as a delta, and includes the row's incarnation vector
// if the cluster is small. It is meant for the state of a memberlist push/pull, whose receiver may
// have no earlier rows. The packet is valid until the next call, and may be over MaxPacket.
func (e *Encoder) Whole(r *ledger.Row, ep *ledger.Epoch) ([]byte, error) {
	names, self, err := e.prepare(r, ep)
	if err != nil {
		return nil, err
	}
	if err := e.putSections(r, names, self); err != nil {
		return nil, err
	}
	return e.writeLong(r, self, len(e.incs) > 0 && len(e.incs) <= inlineMax)
}

// writeLong writes a row that may be sent by stream, and stores its incarnation vector for peers
// that request it.
func (e *Encoder) writeLong(r *ledger.Row, self int, inline bool) ([]byte, error) {
	digest := uint64(0)
	if len(e.incs) > 0 {
		digest = digestOf(e.incs)
		e.vectors.put(digest, e.incs)
	}
	e.writeRow(r, self, digest, inline)
	if size := e.buf.Len(); size > MaxLong {
		return nil, &TooLargeError{Size: size}
	}
	return e.buf.Bytes(), nil
}

// inlineMax is the maximum size in bytes of an incarnation vector that [Encoder.Whole] includes in
// a row. It is enough for 64 nodes.
const inlineMax = 64 * 8

// vectorOf returns the digest of the row's incarnation vector, and whether the vector must be sent
// because it is new (fresh) or periodically (repeat).
func (e *Encoder) vectorOf() (digest uint64, fresh, repeat bool) {
	if len(e.incs) == 0 {
		return 0, false, false
	}
	digest = digestOf(e.incs)
	g := &e.current
	if g.digest != digest {
		*g = vectorState{digest: digest}
	}
	fresh = g.rows < freshRows
	repeat = g.rows%repeatRows == 0
	g.rows++
	if fresh || repeat {
		e.vectors.put(digest, e.incs) // keeps the vector cached as long as this node publishes it
	}
	return digest, fresh, repeat
}

// prepare validates the row and encodes all its parts except the sections into the scratch space.
// It returns the table of indices by which the packet refers to nodes, and the publisher's index.
func (e *Encoder) prepare(r *ledger.Row, ep *ledger.Epoch) (n *refTable, self int, err error) {
	if ep.Root != e.root {
		return nil, 0, &ForeignRootError{Tag: RootTag(ep.Root)}
	}
	if r.Epoch != ep.ID {
		return nil, 0, malformed(ReasonMismatch, "epoch")
	}
	if n, err = e.names.of(ep); err != nil {
		return nil, 0, err
	}
	switch millis := r.Term / time.Millisecond; {
	case r.Inc == 0 || r.Seq == 0 || r.Seq > MaxValue:
		return nil, 0, malformed(ReasonRange, "seq")
	case r.Epoch.Version > MaxValue:
		return nil, 0, malformed(ReasonRange, "epoch")
	case millis < 1 || millis > MaxTermMillis:
		return nil, 0, malformed(ReasonRange, "term")
	case len(r.Sections) > MaxSections:
		return nil, 0, malformed(ReasonLength, "sections")
	}
	if err := e.gatherExtras(r, n); err != nil {
		return nil, 0, err
	}
	self = e.ref(n, r.Node)
	if err := e.putHeard(r, n); err != nil {
		return nil, 0, err
	}
	e.putWait(r, n)
	return n, self, e.putPressures(r)
}

// gatherExtras collects in e.extras the nodes that the row mentions but that are in neither its
// config epoch nor the parent epoch. The packet must spell out their names.
func (e *Encoder) gatherExtras(r *ledger.Row, n *refTable) error {
	e.extras = e.extras[:0]
	ok := e.mention(n, r.Node)
	for id := range r.Heard {
		if r.Heard[id] != (ledger.Heard{}) {
			ok = e.mention(n, ledger.NodeID(id)) && ok
		}
	}
	for _, id := range r.Extra {
		ok = e.mention(n, id) && ok
	}
	for i := range r.Sections {
		for _, loan := range r.Sections[i].Loans {
			ok = e.mention(n, loan.To) && ok
		}
		for _, c := range r.Sections[i].Caps {
			ok = e.mention(n, c.Lender) && ok
		}
	}
	switch {
	case !ok:
		return malformed(ReasonRange, "ref")
	case len(e.extras) > MaxExtras:
		return malformed(ReasonLength, "extras")
	}
	if len(e.extras) > 1 {
		slices.SortFunc(e.extras, func(a, b ledger.NodeID) int { return cmp.Compare(e.dir.Name(a), e.dir.Name(b)) })
	}
	for _, id := range e.extras {
		if name := e.dir.Name(id); name == "" || len(name) > MaxName {
			return malformed(ReasonText, "extras")
		}
	}
	return nil
}

// mention adds id to the row's extra names if the epoch does not list it. It returns false for an
// ID that is not in the directory.
func (e *Encoder) mention(n *refTable, id ledger.NodeID) bool {
	if n.ref(id) >= 0 {
		return true
	}
	if id < 0 || int(id) >= e.dir.Len() {
		return false
	}
	if len(e.extras) <= MaxExtras && !slices.Contains(e.extras, id) {
		e.extras = append(e.extras, id)
	}
	return true
}

// ref returns the index by which the packet refers to a node. The node must be listed in the row's
// config epoch or its parent, or be in e.extras.
func (e *Encoder) ref(n *refTable, id ledger.NodeID) int {
	if ref := n.ref(id); ref >= 0 {
		return ref
	}
	return len(n.ids) + slices.Index(e.extras, id)
}

// id is the inverse of ref: it returns the node ID for an index used in the packet.
func (e *Encoder) id(n *refTable, ref int) ledger.NodeID {
	if ref < len(n.ids) {
		return n.ids[ref]
	}
	return e.extras[ref-len(n.ids)]
}

// putHeard encodes r.Heard and the incarnation vector; both stay empty if the row does not carry
// Heard. A Heard of all zeros is encoded, and means that the publisher has received no rows.
func (e *Encoder) putHeard(r *ledger.Row, n *refTable) error {
	e.heard, e.incs = e.heard[:0], e.incs[:0]
	if len(r.Heard) == 0 {
		return nil
	}
	for ref := range len(n.ids) + len(e.extras) {
		id := e.id(n, ref)
		h := ledger.Heard{}
		if int(id) < len(r.Heard) {
			h = r.Heard[id]
		}
		if h.Inc == 0 && h.Seq != 0 || h.Seq > MaxValue {
			return malformed(ReasonRange, "heard")
		}
		e.heard = binary.AppendUvarint(e.heard, heardCode(r.Seq, h))
		if h == (ledger.Heard{}) && id == r.Node {
			h.Inc = r.Inc // include the publisher's own incarnation, so that all nodes of a stable cluster have the same vector
		}
		e.incs = binary.BigEndian.AppendUint64(e.incs, h.Inc)
	}
	return nil
}

func heardCode(seq uint64, h ledger.Heard) uint64 {
	switch {
	case h.Seq != 0:
		return heardRow + zigzag(seq, h.Seq)
	case h.Inc != 0:
		return heardIncarnation
	}
	return heardNever
}

// Codes for one entry of the heard field.
const (
	heardNever       = 0 // the publisher has no record of the node
	heardIncarnation = 1 // the incarnation is known, but no row of it was merged
	heardRow         = 2 // this and higher codes: a row was merged, and the code gives its seq relative to the publisher's
)

// zigzag returns the difference own - other of two numbers up to MaxValue as an
// unsigned number that is small if the difference is.
func zigzag(own, other uint64) uint64 {
	d := int64(own - other)
	return uint64(d)<<1 ^ uint64(d>>63)
}

// unzigzag is the inverse of zigzag: it returns other, given own and the code.
func unzigzag(own, code uint64) uint64 {
	return own - (code>>1 ^ -(code & 1))
}

// putWait encodes the row's wait set (the nodes that must acknowledge its config epoch) as run
// lengths over the node indices. Runs alternate between nodes outside and inside the set, and the
// last run is inside.
func (e *Encoder) putWait(r *ledger.Row, n *refTable) {
	e.wait = e.wait[:0]
	if len(r.Extra) == 0 {
		return
	}
	e.waiting = slices.Grow(e.waiting[:0], len(n.ids)+len(e.extras))[:len(n.ids)+len(e.extras)]
	clear(e.waiting)
	for _, id := range r.Extra {
		e.waiting[e.ref(n, id)] = true
	}
	run, in := uint64(0), false
	for _, w := range e.waiting {
		if w != in {
			e.wait = binary.AppendUvarint(e.wait, run)
			run, in = 0, w
		}
		run++
	}
	if in {
		e.wait = binary.AppendUvarint(e.wait, run)
	}
}

// writeRow writes the packet for a full row or, if e.base is set, for a delta. Its binary fields
// must already be encoded in the scratch space.
func (e *Encoder) writeRow(r *ledger.Row, self int, digest uint64, inline bool) {
	tail := e.tailFields(r)
	if e.base == 0 {
		e.startRow(r, self, KindRow, rowFields+tail)
	} else {
		e.startRow(r, self, KindDelta, deltaFields+tail)
		e.uint(e.base)
	}
	if tail > 0 {
		if inline {
			e.bin(e.incs)
		} else {
			e.uint(digest)
		}
	}
	if tail > 1 {
		e.bin(e.heard)
	}
	e.writeTail(r, tail-2)
}

// startRow writes the fields, up to and including the sections, with which full rows, deltas and
// per-peer copies all begin.
func (e *Encoder) startRow(r *ledger.Row, self int, k Kind, fields int) {
	e.start(k, fields-headFields)
	e.epochID(r.Epoch)
	e.uint(uint64(self))
	e.uint(r.Inc)
	e.uint(r.Seq)
	e.uint(marksOf(r))
	e.uint(uint64(r.Term / time.Millisecond))
	e.uint(uint64(r.Digest))
	e.bin(e.sections)
}

// writeTail writes the first n of the optional fields wait, extras and clock, and then the pressure
// and the extension fields if the row has them.
func (e *Encoder) writeTail(r *ledger.Row, n int) {
	if n > 0 {
		e.bin(e.wait)
	}
	if n > 1 {
		_ = e.out.EncodeArrayLen(len(e.extras))
		for _, id := range e.extras {
			_ = e.out.EncodeString(e.dir.Name(id))
		}
	}
	if n > 2 {
		e.uint(uint64(r.Clock))
	}
	if len(e.pressure) > 0 {
		e.bin(e.pressure)
	}
	if len(r.Tagged) > 0 {
		e.writeTagged(r.Tagged)
	}
}

// tailFields returns how many of the seven optional fields are written.
func (e *Encoder) tailFields(r *ledger.Row) int {
	switch {
	case len(e.pressure) > 0 && len(r.Tagged) > 0:
		return 7
	case len(e.pressure) > 0 || len(r.Tagged) > 0:
		return 6
	case r.Clock != 0 && len(e.heard) > 0:
		return 5
	case len(e.extras) > 0:
		return 4
	case len(e.wait) > 0:
		return 3
	case len(e.heard) > 0:
		return 2
	default:
		return 0
	}
}

func marksOf(r *ledger.Row) (marks uint64) {
	if r.Recovering {
		marks |= markRecovering
	}
	if r.Acked {
		marks |= markAcked
	}
	return marks
}

// Flag bits in the field "marks" of an encoded gossip row.
const (
	markAcked      = 1
	markRecovering = 2
)
