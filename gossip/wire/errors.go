package wire

import (
	"errors"
	"fmt"

	"github.com/subak-io/subak/allocator/ledger"
)

// Reason says why a packet was refused. There are few and they are fixed, so
// that a reason can be the label of a metric.
type Reason uint8

// The reasons.
const (
	ReasonNone Reason = iota
	ReasonTruncated
	ReasonTrailing      // bytes after the packet
	ReasonType          // an unexpected type, nil included
	ReasonRange         // a number out of its range
	ReasonLength        // a count or length over its limit
	ReasonShort         // array with fewer fields than the kind has
	ReasonOrder         // duplicate or unsorted
	ReasonText          // name empty or not UTF-8
	ReasonFormat        // another major format
	ReasonMismatch      // parts, digest or reference that do not fit together
	ReasonDirectory     // the limit on names added to the directory is reached
	ReasonTooLarge      // larger than may be sent or read
	ReasonForeignRoot   // the packet belongs to another cluster
	ReasonUnknownEpoch  // the row's config epoch is unknown; the receiver should request it
	ReasonUnknownVector // the row's incarnation vector is unknown; the receiver should request it
	ReasonLostBase      // the row on which a delta is based is missing; the receiver should request the current row
	ReasonStale         // a row that was merged already
	ReasonOther         // an error from another package
	reasonEnd
)

// String returns a stable word for logs and metric labels.
func (r Reason) String() string {
	words := [reasonEnd]string{
		"none", "truncated", "trailing", "type", "range", "length", "short", "order", "text", "format",
		"mismatch", "directory", "too_large", "foreign_root", "unknown_epoch", "unknown_vector", "lost_base", "stale", "other",
	}
	if r >= reasonEnd {
		return "other"
	}
	return words[r]
}

// ReasonOf returns the reason of an error of this package, wrapped or not, and
// ReasonNone for nil.
func ReasonOf(err error) Reason {
	if err == nil {
		return ReasonNone
	}
	var r interface{ Reason() Reason }
	if errors.As(err, &r) {
		return r.Reason()
	}
	return ReasonOther
}

// MalformedError is a packet that breaks the format, or a row or epoch given to
// an encoder that the format cannot carry.
type MalformedError struct {
	Why   Reason
	Field string // one of the fixed field names of the package comment
}

func (e *MalformedError) Error() string { return "wire: " + e.Field + ": " + e.Why.String() }

// Reason returns Why.
func (e *MalformedError) Reason() Reason { return e.Why }

// TooLargeError reports a packet over MaxLong, or an encoded packet over MaxPacket. In the second
// case the encoder also returns the packet, which can be sent by stream.
type TooLargeError struct{ Size int } // bytes

func (e *TooLargeError) Error() string { return fmt.Sprintf("wire: packet of %d bytes", e.Size) }

// Reason returns ReasonTooLarge.
func (e *TooLargeError) Reason() Reason { return ReasonTooLarge }

// ForeignRootError is a packet of another cluster.
type ForeignRootError struct{ Tag uint32 } // RootTag of that cluster

func (e *ForeignRootError) Error() string {
	return fmt.Sprintf("wire: packet of another lineage %08x", e.Tag)
}

// Reason returns ReasonForeignRoot.
func (e *ForeignRootError) Reason() Reason { return ReasonForeignRoot }

// UnknownEpochError means that a gossip row cannot be decoded, because this node lacks the config
// epoch that the row refers to. The receiver treats the row as lost and sends
// [Encoder.EpochWanted].
type UnknownEpochError struct{ ID ledger.EpochID }

func (e *UnknownEpochError) Error() string {
	return fmt.Sprintf("wire: row of unknown epoch %d/%016x", e.ID.Version, e.ID.Hash)
}

// Reason returns ReasonUnknownEpoch.
func (e *UnknownEpochError) Reason() Reason { return ReasonUnknownEpoch }

// UnknownVectorError means that a gossip row cannot be decoded, because it refers by hash to a list
// of the nodes' incarnation numbers (a vector) that this node lacks. The receiver treats the row as
// lost and sends [Encoder.VectorWanted] to the publisher or to the peer that relayed the row.
type UnknownVectorError struct {
	Node   ledger.NodeID // the publisher; -1 if the directory does not know it
	Digest uint64
}

func (e *UnknownVectorError) Error() string {
	return fmt.Sprintf("wire: row of unknown incarnation vector %016x", e.Digest)
}

// Reason returns ReasonUnknownVector.
func (e *UnknownVectorError) Reason() Reason { return ReasonUnknownVector }

// LostBaseError means that a row was sent as changes since an earlier (base) row that this node has
// not merged. The receiver treats the row as lost and sends [Encoder.RowWanted] to the publisher.
type LostBaseError struct {
	Node      ledger.NodeID // the publisher
	Inc       uint64
	Base, Seq uint64
	Have      uint64 // seq of the newest row of that incarnation that this node has merged, or 0
}

func (e *LostBaseError) Error() string {
	return fmt.Sprintf("wire: row %d since row %d, but %d is the newest here", e.Seq, e.Base, e.Have)
}

// Reason returns ReasonLostBase.
func (e *LostBaseError) Reason() Reason { return ReasonLostBase }

// StaleError means that a gossip row is not newer than one already applied from the same node. This
// is normal, because rows often arrive more than once.
type StaleError struct{}

func (StaleError) Error() string { return "wire: row is not newer than the merged one" }

// Reason returns ReasonStale.
func (StaleError) Reason() Reason { return ReasonStale }

func malformed(why Reason, field string) error { return &MalformedError{Why: why, Field: field} }
