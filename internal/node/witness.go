package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/lineage"
	"github.com/subak-io/subak/internal/witness"
)

// lastSaveMax bounds how long the last save of the record may delay a stop.
const lastSaveMax = 2 * time.Second

// witnessCalls makes the agent's requests to the witness beside the loop, which never waits
// for the API server.
type witnessCalls struct {
	client  *witness.Client
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func openWitness(cluster string) (*witnessCalls, error) {
	client, err := witness.Open(cluster)
	if err != nil {
		return nil, err
	}
	w := &witnessCalls{client: client}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w, nil
}

// call makes a request, and has the loop run what it returns.
func (w *witnessCalls) call(n *Node, request func() (answer func())) {
	w.running.Go(func() {
		select {
		case n.calls <- request():
		case <-w.ctx.Done():
		}
	})
}

func (w *witnessCalls) look(l *lineages, pods bool) {
	read := w.client.Read
	if pods {
		read = w.client.Look
	}
	w.call(l.n, func() func() {
		s, err := read(w.ctx)
		return func() { l.agent.Looked(l.n.clock.Now(), lineage.Sight(s), err) }
	})
}

func (w *witnessCalls) swap(l *lineages, version string, record []byte) {
	w.call(l.n, func() func() {
		err := w.client.Swap(w.ctx, version, record)
		if errors.Is(err, witness.ErrChanged) {
			err = lineage.ErrChanged
		}
		return func() { l.agent.Swapped(l.n.clock.Now(), err) }
	})
}

// close ends the requests, and saves the exact counts if this node keeps the record. The loop
// and the doors must have stopped.
func (w *witnessCalls) close(l *lineages) {
	defer w.client.Close()
	w.cancel()
	w.running.Wait()
	now := l.n.clock.Now()
	if l.agent == nil || l.agent.Record(now) == nil {
		return
	}
	l.n.core.Retire(now)
	ctx, cancel := context.WithTimeout(context.Background(), lastSaveMax)
	defer cancel()
	record := l.agent.Record(now)
	s, err := w.client.Read(ctx)
	if err == nil && lineage.SameLineage(s.Record, record) {
		err = w.client.Swap(ctx, s.Version, record)
	}
	if err != nil {
		l.n.log.Error("cannot save the last counts at the witness; it has those of a few seconds ago", "err", err)
	}
}
