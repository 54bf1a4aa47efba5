package snapshot

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/durable"
)

// memberPoll is the interval for checking whether the node has joined the cluster and caught up.
const memberPoll = 50 * time.Millisecond

// start restores the checkpoint, and then lets the node serve. It reports whether the restore
// succeeded. If the checkpoint has any state, success also requires that this node was added to its
// list of running nodes.
func (k *Checkpointer) start(ctx context.Context) (registered bool) {
	for !slices.Contains(k.cfg.Members(), k.cfg.Node) || k.cfg.Driver.Unready() != "" {
		if !sleep(ctx, memberPoll) {
			return false
		}
	}
	var err error
	for began := time.Now(); ; {
		// A node need not wait for the API server if the cluster has its state anyway.
		optional, timeout := k.witness.Resumed || k.peerServes(ctx), durable.CatchUpMax
		if optional {
			timeout = shortWait
		}
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err = k.restore(attempt)
		cancel()
		if ctx.Err() != nil {
			return false
		}
		k.recordResult(err)
		if k.merged || optional {
			break
		}
		if time.Since(began) > durable.CatchUpMax {
			k.reportUnread(err)
			break
		}
		sleep(ctx, pollEvery)
	}
	k.restoring.Store(false)
	k.witness.Restored()
	return err == nil
}

// peerServes reports whether another node has finished its restore.
func (k *Checkpointer) peerServes(ctx context.Context) bool {
	p, err := k.surveyAll(ctx)
	return err == nil && slices.ContainsFunc(p.latest.nodes(), func(node string) bool { return !p.latest[node].Restoring })
}

// reportUnread reports gaps (possible data loss), for a node that starts serving without having
// read the checkpoint.
func (k *Checkpointer) reportUnread(err error) {
	since := k.clusterSince()
	for _, name := range []string{durable.Overrides, durable.KeyCounts, durable.Bill} {
		if x, unknown := k.kind(name); unknown == nil {
			k.cfg.Driver.Report(durable.Gap{
				ID: fmt.Sprintf("%s-%08x", name, uint32(since.UnixMilli())), Kind: name, To: since, Expires: since.Add(longestWindow),
				Cause: fmt.Sprintf("%s may be incomplete: %s could not be read within %v: %v", x.Noun, k.witness.Secret, durable.CatchUpMax, err),
			})
		}
	}
}

// restore merges the checkpoint into the node's state. It also adds this node to the checkpoint's
// list of running nodes, so that a later crash is detected.
func (k *Checkpointer) restore(ctx context.Context) error {
	return untilSwapped(ctx, func() error {
		r, err := k.read(ctx)
		if err != nil {
			return err
		}
		if len(r.until(time.Now())) == 0 && len(k.ownUntil()) == 0 {
			k.merged = true
			return nil
		}
		p, err := k.surveyForEarlierState(ctx, r)
		if err != nil {
			return err
		}
		continued := r.continuedBy(k.clusterSince())
		if !continued {
			// Restore at all nodes, since other nodes may own keys for which this node is about to
			// get requests.
			if _, err := k.mergeEverywhere(ctx, p, r); err != nil {
				return err
			}
		}
		s := k.mergeHere(ctx, r)
		k.merged = ctx.Err() == nil
		if continued && !r.behind() && slices.Contains(s.Running, k.cfg.Node) {
			return ctx.Err()
		}
		s.Stopped = without(s.Stopped, k.cfg.Node)
		s.Running = union(s.Running, without(k.liveMembers(), s.Stopped...))
		if _, err = k.write(ctx, r, s); err == nil && !continued {
			k.cfg.Log.Info("restored the snapshot at the witness", "taken", r.stored.Taken, "final", len(r.stored.Running) == 0 && !r.behind())
		}
		return err
	})
}

// surveyForEarlierState queries all nodes, to find out whether any still has the state from which
// the checkpoint was written. Before concluding that none has, it waits up to settleTime for
// unresponsive members.
func (k *Checkpointer) surveyForEarlierState(ctx context.Context, r *witnessState) (*participants, error) {
	for began := time.Now(); ; sleep(ctx, settleEvery) {
		p, err := k.surveyAll(ctx)
		if err != nil || r.continuedBy(k.clusterSince()) || len(p.absentMembers()) == 0 || time.Since(began) > settleTime {
			return p, err
		}
	}
}

// mergeable returns the checkpoint's chunks that are safe to merge. It excludes the overrides of an
// old checkpoint if any cluster has run since the checkpoint was written. That cluster may have
// removed an override whose tombstone has since expired, and merging would bring the override back.
func (k *Checkpointer) mergeable(r *witnessState) []Chunk {
	outdated := time.Since(time.UnixMilli(r.stored.Version)) > safeOverridesAge && (r.behind() || r.continuedBy(k.clusterSince()))
	return slices.DeleteFunc(r.stored.chunks(), func(c Chunk) bool { return outdated && c.Kind == durable.Overrides })
}

