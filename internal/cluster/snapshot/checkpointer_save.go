package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/subak-io/subak/internal/durable"
)

// lastSave caches the last periodic checkpoint, so that the saving node need not read the Secret
// each time.
type lastSave struct {
	reading *witnessState // nil if the Secret may hold data that the cluster has not merged yet
	readAt  time.Time
	digest  uint64
}

func (k *Checkpointer) savesForAll() bool {
	return slices.Contains(k.cfg.Members(), k.cfg.Node) && k.liveMembers()[0] == k.cfg.Node
}

// saveAll collects the state of all nodes, and writes it to the Secret if it has changed.
func (k *Checkpointer) saveAll(ctx context.Context) error {
	return untilSwapped(ctx, func() (err error) {
		last := k.last
		k.last = lastSave{}
		r, fresh := last.reading, false
		if r == nil || time.Since(last.readAt) > recheckEvery {
			if r, err = k.read(ctx); err != nil {
				return err
			}
			fresh = last.reading == nil || r.version != last.reading.version
			last.readAt = time.Now()
		}
		p, err := k.surveyAll(ctx)
		if err != nil {
			return err
		}
		doubtful := false
		//mutant:witness-merge set false
		mustMerge := fresh
		if mustMerge {
			k.reportLoss(ctx, r)
			if doubtful, err = k.mergeEverywhere(ctx, p, r); err != nil {
				return err
			}
		}
		s := &checkpoint{Header: Header{Taken: time.Now().UTC()}}
		if r.denied == nil {
			if doubtful, err = k.gatherAll(ctx, p, r, s, doubtful); err != nil {
				return err
			}
		}
		digest := k.digest(s)
		if !fresh && digest == last.digest {
			k.last = last
			return nil
		}
		version, err := k.write(ctx, r, s)
		if err == nil && !doubtful {
			k.last = lastSave{&witnessState{manifest: r.manifest, stored: *s, version: version}, last.readAt, digest}
		}
		return err
	})
}

// gatherAll collects the state of all nodes into the new checkpoint s. If the responding nodes
// might lack some of the data in the old checkpoint r, it also copies that data into s, and
// returns true.
func (k *Checkpointer) gatherAll(ctx context.Context, p *participants, r *witnessState, s *checkpoint, doubtful bool) (bool, error) {
	save := &saver{participants: p, trailer: Trailer{Until: map[string]time.Time{}}}
	for _, x := range k.checkpointKinds() {
		all := &collector{}
		save.out = all
		if x.Name == durable.GapLog {
			all.chunks = k.exportHere(ctx, x, s) // all nodes have the same log of gaps
		} else if err := save.addKind(ctx, x); err != nil {
			return false, err
		}
		if x.Copies > 0 {
			s.spare, s.Trimmed = append(s.spare, all.chunks...), s.Trimmed || all.overflowed()
		} else {
			s.needed = append(s.needed, all.chunks...)
			if all.overflowed() {
				s.lack(x.Name)
			}
		}
	}
	old, live := &r.stored, k.cfg.Live()
	known := union(p.members, live)
	if r.continuedBy(k.clusterSince()) {
		s.Stopped = without(old.Stopped, without(old.Stopped, known...)...)
		s.Running = without(old.Running, without(old.Running, known...)...)
	}
	s.Stopped = without(s.Stopped, k.cfg.Node)
	s.Running = union(s.Running, without(k.liveMembers(), s.Stopped...))
	// Also keep the old chunks while a node that has made its final save is still alive. That node
	// may still own keys, and any counts that it receives after its final save are lost when it
	// exits.
	doubtful = doubtful || len(save.trailer.Lacks) > 0 || len(without(live, s.Stopped...)) < len(live)
	if len(save.trailer.Lacks) > 0 { // the data of the absent nodes is only as recent as the old checkpoint
		s.Taken = cmp.Or(old.Taken, k.clusterSince().UTC())
	}
	s.until = save.trailer.Until
	kept := old.chunks()
	if doubtful {
		k.prune(kept, s.spare)
	}
	for i, c := range kept {
		x, unknown := k.kind(c.Kind) // a kind may be unknown after a rollback
		if unknown == nil {
			// The fresh chunks have all the data if every node stores it, if no node can have been
			// missed, or if pruning has left nothing of c.
			superseded := x.Copies == 0 || !doubtful || c.Data == nil
			if superseded {
				continue
			}
		}
		s.until[c.Kind] = latestUntil(time.Time{}, s.until, old.until)[c.Kind]
		if i < len(old.needed) {
			s.needed = append(s.needed, c)
		} else {
			s.spare = append(s.spare, c)
		}
	}
	if doubtful {
		for _, l := range old.lacks {
			s.lack(l.Kind)
		}
	}
	return doubtful, nil
}

