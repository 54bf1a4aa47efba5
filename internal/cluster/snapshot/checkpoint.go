package snapshot

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/durable"
)

const (
	// rawMax limits the uncompressed bytes collected for one kind of state. More data could not be
	// compressed enough to fit into the Kubernetes Secret.
	rawMax = 16 << 20
	// trailerReserve is the space in the Secret, in bytes, that is reserved for the header and the
	// trailer.
	trailerReserve = 24 << 10
)

// CheckpointState holds the fields of a snapshot's trailer that are set only in the checkpoint,
// which is the snapshot stored in the Kubernetes Secret.
type CheckpointState struct {
	// Version rises with each write. It is the wall clock in ms, unless that has stepped back.
	Version int64 `json:"version"`
	// Running lists the nodes that may have newer state than the checkpoint. Stopped lists the
	// nodes that have added their final state.
	Running []string `json:"running,omitempty"`
	Stopped []string `json:"stopped,omitempty"`
	// Spare is the number of chunks, at the end of the checkpoint, whose data running nodes also
	// hold. Those chunks are dropped first if the Secret is full. Trimmed is true if some were
	// dropped.
	Spare   int  `json:"spare,omitempty"`
	Trimmed bool `json:"trimmed,omitempty"`
}

// checkpoint is the decoded snapshot from the Secret. Its Version is 0 if the Secret is empty.
type checkpoint struct {
	Header
	CheckpointState
	until         map[string]time.Time
	lacks         []Lack
	needed, spare []Chunk
}

// decodeCheckpoint decodes a gzip-compressed snapshot. On any error, the result is empty.
func decodeCheckpoint(data []byte, cluster string) (checkpoint, error) {
	if len(data) == 0 {
		return checkpoint{}, nil
	}
	plain, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return checkpoint{}, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	r, err := NewReader(io.LimitReader(plain, 16*rawMax))
	if err != nil {
		return checkpoint{}, err
	}
	var all []Chunk
	info, err := r.Drain(func(c Chunk) error {
		all = append(all, c)
		return nil
	})
	if err != nil {
		return checkpoint{}, err
	}
	c := info.Checkpoint
	if c == nil || c.Spare < 0 || c.Spare > len(all) || info.Cluster != cluster {
		return checkpoint{}, fmt.Errorf("%w: no node of this cluster has put it there", ErrDamaged)
	}
	split := len(all) - c.Spare
	return checkpoint{info.Header, *c, info.Until, info.Lacks, all[:split:split], all[split:]}, nil
}

func (s *checkpoint) chunks() []Chunk { return slices.Concat(s.needed, s.spare) }

func (s *checkpoint) lack(kind string) {
	if !slices.ContainsFunc(s.lacks, func(l Lack) bool { return l.Kind == kind }) {
		s.lacks = append(s.lacks, Lack{kind, "not all of them fit into the Secret"})
	}
}

// fit drops the expired chunks, and then the least important ones, until the checkpoint takes at
// most capacity bytes. order names the kinds, most important first.
func (s *checkpoint) fit(now time.Time, order []string, capacity int) {
	rank := func(c Chunk) int {
		if i := slices.Index(order, c.Kind); i >= 0 {
			return i
		}
		return len(order)
	}
	slices.SortStableFunc(s.needed, func(a, b Chunk) int { return rank(a) - rank(b) })
	capacity -= trailerReserve
	keep := func(chunks []Chunk, onOverflow func(kind string)) []Chunk {
		return slices.DeleteFunc(chunks, func(c Chunk) bool {
			if c.Kind != durable.GapLog && !now.Before(s.until[c.Kind]) {
				return true
			}
			size := c.Size() - len(c.Data) + compressedSize(c.Data)
			if size > capacity || len(c.Data) > MaxChunk {
				onOverflow(c.Kind)
				return true
			}
			capacity -= size
			return false
		})
	}
	s.needed = keep(s.needed, s.lack)
	s.spare = keep(s.spare, func(string) { s.Trimmed = true })
}

// compressedSize returns the size of data after gzip. For data below 1 KiB, it returns the
// uncompressed size.
func compressedSize(data []byte) int {
	if len(data) < 1<<10 {
		return len(data)
	}
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(data) // writing to a buffer cannot fail
	_ = w.Close()
	return out.Len()
}

func (s *checkpoint) encode() ([]byte, error) {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	w, err := NewWriter(compressed, s.Header)
	if err != nil {
		return nil, err
	}
	for _, c := range s.chunks() {
		if err := w.Add(c); err != nil {
			return nil, err
		}
		_ = compressed.Flush() // compress each chunk as its own block, so that it is no larger than fit measured
	}
	s.Spare = len(s.spare)
	if err := w.Close(Trailer{Nodes: union(s.Running, s.Stopped), Lacks: s.lacks, Until: s.until, Checkpoint: &s.CheckpointState}); err != nil {
		return nil, err
	}
	err = compressed.Close()
	return out.Bytes(), err
}

// collector keeps the chunks of one kind, up to rawMax.
type collector struct {
	chunks []Chunk
	size   int
}

