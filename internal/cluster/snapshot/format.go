// Package snapshot backs up the durable state of an entire cluster into one file, and restores it.
//
// A snapshot consists of the chunks that each [durable.Facts] exports, which this package treats as
// opaque. [Writer] and [Reader] implement the file format, and need no cluster. Each node has a
// [Service], which collects the state from all nodes (save.go) and merges a file into them
// (verify.go and restore.go), without holding the file in memory. If a witness is configured, a
// [Checkpointer] also keeps an up-to-date snapshot in a Kubernetes Secret (checkpointer.go).
//
// # File format, version 1
//
// A file is the line "subak snapshot 1\n", followed by records. Numbers are little-endian.
//
//	record:  type(1) length(4) CRC-32(4) payload(length) SHA-256(32)
//
// The CRC-32 (IEEE) covers the type and the length, so that a damaged length is not mistaken for a
// truncated file. The SHA-256 covers the SHA-256 of the previous record, or the first line if there
// is none, and then all other bytes of this record. Each checksum therefore covers the entire file
// up to that point, and detects records that were dropped, reordered or taken from another file.
// The checksums detect accidents. They are not a signature, and nothing is encrypted.
//
// There is one header, any number of chunks, and one trailer, after which the file must end:
//
//	'H'  a [Header] as JSON
//	'C'  length of the kind's name(1) name items(4) data
//	'T'  a [Trailer] as JSON
//
// Chunks are in the order in which they must be restored. A writer may add JSON fields and
// kinds without changing the version.
package snapshot

import (
	"crypto/sha256"
	"errors"
	"time"
)

const (
	// Version is the version of the format that is written, and the latest that is read.
	Version = 1
	// MaxChunk bounds the data of a chunk, and so the memory that reading a file takes.
	MaxChunk = 4 << 20

	magic = "subak snapshot "

	headerRecord, chunkRecord, trailerRecord = 'H', 'C', 'T'

	recordHeadBytes = 1 + 4 + 4
	maxKindName     = 255
	maxPayload      = 1 + maxKindName + 4 + MaxChunk
	maxKinds        = 256
)

// The reasons why a [Reader] refuses a file. Its errors wrap one of these, unless the underlying
// reader failed.
var (
	ErrEmpty        = errors.New("the file is empty")
	ErrNotSnapshot  = errors.New("the file is not a snapshot")
	ErrLaterVersion = errors.New("the snapshot has a later format")
	ErrTruncated    = errors.New("the snapshot is truncated")
	ErrDamaged      = errors.New("the snapshot is damaged")
)

// Header is the first record of a snapshot. It has the metadata that is available when a save
// begins.
type Header struct {
	Cluster string `json:"cluster"`
	// Taken is when the save began. Data that was recorded later may or may not be included.
	Taken time.Time `json:"taken"`
	// Node wrote the file, and Release is its version.
	Node    string `json:"node"`
	Release string `json:"release"`
	// Since is when the cluster's durable state was first created. A cluster that has lost all its
	// state has a later value, which is how a restore detects that loss.
	Since time.Time `json:"since,omitzero"`
	// Settings is empty in a checkpoint, and may be in a snapshot.
	Settings Settings `json:"settings,omitempty"`
}

// Chunk is one self-contained piece of the exported state of a kind.
type Chunk struct {
	Kind string
	// Items is the number of items, such as key counts, in Data. It is used only for display.
	Items int
	Data  []byte
}

// Trailer is the last record of a snapshot. It has the metadata that is available only when a save
// ends.
type Trailer struct {
	// Nodes lists the nodes that contributed state, and Absent those that did not. An absent node
	// causes missing data only if Lacks has an entry for it.
	Nodes  []string  `json:"nodes"`
	Absent []Absence `json:"absent,omitempty"`
	// Lacks is empty if the snapshot is complete.
	Lacks []Lack `json:"lacks,omitempty"`
	// Until gives, for each kind of state, the time at which its last item expires.
	Until map[string]time.Time `json:"until,omitempty"`
	// Checkpoint is set only in the snapshot that a Checkpointer stores in the Kubernetes Secret.
	Checkpoint *CheckpointState `json:"custody,omitempty"`
}

// Absence records why a node did not contribute to a snapshot.
type Absence struct {
	Node  string `json:"node"`
	Cause string `json:"cause"`
}

// Lack records why state of one kind may be missing from a snapshot.
type Lack struct {
	Kind  string `json:"kind"`
	Cause string `json:"cause"`
}

// Info describes a file that has been read to its end. It contains no secret.
type Info struct {
	Header
	Trailer
	// Kinds has the totals for each kind of state, in the order in which the kinds first appear in
	// the file.
	Kinds []Total
	Bytes int64
	// Checksum is the checksum of the last record, which identifies the entire file.
	Checksum Checksum
}

// Total sums up the chunks of one kind.
type Total struct {
	Kind         string
	Items, Bytes int64
}

// Checksum is the SHA-256 that ends a record.
type Checksum [sha256.Size]byte

// chain returns the checksum of the record that follows previous.
func chain(previous []byte, record ...[]byte) (sum Checksum) {
	h := sha256.New()
	h.Write(previous)
	for _, part := range record {
		h.Write(part)
	}
	h.Sum(sum[:0])
	return sum
}
