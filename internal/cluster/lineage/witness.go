package lineage

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// The witness (the Kubernetes API) stores one record, which is updated by compare-and-swap, and
// lists the pods that may be running a process. It makes regrouping safe:
//
//   - The leader reads the witness after it has all pledges, and receives the same pledges again
//     afterwards. If they cover all pods, no process was serving at the time of the read (rule
//     "witness-all").
//   - A process starts an incarnation only if it has just seen the lineage running, or has swapped
//     the record. Only one leader's swap can succeed after that read (rule "witness-swap").
//
// A running lineage does not depend on the witness. Its first member saves the epoch and the
// allowance counts there, in case all processes exit.

// ErrChanged is the result of a compare-and-swap that lost against another writer.
var ErrChanged = errors.New("the record has changed")

// WitnessState is the result of one read from the witness (the Kubernetes API).
type WitnessState struct {
	Version string
	Record  []byte   // empty until the first save
	Pods    []string // the pods that may be running a process
}

// observation is a decoded WitnessState, with the interval in which it was read.
type observation struct {
	version                 string
	record                  snapshot
	pods                    []string
	requestedAt, receivedAt int64
}

// witness is the state of a process's requests to the Kubernetes API, which acts as the witness. At
// most one request is in flight.
type witness struct {
	busy        bool
	requestedAt int64 // when the last read began
	next        int64 // no read begins before this time
	withPods    bool  // the last read requested the list of pods
	observation *observation
	recorded    uint64 // the lineage in the record at the last read
	err         error  // error of the last request
	// swapErr is the error of the last compare-and-swap of the witness's record. It is kept apart
	// from err, because a successful read does not show that a write would succeed.
	swapErr error
	// failingFrom is when requests began to fail.
	failingFrom int64

	founding *founding // the lineage to bootstrap if the swap in flight succeeds
	saving   []byte    // the record that is to be saved, or is being saved
	saved    []byte
	savedOf  uint64 // the hash of the epoch in saved
}

// readWitness starts a read from the witness (the Kubernetes API), unless one was started within
// the last two calls of [Agent.Turn].
func (a *Agent) readWitness(now int64) {
	if w := &a.witness; !w.busy && now >= w.next {
		w.busy = true
		w.requestedAt = now
		w.next = now + 2*int64(a.Interval())
		// Skip the list of pods if this read only prepares a routine save of this cluster's own
		// record. The list is needed before the record of another lineage is replaced.
		w.withPods = w.saving == nil || w.recorded != a.lineage()
		a.process.ReadWitness(w.withPods)
	}
}

func (w *witness) finishRequest(now int64, err error) {
	if w.err == nil {
		w.failingFrom = now
	}
	w.busy, w.err = false, cmp.Or(err, w.swapErr)
}

// OnRead processes the result of [Process.ReadWitness].
func (a *Agent) OnRead(now int64, s WitnessState, err error) {
	w := &a.witness
	record, damage := decodeSnapshot(s.Record)
	switch {
	case err != nil:
	case errors.Is(damage, errNewer):
		err = fmt.Errorf("cannot read the record: %w", damage)
	case w.withPods && !slices.Contains(s.Pods, a.cfg.Pod):
		err = fmt.Errorf("it does not list this pod (%s): the pod was deleted by force, or the selector does not match it", a.cfg.Pod)
	case damage != nil:
		a.events.RecordsLost++
	}
	w.observation = nil
	if err != nil {
		w.finishRequest(now, err)
		w.saving = nil
		return
	}
	w.recorded = record.Lineage
	if w.withPods {
		w.observation = &observation{s.Version, record, s.Pods, w.requestedAt, now}
	}
	// The record of another lineage may be replaced only after a read that also listed the pods.
	needsPods := !w.withPods && w.recorded != a.lineage()
	if w.saving == nil || !a.saves(now) || needsPods {
		w.finishRequest(now, nil)
		w.saving = nil
		return
	}
	a.process.SwapWitness(s.Version, w.saving)
}

// OnSwapped processes the result of [Process.SwapWitness].
func (a *Agent) OnSwapped(now int64, err error) {
	w := &a.witness
	w.swapErr = err
	if errors.Is(err, ErrChanged) {
		w.swapErr = nil
	}
	w.finishRequest(now, nil)
	f, saved := w.founding, w.saving
	w.founding = nil
	w.saving = nil
	w.observation = nil
	//mutant:witness-swap set nil
	failure := err
	switch {
	case f != nil && failure == nil:
		a.events.Err = a.beginFounded(now, f)
	case f != nil:
		a.group.attempt = nil
	case err == nil:
		w.saved = saved
	}
}

