package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/cluster/witness"
	"github.com/subak-io/subak/internal/durable"
)

// A cluster with a witness keeps a snapshot, called the checkpoint, in a Kubernetes Secret, so that
// its state outlives all pods.
//
// The Secret is replaced only by compare-and-swap, and only by a node that has merged its previous
// content. There are three writers:
//
//   - A starting node merges the checkpoint before it becomes ready, and lists itself as running
//     (checkpointer_start.go).
//   - The live member with the lowest name periodically collects the state of all nodes
//     (checkpointer_save.go).
//   - A stopping node adds its own state, and lists itself as stopped (checkpointer_save.go).
//
// The checkpoint is therefore final if and only if it lists no running node. For example, a, b and
// c stop together. a and b add their state, but c is killed. The next cluster finds c listed as
// running, and reports a gap (a possible loss).
//
// A node uses [durable.Driver.Since] to distinguish a new cluster from the one that wrote the
// checkpoint. If the Secret is gone, the manifest in the ConfigMap still records which kinds had
// state.

const (
	// storeEvery is the minimum interval between periodic checkpoints, and therefore how much
	// recent data is lost if all pods crash.
	storeEvery = 10 * time.Second
	// recheckEvery is how often an idle cluster checks that the Secret still has its snapshot.
	recheckEvery = 5 * time.Minute
	// pollEvery is the interval of Run's checks. It determines how soon a kind of state is saved
	// after it first gets any data.
	pollEvery = time.Second
	// shortWait is the timeout for Kubernetes API calls when a node starts or stops, if the state
	// is also available elsewhere. lastSaveMax is the timeout for a stopping node's final save if
	// the state is available nowhere else.
	shortWait   = 3 * time.Second
	lastSaveMax = 8 * time.Second
)

// Entry is a value in a Kubernetes object that is replaced by compare-and-swap. [witness.Entry]
// implements it.
type Entry interface {
	fmt.Stringer
	Read(ctx context.Context) (version string, data []byte, err error)
	Swap(ctx context.Context, version string, data []byte) (newVersion string, err error)
}

// CheckpointerConfig configures a Checkpointer.
type CheckpointerConfig struct {
	Secret, Manifest Entry
	// MaxBytes is the maximum size of the compressed snapshot.
	MaxBytes int
	// Resumed is true if the node has started from its own disk, and so need not wait for the API
	// server.
	Resumed bool
	Leaving func() bool
	// Restored is called once, when the node may serve.
	Restored func()
}

// Checkpointer keeps a snapshot of the cluster's durable state in a Kubernetes Secret, and restores
// it at startup. It is safe for concurrent use. Waiting and Failure may be called on a nil
// Checkpointer, which stands for a node without a witness.
type Checkpointer struct {
	*Service
	witness CheckpointerConfig
	failure atomic.Pointer[string]
	// turn is a semaphore that serializes writers. The goroutine that has received from it owns the
	// fields below.
	turn  chan struct{}
	since time.Time // the earliest Driver.Since that any node has reported
	last  lastSave
	// merged is true once the node has merged all state that it could get from the Secret.
	merged bool
	// interrupt cancels the work of Run, so that the final save need not wait for it.
	interrupted context.Context
	interrupt   context.CancelFunc
}

// NewCheckpointer returns a checkpointer. The node is not ready until Run has attempted the
// restore.
func NewCheckpointer(s *Service, cfg CheckpointerConfig) *Checkpointer {
	k := &Checkpointer{Service: s, witness: cfg, turn: make(chan struct{}, 1), since: s.cfg.Driver.Since()}
	k.turn <- struct{}{}
	k.interrupted, k.interrupt = context.WithCancel(context.Background())
	s.restoring.Store(true)
	return k
}

