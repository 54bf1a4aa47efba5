// Package wire encodes and decodes the packets that Subak nodes exchange: rows (a node's
// periodic gossip message, see [ledger.Row]), the incarnation vectors that rows refer to,
// config epochs, and chunks of larger messages. Package gossip carries the packets.
//
// Its API may change at any time.
//
// Start with encode_row.go and decode_row.go. The *_delta.go files handle deltas and
// per-peer copies, and reader.go is the strict msgpack parser.
//
// # Model
//
// A packet is one msgpack array. A packet sent alone is at most [MaxPacket]
// bytes, so that it survives an MTU of 1280 with the transport's label and
// encryption around it. Numbers are unsigned integers; nothing else is accepted
// in their place. Every packet starts with the same three fields:
//
//	format   16*major + minor. Another major version is refused, any minor is read.
//	kind     1 row, 2 vector, 3 vector wanted, 4 epoch, 5 epoch wanted,
//	         6 lineage wanted, 7 delta, 8 copy, 9 row wanted, 10 parcel (a chunk).
//	         Others are skipped (KindUnknown), so that new ones can be added.
//	root     32 bits of the lineage's fingerprint (RootTag), which identifies
//	         the cluster. Packets of another cluster are refused before anything
//	         else is read. 0 in a "lineage wanted" from a node that has none yet.
//
// The fields after these, by kind:
//
//	row            version, hash   the epoch the row was published at (EpochID)
//	               node            ref: who published it
//	               inc, seq        each >= 1
//	               marks           2*recovering + acked; higher bits are for later versions
//	               term            lease length in ms, rounded down, >= 1
//	               digest          32 bits, shown to operators
//	               sections        bin, below
//	               -- the rest may be missing, from the right, when empty --
//	               vector          uint: the digest of the incarnation vector, or
//	                               bin: the vector itself
//	               heard           bin, below; empty: the row does not carry it
//	               wait            bin: the wait set, as lengths of runs of refs
//	                               that are out, in, out, in ... of it
//	               extras          array of names (str), sorted
//	               clock           the publisher's lease clock in ms modulo 2^32;
//	                               only with heard, which drift measurement needs
//	               pressure        bin, below; left out when empty
//	               tagged          str (not text): the optional parts, as in
//	                               [ledger.Tagged]; left out when empty
//	vector         digest, total, offset, part (bin)
//	vector wanted  digest
//	epoch          version, hash, parent version, parent hash, root (64 bits),
//	               total, offset, part (bin)
//	epoch wanted   version, hash
//	delta          as a row, with the sections that changed since the base, and
//	               before the optional fields:
//	               base            seq of the row - seq of the base, >= 1
//	copy           as a row, with all sections or those that changed, then
//	               base            as above; 0: all sections
//	               of              ref: the peer that the copy is for
//	               life            that peer's known incarnation, 0 for none
//	               heard           code as in heard below
//	               and of the optional fields wait, extras, clock, pressure, tagged
//	row wanted     inc of the publisher, seq of the requester's newest row of it, or 0
//	lineage wanted nothing; the response is the peer's current epoch
//	parcel         tag, digest of the value, total, offset, part (bin) of ParcelPart bytes
//
// A later version may append fields to the array of a kind; this one skips them. A relay
// forwards the bytes that it received, so unknown fields survive it.
//
// A ref is an index into a list of names: the epoch's roster, then the names of
// its parent roster that are not in the roster, sorted, then the row's extras,
// which are all the other names the row mentions. A row thus carries no names
// unless it mentions a node outside the two rosters.
//
// Inside the bins of a row all numbers are varints (unsigned LEB128, shortest
// form), because msgpack has no integer between 4 and 8 bytes:
//
//	sections  for each budget: shape = 4*K + 2*(has loans) + (has caps); ceiling;
//	          K demands in steps of DemandGrain; if any, the number of loans and
//	          for each: ref, amount; if any, the number of caps and for each:
//	          ref, zigzag(seq of the row - seq of the cap), amount.
//	          Loans and caps strictly ascend by ref.
//	changes   in a delta: for each changed section: 16 * (index - index of the one
//	          before - 1) + mask of what changed (1 ceiling, 2 demand, 4 loans,
//	          8 caps); then those, as in sections but without the shape, and with
//	          a number of loans or caps that may be 0, and each amount as
//	          4 * (amount >> 8s) + s, where s bytes of zeros are left out
//	pressure  for each budget that has any, in a delta too: 8 * (index - index of the
//	          one before - 1) + mask (1 repeats, 2 tenants, 4 refusing); if so, K
//	          repeats in steps of DemandGrain; if so, the set of classes as bits
//	heard     for each ref: 0 for never heard, 1 for an incarnation of which no row
//	          was merged, else 2 + zigzag(seq of the row - heard seq)
//
// # The incarnation vector
//
// The incarnations that a node has recorded change only with restarts, so a row names their
// list, the vector, by its 64-bit hash (xxhash). The vector has 8 bytes for each ref, big
// endian, 0 for never heard. It includes the publisher's own incarnation, so in a stable
// cluster all nodes have the same vector. Vectors are stored by hash ([Vectors]), so a
// relay can respond for the publisher. The encoder includes the vector in the first rows
// after a change and in every 16th row. If it does not fit, separate packets accompany the
// first rows. A receiver that lacks the vector treats the row as lost and requests it
// ([UnknownVectorError]).
//
// # Deltas and copies
//
// A row that does not fit in a datagram is sent as a delta: the sections that changed
// since the base, an earlier row of the same incarnation and epoch. The encoder picks the
// oldest base that keeps the packet within its limit (at most MaxDelta), so that most receivers
// can apply it. A delta contains absolute values, so it applies to the base or any later
// row of that incarnation and epoch, and gives the complete row. A receiver without such a
// row treats the delta as lost ([LostBaseError]) and sends "row wanted"; the publisher responds
// with a suitable delta or the full row ([Encoder.Repair]). If even the changes since the
// previous row do not fit, they go by stream. Rows are never split, because one lost part
// would lose the row.
//
// A copy is made for one peer and carries only that peer's entry of heard. The
// vector grows with the cluster; the copy does not.
//
// # Invariants
//
//   - Untrusted bytes cannot make the decoder panic, block, or allocate by a length
//     that they merely claim: every length is first checked against the bytes
//     that remain, or against one of the limits below.
//   - A packet is accepted entirely or not at all. A refused packet changes no
//     state, except that a part may change the bounded reassembly buffers.
//   - Nothing is dropped from a row to make it fit. A row over MaxPacket is
//     returned with a [TooLargeError]: it is complete and may travel by stream.
//   - A decoded message shares no memory with the packet. Its sections may be those
//     of rows decoded before, if equal, so they must not be changed.
//
// # Concurrency
//
// Only [Peek] and [Packets] are safe for concurrent use. One goroutine owns an Encoder, a
// Decoder, their Vectors and the ledger.Directory that they share.
//
// The msgpack library's decoder is not used: it accepts nil, floats, negative numbers and
// trailing bytes, and allocates by claimed lengths when it skips. Tests compare with it.
package wire

