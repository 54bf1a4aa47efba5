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
	// tickEvery is the interval at which the node checks whether a broadcast of its hash secrets is
	// due.
	tickEvery = 100 * time.Millisecond
	// lingerFor is how long the counter keeps running after the last key limit is removed. It
	// covers requests that are still waiting for a response, and lost messages from a peer that
	// still has key limits.
	lingerFor = int64(10 * time.Second)
)

// run holds the state of the counter from one start to the next stop.
type run struct {
	counter      *keylimit.Counter
	stop         context.CancelFunc
	newSecret    chan struct{} // capacity 1; signals that the secrets must be saved
	broadcastNow chan struct{} // capacity 1; signals that the secrets must be broadcast
	memberLeft   chan struct{} // capacity 1; signals that the counts must be saved
	began        int64

	vote voteWatch

	// Guarded by Keys.mu.
	lineage    uint64
	members    []string // the roster in that lineage
	hadStrict  bool     // the node had strict counts when this lineage began
	leftBehind []string // the members of the previous lineage that were missing when this lineage began

	receivedFrom    map[string]bool // the nodes whose hash secrets have arrived; tracked until this node has chosen a secret
	nextBroadcastAt int64
	updatedAt       int64 // when the broadcast loop last re-evaluated the secrets
}

// scheduleBroadcast triggers an immediate broadcast of the secrets. The caller holds Keys.mu.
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
		Send: k.sendCounts,
	})
	k.archiveMonthsLocked(counter)
	if err := k.disk.consumeMarker(counter, k.setting.Lineage); err != nil { // must precede loadCounts, which would delete the marker file
		k.deps.Log.Warn("cannot use this node's saved vote on strict counts; it catches up from the other nodes instead", "file", k.disk.path(markerFile), "err", err)
	}
	k.disk.loadCounts(counter)
	env := k.environmentLocked(nil)
	env.Counter = counter
	if err := k.disk.loadCorrections(keylimit.NewLimits(nil, env)); err != nil {
		k.deps.Log.Warn("cannot read the saved corrections of batches and background responses, so key limits may keep their estimates", "file", k.disk.path(correctionsFile), "err", err)
	}
	parts, err := k.disk.loadParts(k.setting.Lineage)
	if err != nil {
		k.deps.Log.Warn("cannot read which nodes have stopped, so conserved key limits may lack their parts until they return", "file", k.disk.path(partsFile), "err", err)
	}
	counter.With(func(core *replication.Core, _ int64) { core.UsePartRecord(parts, k.setting.QuickRestart) })
	counter.With(k.setting.awaitGroup)
	counter.With(k.setting.setParts)
	if k.leaving {
		counter.With(leave)
	}
	ctx, stop := context.WithCancel(context.Background())
	r := &run{counter: counter, stop: stop, newSecret: make(chan struct{}, 1), broadcastNow: make(chan struct{}, 1), began: k.deps.Now(), receivedFrom: map[string]bool{}}
	r.lineage = k.setting.Lineage
	r.members = k.setting.Members
	r.memberLeft = make(chan struct{}, 1)
	r.vote.merges = k.setting.Merges
	k.neededAt, k.alarmState = r.began, alarmState{}
	k.running.Store(r)
	k.startSecretsLocked(r)
	k.wg.Go(func() { counter.Run(ctx) })
	k.wg.Go(func() { k.broadcastLoop(ctx, r) })
	k.wg.Go(func() { k.maintenanceLoop(ctx, r) })
	k.wg.Go(func() { k.saveAfterDepartures(ctx, r) })
	k.wg.Go(func() { k.saveChangedCorrections(ctx, r) })
	if k.deps.DataDir != "" {
		k.wg.Go(func() { k.saveChangedParts(ctx, r) })
	}
	if k.deps.LivePeers != nil {
		k.wg.Go(func() { k.expectPeers(ctx, counter) })
	}
	if k.admin != nil {
		k.wg.Go(func() { k.admin.Run(ctx) })
	}
}

// expectPeers tells a starting counter which nodes gossip has found.
func (k *Keys) expectPeers(ctx context.Context, counter *keylimit.Counter) {
	for starting := true; starting; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(tickEvery):
		}
		running := k.deps.LivePeers()
		counter.With(func(core *replication.Core, now int64) { starting = core.ExpectPeers(now, running) })
	}
}

func (k *Keys) sendCounts(to string, packet []byte) {
	if k.deps.Awake != nil {
		k.deps.Awake()
	}
	k.deps.Mux.Send(to, peer.Counts, packet)
}

// maintenanceLoop saves the secrets when they change, monitors this node's vote on strict counts,
// and stops the counter once no node has key limits.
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
			k.mu.Lock()
			k.archiveMonthsLocked(r.counter)
			k.mu.Unlock()
			if k.unneeded() {
				k.save(r) // the limits may be added again later
				k.endWait(&r.vote)
				k.stopIfUnneeded(r)
			}
		}
	}
}

// archiveMonthsLocked tells the counter when the last month and the current one end.
func (k *Keys) archiveMonthsLocked(counter *keylimit.Counter) {
	if k.days.Spec() != k.setting.Calendar {
		k.days, _ = k.setting.Calendar.Load() // the epoch was validated
	}
	counter.ArchiveMonths(k.countedLocked(), k.days, k.deps.Wall())
	if k.deps.ClockSpread != nil {
		spread := k.deps.ClockSpread()
		counter.With(func(core *replication.Core, _ int64) { core.NoteClockSpread(spread) })
	}
}

func (k *Keys) save(r *run) { k.saveWith(r, (*replication.Core).Export) }

func (k *Keys) saveWith(r *run, export exporter) {
	k.saveSecrets()
	k.disk.saveCorrections(r.counter)
	k.disk.saveCounts(r.counter, export)
}

// diskFailure returns the error of the last save, of the counts, the corrections or the secrets.
func (k *Keys) diskFailure() error {
	return cmp.Or(k.disk.failed(), k.disk.corrections.failed(), k.secretFile.failed())
}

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

// Leave starts handing this node's keys over to their next owners. The node continues to decide
// requests, so call Leave at the start of a shutdown: nothing is then lost if the process is killed
// during a long drain.
func (k *Keys) Leave() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.leaving = true
	if r := k.running.Load(); r != nil {
		r.counter.With(leave)
	}
}

// Stop stops the counter and the exchange of overrides. The counts stay in memory for the final
// save.
func (k *Keys) Stop() {
	k.mu.Lock()
	k.closed = true
	r := k.running.Load()
	if r != nil && k.secrets.current().settled() {
		k.updateSecretsLocked(r) // the final save must know of a tag from the last second
	}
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