// Waiting returns a readiness message while the restore is in progress, and "" afterwards.
func (k *Checkpointer) Waiting() string {
	if k == nil || !k.restoring.Load() {
		return ""
	}
	words := "starting: restoring counts, overrides and bills from " + k.witness.Secret.String()
	if failure := k.failure.Load(); failure != nil {
		words += ": " + *failure
	}
	return words
}

// Failure returns why the checkpoint cannot be saved, or "". It returns "" for a cluster without
// state, which needs no Secret.
func (k *Checkpointer) Failure() string {
	if k == nil {
		return ""
	}
	if failure := k.failure.Load(); failure != nil && len(k.ownUntil()) > 0 {
		return "counts, overrides and bills will not outlive the last pod, because they cannot be saved: " + *failure
	}
	return ""
}

func (k *Checkpointer) recordResult(err error) {
	if err == nil {
		k.failure.Store(nil)
	} else if text := err.Error(); k.failure.Swap(&text) == nil {
		k.cfg.Log.Warn("cannot use the snapshot at the witness", "err", err)
	}
}

// Run restores the checkpoint, and then saves it periodically, until ctx ends or the node stops.
func (k *Checkpointer) Run(ctx context.Context) error {
	defer context.AfterFunc(ctx, k.interrupt)()
	ctx = k.interrupted
	select {
	case <-k.turn:
		defer func() { k.turn <- struct{}{} }()
	case <-ctx.Done():
		return nil
	}
	registered := k.start(ctx)
	var due time.Time
	for kinds := 0; sleep(ctx, pollEvery); {
		began, before := time.Now(), kinds
		if kinds = len(k.ownUntil()); kinds <= before && began.Before(due) || k.witness.Leaving() {
			continue
		}
		var err error
		switch {
		case kinds == 0 && registered:
			continue
		case !registered:
			err = k.restore(ctx)
			// If there is no state to save, do not retry because of a missing Secret or Role.
			registered = err == nil || kinds == 0 && isDenied(err)
		case k.savesForAll():
			err = k.saveAll(ctx)
		case k.failure.Load() != nil:
			err = k.restore(ctx) // only to check whether the failure has ended
		}
		if ctx.Err() == nil {
			k.recordResult(err)
		}
		// Wait 20 times as long as the save took, within limits, so that a large state is saved
		// less often.
		due = time.Now().Add(min(max(storeEvery, 20*time.Since(began)), time.Minute))
	}
	return nil
}

func isDenied(err error) bool { return errors.Is(err, witness.ErrDenied) }

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// untilSwapped retries a read-merge-swap attempt for as long as it conflicts with another writer.
// The backoff is randomized, because all pods may start or stop at the same moment.
func untilSwapped(ctx context.Context, attempt func() error) error {
	for pause := 20 * time.Millisecond; ; pause = min(2*pause, 500*time.Millisecond) {
		if err := attempt(); !errors.Is(err, witness.ErrChanged) || !sleep(ctx, rand.N(pause)) {
			return err
		}
	}
}

// checkpointKinds returns the kinds that the checkpoint includes, most important first. It excludes
// allowances, which are stored in the witness record in the ConfigMap.
func (k *Checkpointer) checkpointKinds() []kind {
	all := slices.DeleteFunc(k.kinds(), func(x kind) bool { return x.Name == durable.Allowances })
	rank := func(x kind) int {
		if x.Name == durable.GapLog {
			return -1
		}
		return x.Copies
	}
	slices.SortStableFunc(all, func(a, b kind) int { return rank(a) - rank(b) })
	return all
}

// ownUntil returns, for each kind of state in the checkpoint, when its last data expires at any
// node. It uses the reports that this node has received, and omits kinds without unexpired data.
func (k *Checkpointer) ownUntil() map[string]time.Time {
	until := k.cfg.Driver.Until()
	delete(until, durable.Allowances)
	return latestUntil(time.Now(), until)
}

func (k *Checkpointer) clusterSince() time.Time {
	if reported := k.cfg.Driver.Since(); reported.Before(k.since) {
		k.since = reported
	}
	return k.since.UTC()
}

