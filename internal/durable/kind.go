package durable

import (
	"context"
	"iter"
	"time"
)

// The names of the kinds. They appear in snapshots, in the manifest and in gaps, so they never change.
const (
	Secrets    = "secrets"
	Overrides  = "overrides"
	KeyCounts  = "key-counts"
	Allowances = "allowances"
	Usage      = "usage"
	Bill       = "bill"
	GapLog     = "gaps" // the driver's own log of gaps
	// Configuration is not a Kind. It labels the gap that is reported when a node has lost the
	// cluster's configuration.
	Configuration = "configuration"
)

// Kind is one type of durable state. All methods must be safe for concurrent use. Only Progress is
// called on the node's main loop.
type Kind interface {
	Facts
	// Describe returns the kind's constant properties.
	Describe() Description
	// Load reads the kind's files, once, before the node serves. An error aborts the start, so a
	// damaged or missing file should be reported in Loaded instead.
	Load() (Loaded, error)
	// Save writes the changes to disk, and does nothing without a data directory. Calls do not
	// overlap. final is true for the last call, after all requests have ended. An error from the
	// final call makes the shutdown fail. An error from another call is reported only if a restore
	// is waiting for that save.
	Save(final bool) error
	// Progress returns the kind's current state. It must be cheap, and must not wait for the disk
	// or the main loop.
	Progress() Progress
	// StopWaiting ends a catch-up that has timed out. The kind must then serve with the state that
	// it has.
	StopWaiting()
	// HandOver returns nil once nodes that keep running have all of this node's facts. It is called
	// after the last request has ended. It returns an error if ctx ends first, or if no other node
	// keeps running.
	HandOver(ctx context.Context) error
}

// Facts is the part of [Kind] that snapshots use: exporting and merging its data. A fact is one
// item of that data, such as a key's count.
type Facts interface {
	// Export yields this node's facts while the node keeps serving. Each chunk is self-contained,
	// uses wall clock times, and has at most about ChunkSize bytes. The caller may keep it. Chunks
	// are stored in snapshots, so their format must stay readable.
	Export(ctx context.Context, scope Scope) iter.Seq2[[]byte, error]
	// Merge applies a chunk that any node of any cluster has exported. It must be idempotent,
	// commutative and associative, and must never lower or remove a value unless the chunk records
	// a later removal. It keeps only the facts that are assigned to this node, so a restore sends
	// each chunk to every node. An unreadable chunk must change nothing.
	Merge(ctx context.Context, chunk []byte) error
}

// ChunkSize is the usual maximum size of an exported chunk, in bytes.
const ChunkSize = 256 << 10

// Scope selects the facts to export. The zero value selects all that the node has.
type Scope struct {
	// Owned excludes the data that this node holds only as a replica for a live owner. Together,
	// the nodes still export all data, but most of it only once.
	Owned bool
}

// Description holds the constant properties of a kind.
type Description struct {
	Name string // one of the constants above
	// Noun names the facts in a message, such as "the counts of keys".
	Noun string
	// Copies is how many nodes hold each item of the data, or 0 if all nodes do. Data may be lost
	// if that many nodes lose their state at once.
	Copies int
	// SaveEvery is the minimum interval between periodic saves, and therefore how much recent data
	// is lost if all nodes crash.
	SaveEvery time.Duration
	// CopyDelay is set if a process that crashes loses its latest facts, and the kind cannot detect
	// that itself. It is how long a healthy node may take to copy a new fact to another node.
	CopyDelay time.Duration
}

// Loaded is the result of loading a kind from disk.
type Loaded struct {
	// Found is true if the kind's files exist.
	Found bool
	// Damage names a file that could not be read completely, and the cause. It is nil if nothing is
	// missing.
	Damage error
	// Extent is set by a kind with an append-only file.
	Extent Extent
}

// Extent is the length of an append-only file. Such a file still looks valid after truncation, so
// the manifest records its length. Kinds without such a file leave it zero.
type Extent struct {
	// File is a random ID that changes whenever the file is rewritten from the start.
	File   uint64 `json:"file,string"`
	Length int    `json:"length"`
}

// Progress is the present state of a kind at one node.
type Progress struct {
	// Waiting describes what the node must still fetch from its peers, for the readiness check. It
	// is empty once the kind has caught up, and while the kind is unused.
	Waiting string
	// Background is true if fetching from the peers does not make the node unready, as when a
	// running node gets its first key limits.
	Background bool
	// Until is when the last of the node's facts expires, such as the end of the longest window. It
	// is zero if there are no facts, and Forever if some never expire.
	Until time.Time
	// Expected is true if this node will get a copy of the first fact. It then counts as a holder
	// already, so that the node that records that fact does not look like its only holder.
	Expected bool
	// Stored is true if the kind has written files, which the next Load must find.
	Stored bool
	// Extent is the minimum file length that the next Load must find.
	Extent Extent
	// SaveFails is true while the files lack facts because the last write failed.
	SaveFails bool

	// The remaining fields are for kinds with a CopyDelay.

	// Billed is true if the facts are used for invoices, so that the loss of even the latest one
	// must be recorded. It is set before the first fact exists.
	Billed bool
	// Copied is true if the node's facts currently reach another node within the CopyDelay.
	Copied bool
	// HandedOver is true once other nodes have taken over the facts of this stopping node. Flushed
	// is true if they also have all that it has recorded since.
	HandedOver, Flushed bool
}

// Forever is the value of [Progress].Until for data that never expires.
var Forever = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)
