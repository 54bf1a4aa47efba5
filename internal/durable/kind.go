// Package durable gives all state that must outlive a process one life cycle.
//
// # Model
//
// The rule is: replicate facts, never copy rights, and report every gap. A fact (this key has
// spent 40, that key is blocked) can be merged any number of times, in any order. A right (a vote,
// a lease, a reservation) is valid only while exactly one process has it, so it never passes
// through this package.
//
// Each sort of fact is a [Kind], which keeps its own files and its own replication protocol. The
// [Driver] takes all kinds through the same stages, and owns their deadlines:
//
//	load       read the node's own disk
//	catch up   fetch from the peers; the node is not ready until this ends
//	serve      save regularly, and watch which nodes hold copies
//	hand over  at a planned stop, wait until the peers have everything
//	save       write the files for the last time
//
// A stage that runs out of time does not count as done. It ends with a [Gap]: a record that some
// facts may be missing. Gaps are saved and replicated. They raise the alarm "loss" and mark a bill
// as incomplete, until the facts no longer matter, the missing copy returns, or an operator
// accepts the loss.
//
// How the driver notices that too many copies are gone is explained in holders.go.
//
// # Adding a kind
//
// Implement [Kind], add it to the list in package node, and add it to the suite of merge laws
// there. Snapshots and loss reports then cover it.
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
	GapLog     = "gaps" // the driver's own facts
	// Configuration is only the kind of a gap: a node has forgotten the configuration in force.
	Configuration = "configuration"
)

// Kind is one sort of durable state. All methods are safe for concurrent use, and none is called
// on the node's loop, except for Progress.
type Kind interface {
	Facts
	// Describe returns what never changes about the kind.
	Describe() Description
	// Load reads the node's own disk, once, before the node serves. An error stops the start, so a
	// damaged or missing file is reported in the result instead.
	Load() (Loaded, error)
	// Save writes what has changed. final is set for the last call, after all requests have ended.
	// Calls do not overlap. Without a data directory it does nothing. An error of the last call fails
	// the stop, and one of another call is reported by a restore that waits for it.
	Save(final bool) error
	// Progress must be cheap, and must not wait for the disk or the loop.
	Progress() Progress
	// StopWaiting ends a catch-up that has taken too long. The kind then serves with what it has.
	StopWaiting()
	// HandOver returns nil once nodes that stay have all that this one knows. It is called after the
	// last request has ended, and returns an error when ctx ends first, or if no node stays.
	HandOver(ctx context.Context) error
}

// Facts is the part of a kind that snapshots use.
type Facts interface {
	// Export yields the facts that this node has, while it goes on serving. A chunk stands alone,
	// gives times by the wall clock, and is about ChunkSize bytes or less. The caller may keep it.
	// Chunks are stored in snapshots, so their format must stay readable by later releases.
	Export(ctx context.Context, scope Scope) iter.Seq2[[]byte, error]
	// Merge takes in a chunk that any node of any cluster has exported. It is idempotent, commutative
	// and associative, and it never lowers or removes anything, unless the chunk has a later removal.
	// It keeps only the facts that this node is meant to hold, so a restore gives each chunk to every
	// node. A chunk that it cannot read changes nothing.
	Merge(ctx context.Context, chunk []byte) error
}

// ChunkSize is the usual bound of a chunk.
const ChunkSize = 256 << 10

// Scope selects the facts to export. The zero value selects all that the node has.
type Scope struct {
	// Owned leaves out what the node holds only as a replica of a live peer. All nodes together still
	// export every fact, but most of them only once.
	Owned bool
}

// Description is what the driver needs to know about a kind.
type Description struct {
	Name string // one of the constants above
	// Noun names the facts in a message, such as "the counts of keys".
	Noun string
	// Copies is how many nodes hold each fact, or 0 if all do. Facts may be lost if that many nodes
	// lose their state at once.
	Copies int
	// SaveEvery is the shortest time between two regular saves, and so what a crash of all nodes loses.
	SaveEvery time.Duration
}

// Loaded is what a kind has found on the disk.
type Loaded struct {
	// Found says that its files were there.
	Found bool
	// Damage names the file that could not be read whole, and why. It is nil if nothing is missing.
	Damage error
	// Extent is that of a file which is appended to.
	Extent Extent
}

// Extent is the length of a file that only grows. Such a file still looks whole after it was cut, so
// the manifest remembers how long it was. Other kinds leave it zero.
type Extent struct {
	// File is drawn at random whenever the file is written anew.
	File   uint64 `json:"file,string"`
	Length int    `json:"length"`
}

// Progress is the present state of a kind at one node.
type Progress struct {
	// Waiting says what the node still has to fetch, in words for the readiness check. It is empty
	// once the kind has caught up, and while it is not in use.
	Waiting string
	// Background says that the node is ready meanwhile, as when it gets its first key limits.
	Background bool
	// Until is when the last of the node's facts stops mattering, such as the end of the longest
	// window. It is zero if there are none, and Forever for facts without an end.
	Until time.Time
	// Stored says that the kind has files, which the next Load must find.
	Stored bool
	// Extent is what the next Load must find at least.
	Extent Extent
}

// Forever is the Until of facts that have no end.
var Forever = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)