func (k *Checkpointer) surveyAll(ctx context.Context) (*participants, error) {
	p, err := k.findParticipants(ctx)
	if err == nil && p.latest.since().Before(k.since) {
		k.since = p.latest.since()
	}
	return p, err
}

// readManifest reads the manifest from the ConfigMap. It returns an empty manifest if the entry
// cannot be decoded, as before the first save.
func (k *Checkpointer) readManifest(ctx context.Context) (version string, m witnessManifest, err error) {
	version, data, err := k.witness.Manifest.Read(ctx)
	if json.Unmarshal(data, &m) != nil {
		m = witnessManifest{}
	}
	return version, m, err
}

// read reads the manifest and then the Secret. Writers update the two in the opposite order, so the
// Secret that is read is never older than the manifest unless a write was lost. read returns only
// errors that a retry may fix, and records permanent errors in the result.
func (k *Checkpointer) read(ctx context.Context) (r *witnessState, err error) {
	r = &witnessState{}
	if _, r.manifest, err = k.readManifest(ctx); err != nil && !isDenied(err) {
		return nil, err
	}
	var data []byte
	switch r.version, data, err = k.witness.Secret.Read(ctx); {
	case isDenied(err):
		r.damage, r.denied = err, err
	case err != nil:
		return nil, err
	default:
		if r.stored, r.damage = decodeCheckpoint(data, k.cfg.Cluster); errors.Is(r.damage, ErrLaterVersion) {
			r.denied = r.damage
		}
	}
	return r, nil
}

// write replaces the checkpoint in r with s, and returns the Secret's new version. It updates the
// manifest even if the Secret cannot be written, because that is when the manifest is needed to
// detect a loss.
func (k *Checkpointer) write(ctx context.Context, r *witnessState, s *checkpoint) (version string, err error) {
	now := time.Now()
	s.Cluster = k.cfg.Cluster
	s.Node = k.cfg.Node
	s.Release = k.cfg.Release
	s.Since = k.clusterSince()
	s.Version = max(now.UnixMilli(), r.stored.Version+1, r.manifest.Version+1)
	s.until = latestUntil(now, s.until, k.ownUntil())
	var order []string
	for _, x := range k.checkpointKinds() {
		order = append(order, x.Name)
	}
	s.fit(now, order, k.witness.MaxBytes)
	data, err := s.encode()
	if err = cmp.Or(r.denied, err); err == nil {
		version, err = k.witness.Secret.Swap(ctx, r.version, data)
	}
	if errors.Is(err, witness.ErrChanged) {
		return "", err
	}
	m := witnessManifest{Version: s.Version, Since: s.Since, Until: maps.Clone(s.until), Final: err == nil && len(s.Running) == 0, Failed: err != nil}
	for gaps, failure := range k.cfg.Driver.Export(ctx, durable.Scope{}) { // at most one chunk
		if failure == nil {
			m.Gaps = gaps
		}
	}
	if m.fingerprint() == r.manifest.fingerprint() {
		return version, err
	}
	if failed := untilSwapped(ctx, func() error { return k.writeManifest(ctx, m) }); failed != nil {
		return version, cmp.Or(err, fmt.Errorf("write the manifest to %s: %w", k.witness.Manifest, failed))
	}
	r.manifest = m
	return version, err
}

func (k *Checkpointer) writeManifest(ctx context.Context, m witnessManifest) error {
	version, present, err := k.readManifest(ctx)
	if err != nil || present.Version > m.Version && !m.Failed {
		return err
	}
	if m.Failed { // merge the manifests, since this node may lack information that other nodes have written
		m.Version, m.Until = max(m.Version, present.Version), latestUntil(time.Now(), m.Until, present.Until)
	}
	data, err := json.Marshal(m)
	if err == nil {
		_, err = k.witness.Manifest.Swap(ctx, version, data)
	}
	return err
}