func (c *collector) Add(chunk Chunk) error {
	c.size += len(chunk.Data)
	if !c.overflowed() {
		c.chunks = append(c.chunks, chunk)
	}
	return nil
}

func (c *collector) overflowed() bool { return c.size > rawMax }

// witnessManifest records what the Secret should contain, so that its loss can be detected. It is
// stored as JSON in the ConfigMap, and contains no keys or secrets.
type witnessManifest struct {
	// Version is the minimum checkpoint version that the Secret should have. After a failed write
	// of the Secret, Version is higher than the version in the Secret.
	Version int64 `json:"version"`
	// Since and Until are as in a snapshot.
	Since time.Time            `json:"since"`
	Until map[string]time.Time `json:"until,omitempty"`
	// Final is true if the last node has stopped and saved all state. Failed is true if a write of
	// the Secret has failed.
	Final  bool            `json:"final,omitempty"`
	Failed bool            `json:"failed,omitempty"`
	Gaps   json.RawMessage `json:"gaps,omitempty"`
}

// fingerprint summarizes the manifest fields whose changes require a write.
func (m *witnessManifest) fingerprint() string {
	hours := map[string]int64{}
	for kind, until := range m.Until {
		hours[kind] = until.Truncate(time.Hour).Unix()
	}
	return fmt.Sprint(m.Since.UnixMilli(), hours, m.Final, m.Failed, string(m.Gaps))
}

// latestUntil merges maps of expiry times by kind. It keeps the latest time of each kind, and omits
// times that have passed.
func latestUntil(now time.Time, all ...map[string]time.Time) map[string]time.Time {
	merged := map[string]time.Time{}
	for _, m := range all {
		for kind, until := range m {
			if until.After(now) && until.After(merged[kind]) {
				merged[kind] = until.UTC()
			}
		}
	}
	return merged
}

// witnessState is the manifest and the checkpoint, as read from the Kubernetes API.
type witnessState struct {
	manifest witnessManifest
	stored   checkpoint
	version  string // the Secret's resource version
	// damage is why the snapshot in the Secret was unusable. denied is also set if this node must
	// not or cannot overwrite the Secret.
	damage, denied error
}

// behind reports whether the Secret lacks a write that the manifest records.
func (r *witnessState) behind() bool { return r.stored.Version < r.manifest.Version }

func (r *witnessState) until(now time.Time) map[string]time.Time {
	return latestUntil(now, r.stored.until, r.manifest.Until)
}

// continuedBy reports whether a cluster whose state was created at since is the same cluster that
// last wrote the checkpoint.
func (r *witnessState) continuedBy(since time.Time) bool {
	if r.behind() {
		return !since.After(r.manifest.Since)
	}
	return !since.After(r.stored.Since)
}

// mayHaveTotals reports whether k is the monthly bill or the tenants' usage, and this node has such
// totals or is configured to count them.
func (k kind) mayHaveTotals() bool {
	if k.Name != durable.Bill && k.Name != durable.Usage {
		return false
	}
	totals, ok := k.Facts.(interface{ InUse() bool })
	return ok && totals.InUse()
}

// gaps returns the gaps (periods of possible data loss) that remain after a cluster that has lost
// its state has restored the checkpoint. All nodes derive the same gap IDs.
func (r *witnessState) gaps(now, since time.Time, kinds []kind, secret string) (gaps []durable.Gap) {
	until, s := r.until(now), &r.stored
	for _, k := range kinds {
		g := durable.Gap{ID: fmt.Sprintf("%s-%08x", k.Name, uint32(max(s.Version, r.manifest.Version))), Kind: k.Name, To: since, Expires: until[k.Name]}
		//mutant:witness-final set true
		final := len(s.Running) == 0 && !r.behind()
		// Trimming drops only data that running nodes also hold, so it matters only if some node made no final save.
		mayBeTrimmed := !final && s.Trimmed && k.Copies > 0
		switch lacking := slices.ContainsFunc(s.lacks, func(l Lack) bool { return l.Kind == k.Name }); {
		case g.Expires.IsZero() && (final || !k.mayHaveTotals()):
			continue
		case g.Expires.IsZero():
			// Nothing is known to be lost, so create the loss record as already expired, which
			// raises no alarm. The record still marks the month's totals as possibly incomplete, as
			// the crash of any node does.
			g.From = s.Taken
			g.Expires = since
			g.Cause = "they may have counted something just before they crashed"
		case r.damage != nil:
			g.Cause = fmt.Sprintf("%s cannot be read: %v", secret, r.damage)
		case s.Version == 0:
			g.Cause = secret + " is empty"
		case lacking || mayBeTrimmed:
			g.Cause = "not all of them fit into " + secret
		// Do not report a lost hash secret as a loss of its own. It matters only to the counts and
		// overrides that use it, which are reported separately.
		case final || k.Name == durable.Secrets:
			continue
		default:
			g.From = s.Taken
			g.Cause = fmt.Sprintf("not all of those nodes saved when they stopped; %s has their data as of %s", secret, s.Taken.UTC().Format(time.RFC3339))
		}
		g.Cause = k.Noun + " may be incomplete: no earlier node is left, and " + g.Cause
		gaps = append(gaps, g)
	}
	return gaps
}
