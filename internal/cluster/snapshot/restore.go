package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit/overrides"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// safeOverridesAge is the maximum age at which restoring a snapshot cannot bring back an
	// override that was removed after the snapshot was taken, because the removal's tombstone still
	// exists. It leaves an hour for clock skew.
	safeOverridesAge = overrides.Retention - time.Hour
	// A restore waits up to settleTime for nodes that are starting or stopping, checking every
	// settleEvery, and then goes ahead.
	settleTime  = 10 * time.Second
	settleEvery = 250 * time.Millisecond
	// longestWindow is how long a data loss is reported if the snapshot does not record when the
	// lost data would have expired.
	longestWindow = 31 * 24 * time.Hour
)

// RestoreOptions configures a restore.
type RestoreOptions struct {
	// OldOverrides is api.RestoreOld or api.SkipOld. It is needed only for a snapshot that is so old
	// that it could revive removed overrides.
	OldOverrides string
	// Size is the length of the file, or 0 or less if that is not known.
	Size int64
}

type mergeRequest struct {
	Kind   string   `msgpack:"k"`
	Chunks [][]byte `msgpack:"c"`
}

// outcome is the response to a merge or flush call. A failure is reported here and not as an RPC
// error, because the node can still take part in the rest of the restore.
type outcome struct {
	Failure string `msgpack:"f"`
}

func outcomeOf(err error) (outcome, error) {
	if err != nil {
		return outcome{err.Error()}, nil
	}
	return outcome{}, nil
}

func (s *Service) serveMerge(ctx context.Context, r mergeRequest) (outcome, error) {
	k, err := s.kind(r.Kind)
	if err != nil {
		return outcomeOf(err)
	}
	for _, chunk := range r.Chunks {
		err = cmp.Or(err, k.Merge(ctx, chunk))
	}
	return outcomeOf(err)
}

func (s *Service) serveFlush(ctx context.Context, _ struct{}) (outcome, error) {
	if err := s.cfg.Driver.SaveNow(ctx); err != nil {
		return outcomeOf(fmt.Errorf("it has the data in memory, but cannot save it: %w", err))
	}
	return outcome{}, nil
}

// restorer is one restore in progress.
type restorer struct {
	*participants
	result    api.Restored
	batch     mergeRequest
	batchSize int
}

// Restore merges a file that has just passed [Service.Verify] into all nodes, and returns when they
// have saved it. Failures at individual nodes are listed in the result, and are not returned as an
// error.
func (s *Service) Restore(ctx context.Context, in io.Reader, o RestoreOptions) (api.Restored, error) {
	r, err := NewReader(in)
	if err != nil {
		return api.Restored{}, err
	}
	file := s.verified.take(r.Info().Checksum)
	if file == nil || o.Size > 0 && o.Size != file.info.Bytes {
		_, err := s.verify(r) // prefer an error about the file itself, which is more useful
		return api.Restored{}, cmp.Or(err, error(errNotVerified))
	}
	skipped, err := kindsToSkip(&file.info, o, time.Now())
	if err != nil {
		return api.Restored{}, err
	}
	p, err := s.findParticipants(ctx)
	if err != nil {
		return api.Restored{}, err
	}
	restore := &restorer{participants: p, result: api.Restored{Snapshot: file.info.Describe(), Skipped: skipped}}
	if err := restore.run(ctx, r, file); err != nil {
		return api.Restored{}, fmt.Errorf("the restore was interrupted, and a part of the verified snapshot may have been merged; it is safe to restore again: %w", err)
	}
	s.cfg.Log.Warn("restored a snapshot", "taken", file.info.Taken, "nodes", restore.result.Nodes, "complete", restore.result.Complete)
	return restore.result, nil
}

