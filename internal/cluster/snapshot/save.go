package snapshot

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/durable"
)

// A snapshot is not a point-in-time copy, and need not be. Each item of state (a fact) can be
// merged any number of times, so it is enough that every fact that existed at the start of the save
// is in the file at least once.
//
// Normally each node exports only the facts that it owns. That is safe while all nodes respond and
// agree on the owners. Otherwise each node exports its replicas too. But nodes are read at
// different times, so a fact could move from a node that has not been read yet to one that has. The
// save therefore surveys the nodes before and after each kind of state, and collects the kind again
// if the owners have changed. The chunks of the earlier pass stay in the file, where they do no
// harm.

const (
	// maxPasses is the maximum number of times that one kind of state is collected while its
	// assignment to nodes keeps changing.
	maxPasses = 4
	// maxRestarts is the maximum number of times that one node's export is restarted.
	maxRestarts = 2
)

// saver is one save in progress.
type saver struct {
	*participants
	out     interface{ Add(Chunk) error }
	written map[Checksum]bool // hashes of the current kind's chunks, to skip duplicates from other nodes
	trailer Trailer
}

// Save writes a snapshot of all nodes. An unreachable node is not an error: the snapshot's trailer
// lists that node, and any state that is missing as a result. If Save returns a [Refusal], it has
// written nothing.
func (s *Service) Save(ctx context.Context, out io.Writer) error {
	taken := time.Now().UTC()
	p, err := s.findParticipants(ctx)
	if err != nil {
		return err
	}
	w, err := NewWriter(out, Header{Cluster: s.cfg.Cluster, Taken: taken, Node: s.cfg.Node, Release: s.cfg.Release, Since: p.latest.since(), Settings: s.cfg.Settings()})
	if err != nil {
		return err
	}
	save := &saver{participants: p, out: w, trailer: Trailer{Until: map[string]time.Time{}}}
	for _, k := range s.kinds() {
		if err := save.addKind(ctx, k); err != nil {
			return err
		}
	}
	for _, node := range slices.Sorted(maps.Keys(p.absent)) {
		save.trailer.Absent = append(save.trailer.Absent, Absence{node, p.absent[node]})
	}
	save.trailer.Nodes = p.latest.nodes()
	if err := w.Close(save.trailer); err != nil {
		return err
	}
	s.cfg.Log.Info("saved a snapshot", "took", time.Since(taken).Round(time.Millisecond), "absent", p.absentMembers(), "complete", len(save.trailer.Lacks) == 0)
	return nil
}

func (s *saver) addKind(ctx context.Context, k kind) error {
	s.written = map[Checksum]bool{}
	for pass := 1; ; pass++ {
		before, absentBefore := maps.Clone(s.latest), len(s.absent)
		scope := durable.Scope{Owned: pass == 1 && absentBefore == 0 && before.settled(k.Name)}
		if err := s.gather(ctx, k, scope); err != nil {
			return err
		}
		if err := s.survey(ctx); err != nil {
			return err
		}
		if until := s.latest.until(k.Name); !until.IsZero() {
			s.trailer.Until[k.Name] = until
		}
		// A pass that read only the keys' owners is also incomplete if a node failed, joined or left.
		ownersChanged := scope.Owned && (len(s.absent) > 0 || !slices.Equal(before.nodes(), s.latest.nodes()))
		//mutant:save-again set false
		again := before.reassigned(s.latest, k.Name) || ownersChanged
		if again && pass < maxPasses {
			continue
		}
		if again {
			s.lack(k, fmt.Sprintf("their owners changed during each of %d attempts; save again when no node starts or stops", maxPasses))
		} else {
			s.checkCopies(k, before)
		}
		return nil
	}
}

// checkCopies marks a kind of state as incomplete if some of its data may exist only at nodes that
// did not respond. A node that is still catching up does not count as having a copy.
func (s *saver) checkCopies(k kind, before survey) {
	absent, behind := s.absentMembers(), before.catchingUp(k.Name)
	behind = slices.DeleteFunc(behind, func(node string) bool { return s.absent[node] != "" })
	copies := len(s.members)
	if k.Copies > 0 {
		copies = min(copies, k.Copies)
	}
	if len(absent) == 0 || len(absent)+len(behind) < copies {
		return
	}
	why := "some may be only at " + strings.Join(absent, ", ") + ", which took no part"
	if len(absent) < copies {
		why += ", while " + strings.Join(behind, ", ") + " had not caught up"
	}
	s.lack(k, why)
}

func (s *saver) lack(k kind, why string) {
	if l := (Lack{k.Name, k.Noun + " may be incomplete: " + why}); !slices.Contains(s.trailer.Lacks, l) {
		s.trailer.Lacks = append(s.trailer.Lacks, l)
	}
}

// gather writes the exports of one kind from all participants, and drops the participants that
// fail.
func (s *saver) gather(ctx context.Context, k kind, scope durable.Scope) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	nodes, chunks := s.latest.nodes(), make(chan exported)
	errs := make([]error, len(nodes))
	go func() {
		defer close(chunks)
		inParallel(nodes, parallelCalls, func(i int, node string) {
			errs[i] = s.service.pull(ctx, node, exportRequest{Kind: k.Name, Owned: scope.Owned}, chunks)
		})
	}()
	for c := range chunks {
		if sum := sha256.Sum256(c.Data); err == nil && !s.written[sum] {
			s.written[sum] = true
			if err = s.out.Add(Chunk{k.Name, c.Items, c.Data}); errors.Is(err, errChunkTooLarge) {
				err = nil // one oversized chunk, such as a process's bill, must not prevent the backup of everything else
				s.lack(k, fmt.Sprintf("an item of more than %d MiB was left out", MaxChunk>>20))
			} else if err != nil {
				cancel()
			}
		}
	}
	for i, node := range nodes {
		if errs[i] != nil {
			s.drop(node, errs[i])
		}
	}
	return err
}

// pull sends all chunks of one node's export to a channel. The caller must keep reading the channel
// until pull returns.
func (s *Service) pull(ctx context.Context, node string, r exportRequest, chunks chan<- exported) error {
	for range 1 + maxRestarts {
		for r.ID, r.Batch = rand.Uint64(), 0; ; r.Batch++ {
			if err := ctx.Err(); err != nil {
				return err
			}
			response, err := call[exportResponse](ctx, s, node, exportMethod, pack(r))
			if err != nil {
				return err
			}
			for _, c := range response.Chunks {
				chunks <- c
			}
			if response.Done {
				return nil
			}
			if response.Lost {
				break
			}
		}
	}
	return errExportLost
}