// unwitnessed returns an obstacle to bootstrapping a new cluster if the witness (the Kubernetes
// API) has not responded, or lists pods outside this group of processes. Such pods could still be
// serving.
func (a *Agent) unwitnessed(now int64, peers []*neighbour) Obstacle {
	w := &a.witness
	// An attempt to bootstrap a new cluster may rely only on a pod list that was requested after
	// the attempt began. While there is no attempt, keep polling the list of pods.
	if at := a.group.attempt; at == nil || w.observation == nil || w.observation.requestedAt < at.from {
		a.readWitness(now)
	}
	if w.observation == nil || a.group.attempt == nil && now-w.observation.receivedAt > int64(a.cfg.Term) {
		return Obstacle{Kind: NoWitness}
	}
	var others []string
	for _, pod := range w.observation.pods {
		//mutant:witness-all set false
		if pod != a.cfg.Pod && !slices.ContainsFunc(peers, func(n *neighbour) bool { return n.Pod == pod }) {
			others = append(others, pod)
		}
	}
	if others != nil {
		return Obstacle{PodsRun, others}
	}
	return Obstacle{}
}

// witnessed returns the time of a read from the witness (the Kubernetes API) that began at or after
// from, when the set of peers that promised to stay stopped last changed. If there is no such read
// yet, it starts one and returns false. The caller has already checked the read's pod list with
// [Agent.unwitnessed].
func (a *Agent) witnessed(now, from int64) (at int64, ok bool) {
	if w := &a.witness; !w.busy && w.observation != nil && w.observation.requestedAt >= from {
		return w.observation.receivedAt, true
	}
	a.readWitness(now)
	return 0, false
}

// swapFor writes the lineage that is about to be bootstrapped to the witness's record, by
// compare-and-swap. The record keeps its old allowance counts until the lineage's first save, which
// writes the merged counts.
func (a *Agent) swapFor(f *founding, counts []byte) {
	w, e := &a.witness, f.start.Record.Epoch
	w.busy = true
	w.founding = f
	w.saved = nil
	record := snapshot{Lineage: e.Root, Version: e.ID.Version, Hash: e.ID.Hash, Body: e.Body, Counts: counts}
	a.process.SwapWitness(w.observation.version, record.encode())
}

// saves reports whether this process is the one that writes the cluster's record to the witness
// (the Kubernetes API). That is the first live member of a cluster that has a majority.
func (a *Agent) saves(now int64) bool {
	c := a.process.Core()
	if a.cfg.Mode != Witness || c == nil || !c.Majority(now) {
		return false
	}
	for i, m := range c.Epoch().Roster {
		if c.Ledger().Live(now, m.ID) && (i == c.Position() || c.HasState(m.ID)) {
			return i == c.Position() && c.Ledger().Standing().Proved
		}
	}
	return false
}

const (
	// saveTurns is the number of calls of [Agent.Turn] between two saves of the allowance counts to
	// the witness (the Kubernetes API). A new config epoch is saved sooner.
	saveTurns = 4
	// saveAgain is the interval after which an unchanged record is saved again, in case it was
	// deleted.
	saveAgain = int64(30 * time.Second)
)

func (a *Agent) keepRecord(now int64) {
	w := &a.witness
	if !a.saves(now) {
		w.saved = nil
		if a.majority.since != 0 {
			w.err, w.swapErr = nil, nil // another process is responsible for the record, and reports its errors
		}
		return
	}
	hash := a.process.Core().Epoch().ID.Hash
	if w.busy || now < w.next {
		return
	}
	if hash == w.savedOf && now-w.requestedAt < saveTurns*int64(a.Interval()) {
		return // only a new epoch is saved before the next routine save is due
	}
	if record := a.Record(now); !bytes.Equal(record, w.saved) || now-w.requestedAt > saveAgain {
		w.saving, w.savedOf = record, hash
		a.readWitness(now)
	}
}

// Record returns the record that this process would save at the witness, or nil if another process
// is responsible for saving. At shutdown, the I/O layer saves the record once more after it has
// served the last request, so that no allowance count is lost.
func (a *Agent) Record(now int64) []byte {
	if !a.saves(now) {
		return nil
	}
	s := a.snapshotOf(a.process.Core())
	s.Served = 0 // this timestamp would make every record differ
	return s.encode()
}

// SameLineage reports whether two encoded records come from the same bootstrap of the cluster
// (lineage).
func SameLineage(x, y []byte) bool {
	a, _ := decodeSnapshot(x)
	b, _ := decodeSnapshot(y)
	return a.Lineage != 0 && a.Lineage == b.Lineage
}