// prune removes from the old chunks what the fresh ones also contain, and sets Data to nil where
// nothing is left. Otherwise each save during a partition would add another copy of all counts, until
// the Secret is full and the only copy of the unreachable nodes' counts is dropped.
func (k *Checkpointer) prune(old, fresh []Chunk) {
	for _, x := range k.checkpointKinds() {
		pruner, ok := x.Facts.(durable.Pruner)
		if !ok {
			continue
		}
		pruned := pruner.Prune(dataOf(old, x.Name), dataOf(fresh, x.Name))
		for i := range old {
			if old[i].Kind == x.Name {
				old[i] = Chunk{x.Name, x.items(pruned[0]), pruned[0]}
				pruned = pruned[1:]
			}
		}
	}
}

func dataOf(chunks []Chunk, kind string) (data [][]byte) {
	for _, c := range chunks {
		if c.Kind == kind {
			data = append(data, c.Data)
		}
	}
	return data
}

// digest returns a hash that is equal for checkpoints with the same data and the same lists of
// nodes. It does not depend on the order of the chunks.
func (k *Checkpointer) digest(s *checkpoint) uint64 {
	sum := xxhash.Sum64String(fmt.Sprint(k.clusterSince().UnixMilli(), s.Running, s.Stopped))
	for _, c := range s.chunks() {
		x, _ := k.kind(c.Kind)
		if d, ok := x.Facts.(durable.Digester); ok {
			sum += d.Digest(c.Data)
		} else {
			sum += xxhash.Sum64(c.Data)
		}
	}
	return sum
}

// SaveLast adds a stopping node's state to the Secret, and reports whether that succeeded. Call it
// after the node has served its last request. handedOver means that a peer which keeps running also
// has the state. SaveLast also stops Run.
func (k *Checkpointer) SaveLast(handedOver bool) (saved bool) {
	k.interrupt()
	<-k.turn
	defer func() { k.turn <- struct{}{} }()
	if len(k.ownUntil()) == 0 {
		return false
	}
	timeout := lastSaveMax
	if handedOver {
		timeout = shortWait
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var own checkpoint
	for _, x := range k.checkpointKinds() {
		if x.Copies > 0 {
			own.needed = append(own.needed, k.exportHere(ctx, x, &own)...)
		}
	}
	var err error
	for again := true; again; again = err != nil && !isDenied(err) && sleep(ctx, settleEvery) {
		err = untilSwapped(ctx, func() (err error) {
			saved, err = k.addOwn(ctx, &own, handedOver)
			return err
		})
	}
	if err != nil {
		k.cfg.Log.Error("leaving: cannot save this node's counts, overrides and bills at the witness; they last only if another node or a volume has them", "err", err)
	}
	return saved
}

func (k *Checkpointer) addOwn(ctx context.Context, own *checkpoint, handedOver bool) (saved bool, err error) {
	r, err := k.read(ctx)
	if err != nil {
		return false, err
	}
	continued := r.continuedBy(k.clusterSince())
	if !continued && k.restoring.Load() {
		return false, nil // this node has served nothing, and the checkpoint still belongs to the previous cluster
	}
	s := k.mergeHere(ctx, r)
	if !continued || r.stored.Version == 0 {
		s.Running = k.liveMembers()
	}
	s.Running, s.Stopped = without(s.Running, k.cfg.Node), union(s.Stopped, []string{k.cfg.Node})
	if handedOver {
		s.spare = slices.Concat(own.needed, s.spare)
	} else {
		s.needed = append(s.needed, own.needed...)
		for _, l := range own.lacks {
			s.lack(l.Kind)
		}
	}
	version, err := k.write(ctx, r, s)
	return version != "", err
}