// mergeEverywhere sends the checkpoint to all nodes. It returns true if the assignment of data to
// nodes kept changing meanwhile, so that some data may not have reached its owner.
func (k *Checkpointer) mergeEverywhere(ctx context.Context, p *participants, r *witnessState) (moved bool, err error) {
	chunks := k.mergeable(r)
	var kinds []Total
	for _, x := range k.checkpointKinds() {
		kinds = append(kinds, Total{Kind: x.Name})
	}
	for pass := 0; pass < maxPasses && len(chunks) > 0; pass++ {
		all, before := &restorer{participants: p}, maps.Clone(p.latest)
		for _, c := range chunks {
			if err := all.add(ctx, c); err != nil {
				return false, err
			}
		}
		if err := all.sendBatch(ctx); err != nil {
			return false, err
		}
		if err := p.survey(ctx); err != nil {
			return false, err
		}
		all.conclude(before, kinds)
		if !all.result.Repeat {
			return false, nil
		}
		moved = true
	}
	return moved, nil
}

// reportLoss passes gaps (records of possible data loss) to the durable.Driver: those stored in the
// manifest, and any that result from the loss of the entire cluster.
func (k *Checkpointer) reportLoss(ctx context.Context, r *witnessState) {
	if len(r.manifest.Gaps) > 0 {
		_ = k.cfg.Driver.Merge(ctx, r.manifest.Gaps) // an error is harmless, since the checkpoint has the same gaps
	}
	if since := k.clusterSince(); !r.continuedBy(since) {
		for _, g := range r.gaps(time.Now(), since, k.checkpointKinds(), k.witness.Secret.String()) {
			k.cfg.Driver.Report(g)
		}
	}
}

// mergeHere merges the checkpoint into this node's state, and returns the next checkpoint to write.
// For kinds of state that every node holds in full, the next checkpoint has a fresh export, which
// consolidates their chunks. For kinds that are sharded over the nodes, it has the old chunks
// unchanged.
func (k *Checkpointer) mergeHere(ctx context.Context, r *witnessState) *checkpoint {
	k.reportLoss(ctx, r)
	since, old := k.clusterSince(), &r.stored
	continued := r.continuedBy(since)
	s := &checkpoint{Header: Header{Taken: time.Now().UTC()}, until: old.until}
	if continued && old.Version != 0 {
		s.Header = old.Header
		s.CheckpointState = old.CheckpointState
		s.lacks = slices.Clone(old.lacks)
	}
	unmerged := map[string]bool{}
	for _, c := range k.mergeable(r) {
		x, err := k.kind(c.Kind)
		if err == nil {
			err = x.Merge(ctx, c.Data)
		}
		if err == nil || unmerged[c.Kind] {
			continue
		}
		unmerged[c.Kind] = true
		if !continued && ctx.Err() == nil {
			k.cfg.Driver.Report(durable.Gap{
				ID: fmt.Sprintf("%s-%08x", c.Kind, uint32(old.Version)), Kind: c.Kind, To: since, Expires: old.until[c.Kind],
				Cause: fmt.Sprintf("%s could not restore all %s from %s: %v", k.cfg.Node, c.Kind, k.witness.Secret, err),
			})
		}
	}
	for _, x := range k.checkpointKinds() {
		if x.Copies == 0 {
			s.needed = append(s.needed, k.exportHere(ctx, x, s)...)
		}
	}
	for i, c := range old.chunks() {
		if x, _ := k.kind(c.Kind); x.Copies == 0 && !unmerged[c.Kind] {
			continue
		}
		if continued && i < len(old.needed) && !unmerged[c.Kind] {
			s.needed = append(s.needed, c)
		} else {
			s.spare = append(s.spare, c)
		}
	}
	return s
}

// exportHere returns this node's chunks of one kind of state. If the export is incomplete, it
// records that in the checkpoint s.
func (k *Checkpointer) exportHere(ctx context.Context, x kind, s *checkpoint) []Chunk {
	var all collector
	for data, err := range x.Export(ctx, durable.Scope{}) {
		if err == nil {
			_ = all.Add(Chunk{x.Name, x.items(data), data})
		}
		if err != nil || all.overflowed() {
			s.lack(x.Name)
			break
		}
	}
	return all.chunks
}

// liveMembers returns the sorted names of the live roster members, always including this node.
func (k *Checkpointer) liveMembers() []string {
	members := k.cfg.Members()
	return union(slices.DeleteFunc(slices.Clone(k.cfg.Live()), func(node string) bool { return !slices.Contains(members, node) }), []string{k.cfg.Node})
}

func without(nodes []string, others ...string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return slices.Contains(others, node) })
}