func kindsToSkip(info *Info, o RestoreOptions, now time.Time) ([]string, error) {
	age := now.Sub(info.Taken)
	//mutant:old-overrides set true
	safe := age <= safeOverridesAge
	switch has := slices.ContainsFunc(info.Kinds, func(t Total) bool { return t.Kind == durable.Overrides }); {
	case safe || !has || o.OldOverrides == api.RestoreOld:
		return nil, nil
	case o.OldOverrides == api.SkipOld:
		return []string{durable.Overrides}, nil
	}
	const day = 24 * time.Hour
	return nil, Refusal(fmt.Sprintf("the snapshot is %d days old, and the removal of an override is recorded for only %d days, so it could bring back "+
		"blocks and limits that were removed since; choose --old-overrides restore or --old-overrides skip (old_overrides in the API)", age.Round(day)/day, overrides.Retention/day))
}

func (r *restorer) run(ctx context.Context, in *Reader, file *verifiedFile) error {
	if err := r.awaitSettled(ctx, file.info.Kinds); err != nil {
		return err
	}
	before := maps.Clone(r.latest)
	// Record first which data the snapshot cannot bring back, so that an interrupted restore does
	// not hide that loss.
	if err := r.recordLoss(ctx, &file.info); err != nil {
		return err
	}
	position := 0
	info, err := in.Drain(func(c Chunk) error {
		if position++; position > len(file.chunks) || in.Info().Checksum != file.chunks[position-1] {
			return errNotTheVerifiedFile
		}
		return r.add(ctx, c)
	})
	if err == nil && info.Checksum != file.info.Checksum {
		err = errNotTheVerifiedFile
	}
	if err == nil {
		err = r.sendBatch(ctx)
	}
	if err == nil {
		err = r.broadcast(ctx, "", flushMethod, struct{}{})
	}
	if err == nil {
		err = r.survey(ctx)
	}
	r.checkSettings(&file.info)
	r.conclude(before, file.info.Kinds)
	return err
}

var errNotTheVerifiedFile = errors.New("the file differs from the one that was verified")

// awaitSettled waits up to settleTime for the nodes to agree on which node owns which data. They
// may disagree just after a cluster was bootstrapped.
func (r *restorer) awaitSettled(ctx context.Context, kinds []Total) error {
	unsettled := func(t Total) bool { return !r.latest.settled(t.Kind) }
	for start := time.Now(); slices.ContainsFunc(kinds, unsettled) && time.Since(start) < settleTime; {
		select {
		case <-ctx.Done():
		case <-time.After(settleEvery):
		}
		if err := r.survey(ctx); err != nil {
			return err
		}
	}
	return nil
}

// add queues a chunk for sending to all nodes. A batch contains only one kind of state, and reaches
// all nodes before the next batch is sent, so the kinds arrive in the order of the file.
func (r *restorer) add(ctx context.Context, c Chunk) error {
	if slices.Contains(r.result.Skipped, c.Kind) {
		return nil
	}
	if c.Kind != r.batch.Kind || r.batchSize >= batchBytes {
		if err := r.sendBatch(ctx); err != nil {
			return err
		}
	}
	r.batch.Kind = c.Kind
	r.batch.Chunks = append(r.batch.Chunks, c.Data)
	r.batchSize = r.batchSize + c.Size()
	return nil
}

func (r *restorer) sendBatch(ctx context.Context) error {
	batch := r.batch
	r.batch, r.batchSize = (mergeRequest{}), 0
	if len(batch.Chunks) == 0 {
		return nil
	}
	return r.broadcast(ctx, batch.Kind, mergeMethod, batch)
}

// broadcast calls all participants, and records their failures. It fails only if ctx has ended.
func (r *restorer) broadcast(ctx context.Context, kind, method string, request any) error {
	nodes, packed := r.latest.nodes(), pack(request)
	outcomes, errs := make([]outcome, len(nodes)), make([]error, len(nodes))
	inParallel(nodes, len(nodes), func(i int, node string) {
		outcomes[i], errs[i] = call[outcome](ctx, r.service, node, method, packed)
	})
	for i, node := range nodes {
		if errs[i] != nil {
			r.drop(node, errs[i])
		} else if outcomes[i].Failure != "" {
			r.miss(node, kind, outcomes[i].Failure)
		}
	}
	return ctx.Err()
}

