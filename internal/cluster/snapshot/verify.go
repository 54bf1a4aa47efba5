package snapshot

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/subak-io/subak/internal/model/api"
)

// Nothing may be merged until the entire file is known to be intact. But a node cannot hold a large
// file in memory, and may have no disk, so the client sends the file twice. Verify reads it to the
// end, and stores only the checksum of each record. Restore then merges a chunk only if its
// checksum matches the one stored for its position.

const (
	maxVerified = 4       // maximum number of verified files that await their restore
	maxChunks   = 1 << 18 // per file; at the usual chunk size, that is 64 GiB
)

const errNotVerified = Refusal("nothing was restored, because this node has not verified the file yet: post it to " +
	api.SnapshotVerifyPath + " first, and then again to " + api.SnapshotRestorePath + " at the same node; subak snapshot restore does both")

// verifiedFile holds the checksums and the metadata of a file that Verify found intact.
type verifiedFile struct {
	header Checksum
	chunks []Checksum
	info   Info
}

type verifiedFiles struct {
	mu    sync.Mutex
	files []*verifiedFile // oldest first
}

func (v *verifiedFiles) add(f *verifiedFile) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.files = append(v.files, f)
	v.files = slices.Delete(v.files, 0, max(0, len(v.files)-maxVerified))
}

// take removes and returns the verified file with this header checksum, or nil. Each verification
// permits only one restore, so that a copy that is damaged later must be verified again.
func (v *verifiedFiles) take(header Checksum) *verifiedFile {
	v.mu.Lock()
	defer v.mu.Unlock()
	i := slices.IndexFunc(v.files, func(f *verifiedFile) bool { return f.header == header })
	if i < 0 {
		return nil
	}
	f := v.files[i]
	v.files = slices.Delete(v.files, i, i+1)
	return f
}

// Verify reads a whole file, and allows one [Service.Restore] of it if it is an intact snapshot of
// this cluster.
func (s *Service) Verify(in io.Reader) (api.Snapshot, error) {
	r, err := NewReader(in)
	if err != nil {
		return api.Snapshot{}, err
	}
	s.verified.take(r.Info().Checksum)
	f, err := s.verify(r)
	if err != nil {
		return api.Snapshot{}, err
	}
	s.verified.add(f)
	return f.info.Describe(), nil
}

func (s *Service) verify(r *Reader) (f *verifiedFile, err error) {
	f = &verifiedFile{header: r.Info().Checksum}
	if name := r.Info().Cluster; name != s.cfg.Cluster {
		return nil, Refusal(fmt.Sprintf("the snapshot is of the cluster %q, but this one is %q; restore it into a cluster with cluster.name: %s", name, s.cfg.Cluster, name))
	}
	f.info, err = r.Drain(func(Chunk) error {
		if f.chunks = append(f.chunks, r.Info().Checksum); len(f.chunks) > maxChunks {
			return Refusal(fmt.Sprintf("the snapshot has more than %d chunks", maxChunks))
		}
		return nil
	})
	return f, err
}

// IsBadFile reports whether an error says that a file is not an intact snapshot in a known format.
func IsBadFile(err error) bool {
	causes := []error{ErrEmpty, ErrNotSnapshot, ErrLaterVersion, ErrTruncated, ErrDamaged}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// Describe returns the information as the admin API and the commands show it.
func (i Info) Describe() api.Snapshot {
	d := api.Snapshot{
		Cluster: i.Cluster, Taken: i.Taken, Node: i.Node, Release: i.Release, Format: Version, Bytes: i.Bytes,
		Checksum: fmt.Sprintf("%x", i.Checksum), Complete: len(i.Lacks) == 0, Nodes: i.Nodes, Kinds: []api.SnapshotKind{},
	}
	for _, t := range i.Kinds {
		d.Kinds = append(d.Kinds, api.SnapshotKind(t))
	}
	for _, a := range i.Absent {
		d.Absent = append(d.Absent, api.SnapshotProblem{Node: a.Node, Cause: a.Cause})
	}
	for _, l := range i.Lacks {
		d.Lacks = append(d.Lacks, api.SnapshotProblem{Kind: l.Kind, Cause: l.Cause})
	}
	return d
}
