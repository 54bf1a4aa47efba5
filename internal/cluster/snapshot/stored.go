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
	// rawMax bounds the memory for the chunks of one kind. More than that cannot be compressed enough to fit.
	rawMax = 16 << 20
	// trailerReserve is left for the header and the trailer.
	trailerReserve = 24 << 10
)

// CheckpointState is the part of a trailer that only the snapshot at the witness has.
type CheckpointState struct {
	// Version rises with each write. It is the wall clock in ms, unless that has stepped back.
	Version int64 `json:"version"`
	// Running nodes may have newer facts. Stopped ones have added their last.
	Running []string `json:"running,omitempty"`
	Stopped []string `json:"stopped,omitempty"`
	// Spare is how many chunks at the end have facts that running nodes hold too. They are the first
	// to be left out for lack of room, and Trimmed says that this has happened.
	Spare   int  `json:"spare,omitempty"`
	Trimmed bool `json:"trimmed,omitempty"`
}

// checkpoint is the snapshot at the witness, in memory. Its Version is 0 if there is none.
type checkpoint struct {
	Header
	CheckpointState
	until         map[string]time.Time
	lacks         []Lack
	needed, spare []Chunk
}

// decodeCheckpoint reads a snapshot that is compressed with gzip. It returns an empty one with any error.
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

// fit drops the chunks that no longer matter, and then the least important ones until the rest takes
// at most room bytes. order names the kinds, most important first.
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

// compressedSize does not bother to compress a small chunk.
func compressedSize(data []byte) int {
	if len(data) < 1<<10 {
		return len(data)
	}
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(data) // a buffer takes everything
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
		_ = compressed.Flush() // a block of its own, so that the chunk takes no more than fit has measured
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
	if c.size += len(chunk.Data); !c.overflowed() {
		c.chunks = append(c.chunks, chunk)
	}
	return nil
}

func (c *collector) overflowed() bool { return c.size > rawMax }

// witnessManifest says what the Secret should hold. It has no key and no secret. Its JSON is an
// entry of the ConfigMap.
type witnessManifest struct {
	// Version is the least that the Secret must have. After a failed write it is above the Secret's.
	Version int64 `json:"version"`
	// Since and Until are as in a snapshot.
	Since time.Time            `json:"since"`
	Until map[string]time.Time `json:"until,omitempty"`
	// Final says that the last node has stopped and saved everything, and Failed that a write has failed.
	Final  bool            `json:"final,omitempty"`
	Failed bool            `json:"failed,omitempty"`
	Gaps   json.RawMessage `json:"gaps,omitempty"`
}

// fingerprint is the part whose change is worth a write.
func (m *witnessManifest) fingerprint() string {
	hours := map[string]int64{}
	for kind, until := range m.Until {
		hours[kind] = until.Truncate(time.Hour).Unix()
	}
	return fmt.Sprint(m.Since.UnixMilli(), hours, m.Final, m.Failed, string(m.Gaps))
}

// latestUntil merges maps of the times at which kinds stop mattering, without those that have passed.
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

// witnessState is what a node has found at the witness.
type witnessState struct {
	manifest witnessManifest
	stored   checkpoint
	version  string // of the Secret
	// damage says why the snapshot in the Secret was unusable. denied is set if the Secret must not
	// or cannot be written either.
	damage, denied error
}

// behind reports whether the Secret lacks a write that the manifest knows of.
func (r *witnessState) behind() bool { return r.stored.Version < r.manifest.Version }

func (r *witnessState) until(now time.Time) map[string]time.Time {
	return latestUntil(now, r.stored.until, r.manifest.Until)
}

// continuedBy reports whether a cluster whose state began at since is the one that wrote last.
func (r *witnessState) continuedBy(since time.Time) bool {
	if r.behind() {
		return !since.After(r.manifest.Since)
	}
	return !since.After(r.stored.Since)
}

// gaps returns what a cluster that has lost its state still lacks after it has merged the Secret.
// All nodes derive the same IDs.
func (r *witnessState) gaps(now, since time.Time, kinds []kind, secret string) (gaps []durable.Gap) {
	until, s := r.until(now), &r.stored
	for _, k := range kinds {
		g := durable.Gap{ID: fmt.Sprintf("%s-%08x", k.Name, uint32(max(s.Version, r.manifest.Version))), Kind: k.Name, To: since, Expires: until[k.Name]}
		//mutant:witness-final set true
		final := len(s.Running) == 0 && !r.behind()
		switch lacking := slices.ContainsFunc(s.lacks, func(l Lack) bool { return l.Kind == k.Name }); {
		case g.Expires.IsZero():
			continue
		case r.damage != nil:
			g.Cause = fmt.Sprintf("%s cannot be read: %v", secret, r.damage)
		case s.Version == 0:
			g.Cause = secret + " is empty"
		case lacking || !final && s.Trimmed && k.Copies > 0:
			g.Cause = "not all of them fit into " + secret
		case final || k.Name == durable.Secrets: // a secret matters only for the kinds that use it
			continue
		default:
			g.From = s.Taken
			g.Cause = fmt.Sprintf("not all of those could save at their end; %s has what they knew at %s", secret, s.Taken.UTC().Format(time.RFC3339))
		}
		g.Cause = k.Noun + " may be incomplete: no earlier node is left, and " + g.Cause
		gaps = append(gaps, g)
	}
	return gaps
}
