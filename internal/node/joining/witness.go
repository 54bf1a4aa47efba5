package joining

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/cluster/lineage"
	"github.com/subak-io/subak/internal/cluster/witness"
	"github.com/subak-io/subak/internal/core/loop"
	"github.com/subak-io/subak/internal/durable"
)

// lastSaveMax is the timeout for the final save of the witness record at shutdown.
const lastSaveMax = 2 * time.Second

// witnessCalls sends the lineage agent's requests to the witness from separate goroutines, so that
// the main loop never waits for the Kubernetes API server.
type witnessCalls struct {
	deps    Deps
	client  *witness.Client
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	emptied bool // a read has found that the record was removed; owned by the main loop
}

func openWitness(deps Deps) (*witnessCalls, error) {
	client := deps.Witness
	if client == nil {
		var err error
		if client, err = witness.Open(deps.Config.Cluster.Name); err != nil {
			return nil, err
		}
	}
	w := &witnessCalls{deps: deps, client: client}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w, nil
}

// Witness returns the client of the witness, or nil without one. Call it after OpenAgent.
func (l *Manager) Witness() *witness.Client {
	if l.witness == nil {
		return nil
	}
	return l.witness.client
}

// call runs request in a goroutine, and then runs the function that request returns on the main
// loop.
func (w *witnessCalls) call(request func() (response func(loop.Turn))) {
	w.running.Go(func() { w.deps.Calls.Send(w.ctx, request()) })
}

func (w *witnessCalls) read(agent *lineage.Agent, pods bool) {
	read := w.client.Read
	if pods {
		read = w.client.ReadWithPods
	}
	w.call(func() func(loop.Turn) {
		s, err := read(w.ctx)
		return func(t loop.Turn) {
			w.emptied = w.emptied || s.Emptied
			agent.OnRead(t.Now, lineage.WitnessState{Version: s.Version, Record: s.Record, Pods: s.Pods}, err)
		}
	})
}

func (w *witnessCalls) swap(agent *lineage.Agent, version string, record []byte) {
	w.call(func() func(loop.Turn) {
		err := w.client.Swap(w.ctx, version, record)
		if errors.Is(err, witness.ErrChanged) {
			err = lineage.ErrChanged
		}
		return func(t loop.Turn) { agent.OnSwapped(t.Now, err) }
	})
}

// reportEmptied reports what a cluster that has started from its file lacks, if the witness once had
// a record. The checkpointer reports the state that was in the Secret.
func (w *witnessCalls) reportEmptied() {
	if !w.emptied {
		return
	}
	w.emptied = false
	now, doc := time.Now(), w.deps.File()
	report := func(kind, what string, expires time.Time) {
		w.deps.Gaps.Report(durable.Gap{
			ID: fmt.Sprintf("%s-%08x", kind, uint32(now.UnixMilli())), Kind: kind, Expires: expires,
			Cause: fmt.Sprintf("%s: no earlier node is left, and %s was emptied, as by helm upgrade --force-replace", what, w.client.Manifest()),
		})
	}
	report(durable.Configuration, "the cluster has started from its file, without any changes made with `subak apply`", now.Add(time.Hour))
	days, _ := doc.Calendar.Load() // the file was validated
	var until time.Time
	for _, b := range doc.Budgets {
		for _, a := range b.Allowances {
			if _, end := days.Window(a.Per, now); end.After(until) {
				until = end
			}
		}
	}
	if !until.IsZero() {
		report(durable.Allowances, "the allowances count from zero again", until)
	}
}

// close cancels the pending requests to the witness. If this node is the one that writes the
// cluster's record at the witness, close saves the exact final counts in that record. The main loop
// and the frontends must have stopped.
func (w *witnessCalls) close(agent *lineage.Agent) {
	defer w.client.Close()
	w.cancel()
	w.running.Wait()
	now := w.deps.Now()
	if agent == nil || agent.Record(now) == nil {
		return
	}
	w.deps.Core().Retire(now)
	ctx, cancel := context.WithTimeout(context.Background(), lastSaveMax)
	defer cancel()
	record := agent.Record(now)
	err := witness.ErrChanged
	for errors.Is(err, witness.ErrChanged) { // retry on a conflict, since other stopping nodes write to the same ConfigMap
		var s witness.State
		if s, err = w.client.Read(ctx); err == nil && lineage.SameLineage(s.Record, record) {
			err = w.client.Swap(ctx, s.Version, record)
		}
	}
	if err != nil {
		w.deps.Log.Error("cannot save the final counts at the witness; the witness's copy is a few seconds old", "err", err)
	}
}