// miss records that a node failed to restore a kind of state. Only the first failure for each node
// and kind is kept.
func (r *restorer) miss(node, kind, cause string) {
	if !slices.ContainsFunc(r.result.Missed, func(m api.SnapshotProblem) bool { return m.Node == node && m.Kind == kind }) {
		r.result.Missed = append(r.result.Missed, api.SnapshotProblem{Node: node, Kind: kind, Cause: cause})
	}
}

// conclude completes the result of the restore. A node keeps only the data that is assigned to it
// when a chunk arrives, so the result asks for a second restore if the assignment changed
// meanwhile.
func (r *restorer) conclude(before survey, kinds []Total) {
	for _, node := range r.absentMembers() {
		r.miss(node, "", r.absent[node])
	}
	for _, node := range r.latest.nodes() {
		if _, fromStart := before[node]; !fromStart && slices.Contains(r.members, node) {
			r.result.Repeat = true
			r.miss(node, "", "it joined during the restore")
		}
	}
	for _, t := range kinds {
		//mutant:restore-again set false
		moved := before.reassigned(r.latest, t.Kind)
		if moved {
			r.result.Repeat = true
			r.miss("", t.Kind, "their owners changed during the restore")
		}
	}
	slices.SortStableFunc(r.result.Missed, func(a, b api.SnapshotProblem) int { return cmp.Compare(a.Node, b.Node) })
	r.result.Complete = len(r.result.Missed) == 0
	r.result.Nodes = slices.DeleteFunc(before.nodes(), func(node string) bool {
		return r.absent[node] != "" || slices.ContainsFunc(r.result.Missed, func(m api.SnapshotProblem) bool { return m.Node == node })
	})
}

// recordLoss sends all nodes the gaps (records of possible loss) for the data that the snapshot
// cannot restore.
func (r *restorer) recordLoss(ctx context.Context, info *Info) error {
	gaps := gapsAfter(info, r.latest.since(), r.service.kinds())
	if len(gaps) == 0 {
		return nil
	}
	for _, g := range gaps {
		r.result.Losses = append(r.result.Losses, g.ID)
	}
	chunk, err := json.Marshal(gaps)
	if err != nil {
		return err
	}
	return r.broadcast(ctx, durable.GapLog, mergeMethod, mergeRequest{durable.GapLog, [][]byte{chunk}})
}

// gapsAfter returns the gaps (periods of data loss) that remain when a snapshot is restored. The
// parameter since is when the state of the receiving cluster was created. If that is later than the
// snapshot's own Since, the original cluster was lost, with all changes that it made after the
// snapshot. The gap IDs depend only on that loss, so a second restore reports nothing new.
func gapsAfter(info *Info, since time.Time, kinds []kind) (gaps []durable.Gap) {
	//mutant:restore-leaves-gap set true
	continuous := !since.After(info.Since)
	if continuous {
		return nil
	}
	end := since
	if !end.After(info.Taken) { // possible with clock skew
		end = info.Taken.Add(time.Second)
	}
	for _, k := range kinds {
		until, hadFacts := info.Until[k.Name]
		lacking := slices.ContainsFunc(info.Lacks, func(l Lack) bool { return l.Kind == k.Name })
		// Skip hash secrets: they matter only to the counts and overrides that use them, which get
		// their own gaps.
		if !hadFacts && !lacking || k.Name == durable.Secrets {
			continue
		}
		g := durable.Gap{ID: fmt.Sprintf("%s-%08x", k.Name, uint32(since.UnixMilli())), Kind: k.Name, From: info.Taken, To: end, Expires: until}
		g.Cause = fmt.Sprintf("%s may be incomplete, because the restored snapshot of %s lacks what changed between then and the loss of the cluster", k.Noun, info.Taken.UTC().Format(time.RFC3339))
		if lacking {
			g.From, g.Cause = time.Time{}, g.Cause+"; the snapshot was also incomplete"
		}
		if !until.After(end) { // the snapshot's data has expired, but data in later windows may be lost too
			g.Expires = end.Add(longestWindow)
		}
		gaps = append(gaps, g)
	}
	return gaps
}
