package keylimits

import (
	"cmp"
	"context"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

const (
	// tickEvery is the time between two looks at the secret and at whether the counter is needed.
	tickEvery = 100 * time.Millisecond
	// lingerFor is how long the counter outlasts the limits. It covers lost notes, and requests that
	// still wait for an answer.
	lingerFor = int64(10 * time.Second)
)

// run is one life of the counter.
type run struct {
	counter      *keylimit.Counter
	stop         context.CancelFunc
	newSecret    chan struct{} // capacity 1; the secrets are to be saved
	broadcastNow chan struct{} // capacity 1; they are to be told
	began        int64

	vote voteWatch

	// Guarded by Keys.mu.
	lineage    uint64
	members    []string // of that lineage
	leftBehind []string // the members of the lineage before that this one began without

	receivedFrom    map[string]bool // the nodes that have told their secret, until it is settled
	nextBroadcastAt int64           // when the next notes are due
}

// scheduleBroadcast makes the next notes due now. The caller holds Keys.mu.
func (r *run) scheduleBroadcast() {
	r.nextBroadcastAt = 0
	signal(r.broadcastNow)
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (k *Keys) startLocked() {
	if k.closed {
		return
	}
	counter := keylimit.NewCounter(keylimit.Config{
		Name: k.deps.Name, Members: k.setting.Members, Tuning: k.setting.Tuning, Now: k.deps.Now,
		Send: func(to string, packet []byte) { k.deps.Mux.Send(to, peer.Counts, packet) },
	})
	if err := k.disk.consumeMarker(counter, k.setting.Lineage); err != nil { // loadCounts would remove it
		k.deps.Log.Warn("cannot use this node's saved vote on strict counts; it catches up from the other nodes instead", "file", k.disk.path(markerFile), "err", err)
	}
	k.disk.loadCounts(counter)
	if k.leaving {
		counter.With(leave)
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &run{counter: counter, stop: stop, newSecret: make(chan struct{}, 1), broadcastNow: make(chan struct{}, 1), began: k.deps.Now(), receivedFrom: map[string]bool{}}
	r.lineage, r.members = k.setting.Lineage, k.setting.Members
	k.neededAt, k.alarmState = r.began, alarmState{}
	k.running.Store(r)
	k.startSecretsLocked(r)
	k.wg.Go(func() { counter.Run(ctx) })
	k.wg.Go(func() { k.broadcastLoop(ctx, r) })
	k.wg.Go(func() { k.maintenanceLoop(ctx, r) })
	if k.admin != nil {
		k.wg.Go(func() { k.admin.Run(ctx) })
	}
}

// maintenanceLoop saves a new secret at once, watches the vote on strict counts, and ends the run once no node has limits.
func (k *Keys) maintenanceLoop(ctx context.Context, r *run) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.newSecret:
			k.saveSecrets()
		case <-ticker.C:
			k.watchVote(r)
			if k.unneeded() {
				k.save(r) // the limits may come back
				k.endWait(&r.vote)
				k.stopIfUnneeded(r)
			}
		}
	}
}

func (k *Keys) save(r *run) {
	k.saveSecrets()
	k.disk.saveCounts(r.counter)
}

// diskFailure returns the error of the last save, of the counts or of the secrets.
func (k *Keys) diskFailure() error { return cmp.Or(k.disk.failed(), k.secretFile.failed()) }

func (k *Keys) unneeded() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.unneededLocked()
}

func (k *Keys) unneededLocked() bool {
	return !k.setting.needsCounter() && k.setting.Members != nil && k.deps.Now()-k.neededAt > lingerFor
}

func (k *Keys) stopIfUnneeded(r *run) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.unneededLocked() {
		k.running.Store(nil)
		r.stop()
	}
}

func leave(core *replication.Core, _ int64) { core.Leave() }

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

// Stop ends the counter and the exchange of overrides. The counts remain for their last save.
func (k *Keys) Stop() {
	k.mu.Lock()
	k.closed = true
	r := k.running.Load()
	k.mu.Unlock()
	if r != nil {
		r.stop()
	}
	k.wg.Wait()
}

// Close releases the directory. Call it after the last save.
func (k *Keys) Close() {
	k.Stop()
	k.running.Store(nil)
	k.secretFile.close()
}
