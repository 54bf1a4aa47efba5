package keylimits

import (
	"context"
	"time"

	"github.com/subak-io/subak/internal/keys"
	"github.com/subak-io/subak/internal/keys/homes"
)

const (
	// tickEvery is the time between two looks at the secret and at whether the counter is needed.
	tickEvery = 100 * time.Millisecond
	// lingerFor is how long the counter outlasts the limits. It covers lost notes, and requests that
	// still wait for an answer.
	lingerFor = int64(10 * time.Second)
	// HandOverMax bounds the wait for other nodes to have the counts.
	HandOverMax = 5 * time.Second
)

// run is one life of the counter.
type run struct {
	counter   *keys.Counter
	stop      context.CancelFunc
	newSecret chan struct{} // capacity 1
	began     int64

	// Guarded by Keys.mu.
	heard  map[string]bool // the nodes that have told their secret, until it is settled
	noteAt int64           // when the next notes are due
}

func (k *Keys) startLocked() {
	if k.closed {
		return
	}
	if k.secret == (secret{}) {
		k.secret = k.firstSecret()
	}
	counter := keys.NewCounter(keys.Config{
		Name: k.deps.Name, Members: k.setting.Members, Tuning: k.setting.Tuning, Now: k.deps.Now,
		Send: func(peer string, packet []byte) { k.Send(peer, counts, packet) },
	})
	k.disk.loadCounts(counter)
	if k.leaving {
		counter.With(leave)
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &run{counter: counter, stop: stop, newSecret: make(chan struct{}, 1), began: k.deps.Now(), heard: map[string]bool{}}
	k.wantedAt, k.troubles = r.began, troubles{}
	k.running.Store(r)
	k.settleLocked(r)
	k.wg.Go(func() { counter.Run(ctx) })
	k.wg.Go(func() { k.tell(ctx, r) })
	k.wg.Go(func() { k.keep(ctx, r) })
	if k.staff != nil {
		k.wg.Go(func() { k.staff.Run(ctx) })
	}
}

// keep saves the secret and the counts, and ends the run once no node has limits.
func (k *Keys) keep(ctx context.Context, r *run) {
	look, save := time.NewTicker(time.Second), time.NewTimer(saveEvery)
	defer look.Stop()
	defer save.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.newSecret:
			k.disk.saveSecret(k.currentSecret())
		case <-save.C:
			save.Reset(k.save(r))
		case <-look.C:
			if k.unwanted() {
				k.save(r) // the limits may come back
				k.endIfUnwanted(r)
			}
		}
	}
}

// save returns the time until the next save.
func (k *Keys) save(r *run) time.Duration {
	start := time.Now()
	k.disk.saveSecret(k.currentSecret())
	k.disk.saveCounts(r.counter)
	return min(max(saveEvery, restFactor*time.Since(start)), saveEveryMost)
}

func (k *Keys) unwanted() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.unwantedLocked()
}

func (k *Keys) unwantedLocked() bool {
	return !k.setting.needsCounter() && k.setting.Members != nil && k.deps.Now()-k.wantedAt > lingerFor
}

func (k *Keys) endIfUnwanted(r *run) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.unwantedLocked() {
		k.running.Store(nil)
		r.stop()
	}
}

func leave(core *homes.Core, _ int64) { core.Leave() }

// Leave begins to move this node's keys to their next homes. Requests are decided as before, so it
// comes first in a stop: a process that is killed during a long drain has then lost nothing.
func (k *Keys) Leave() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.leaving = true
	if r := k.running.Load(); r != nil {
		r.counter.With(leave)
	}
}

// HandOver waits until the other nodes have all that this one knows, for at most HandOverMax. The
// doors must have drained, and gossip must not have left.
func (k *Keys) HandOver() {
	r := k.running.Load()
	if r == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), HandOverMax)
	defer cancel()
	if r.counter.Leave(ctx) != nil {
		k.deps.Log.Warn("leaving: the other nodes have not confirmed all counts of keys; they go on from their copies")
	}
}

// Close stops the counter, and saves it. A failure is only logged, since the peers have the counts.
func (k *Keys) Close() {
	k.mu.Lock()
	k.closed = true
	r := k.running.Swap(nil)
	k.mu.Unlock()
	if r != nil {
		r.stop()
	}
	if k.wg.Wait(); r != nil {
		k.save(r)
	}
	if err := k.disk.failed(); err != nil {
		k.deps.Log.Error("cannot save the counts of keys; they last only if another node has them", "err", err)
	}
	k.disk.close()
}