// Format of the packets this package writes. FormatMajor changes only with a
// format that this version must not read.
const (
	FormatMajor = 1
	FormatMinor = 0
)

// Limits on all received data. They are part of the format: raising one requires upgrading every
// node.
const (
	// MaxPacket is the maximum size in bytes of a packet sent as a datagram: 1280 (the smallest
	// IPv6 MTU) minus IP, UDP, label, encryption, MAC and the frame around a packet, with names of
	// up to 30 bytes.
	MaxPacket = 1100
	// MaxDelta is the size in bytes that the encoder tries not to exceed for a delta (a row sent as
	// its changes since an earlier row). With frame, encryption and label, that makes a datagram of
	// 1000 bytes.
	MaxDelta = 920
	// MaxLong is the maximum size in bytes of any packet. A packet above MaxPacket must be sent by
	// stream.
	MaxLong = 64 << 10
	// MaxState is the size in bytes of the longest push/pull state that [Packets] reads.
	MaxState = 4 << 20
	// MaxStateSent is the size in bytes of the longest state that [AppendState] builds. A node's
	// transport drops a longer state entirely.
	MaxStateSent = 1 << 20
	// MaxName is the maximum length of a node name in bytes. Names are valid UTF-8 and not empty.
	MaxName = 64
	// MaxNodes bounds an epoch's membership roster, MaxExtras the names in one row that are in
	// neither its epoch's roster nor the parent's, and MaxRefs all names that a row can refer to.
	MaxNodes  = 4096
	MaxExtras = 256
	MaxRefs   = 2*MaxNodes + MaxExtras
	// MaxLearned is the maximum number of node names that a decoder adds to the directory because
	// rows mention them. Names that come from config epochs do not count.
	MaxLearned = 1024
	// MaxClasses bounds the classes of a budget, MaxSections the budgets of a row.
	MaxClasses  = 64
	MaxSections = 4096
	// MaxValue bounds rates in micro-units/s, sequence numbers and epoch versions.
	MaxValue = 1 << 62
	// MaxTermMillis bounds the lease length: one day.
	MaxTermMillis = 24 * 60 * 60 * 1000
	// MaxBody is the size in bytes of an epoch's body over all its parts.
	MaxBody = 256 << 10
	// PartSize is the payload size in bytes of each packet, except the last, when a large value
	// such as a config epoch is split over several packets.
	PartSize = 1000
)

// Kind says what a packet is.
type Kind uint8

// The kinds of packet. The numbers are part of the format.
const (
	KindUnknown Kind = iota // from a later version: skip the packet
	KindRow
	KindVector
	KindVectorWanted
	KindEpoch
	KindEpochWanted
	KindLineageWanted
	KindDelta
	KindCopy
	KindRowWanted
	KindParcel
	kindEnd
)

// String returns a stable word for logs and metric labels.
func (k Kind) String() string {
	switch k {
	case KindRow:
		return "row"
	case KindVector:
		return "vector"
	case KindVectorWanted:
		return "vector_wanted"
	case KindEpoch:
		return "epoch"
	case KindEpochWanted:
		return "epoch_wanted"
	case KindLineageWanted:
		return "lineage_wanted"
	case KindDelta:
		return "delta"
	case KindCopy:
		return "copy"
	case KindRowWanted:
		return "row_wanted"
	case KindParcel:
		return "parcel"
	default:
		return "unknown"
	}
}

// isRow reports whether packets of the kind carry a row in some form.
func (k Kind) isRow() bool { return k == KindRow || k == KindDelta || k == KindCopy }

// ForAll reports whether packets of the kind carry a row that is valid for every receiver, so that
// it may be relayed, and deduplicated with Peek.
func (k Kind) ForAll() bool { return k == KindRow || k == KindDelta }

// RootTag returns the 32-bit tag by which packets identify their cluster, given the hash of its
// first epoch. Two clusters share a tag once in 2^32; their rows are then still rejected, because
// they refer to unknown epochs.
func RootTag(root uint64) uint32 { return uint32(root ^ root>>32) }
