package parts

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// sealEvery is the time between two versions of this process's part, and so what a crash can lose.
	sealEvery = 5 * time.Second
	// copies is how many neighbours get each version at once.
	copies = 2
	// idleInterval is the time between two exchanges without news, and for which a silent peer is passed over.
	idleInterval = 30 * time.Second
	// retryEvery is the shortest time between two attempts to reach the same peers.
	retryEvery = 250 * time.Millisecond
)

// Results of [Cluster].Ask at a peer of an older release.
var (
	// ErrUnsupported says that the peer does not know these parts.
	ErrUnsupported = errors.New("the peer runs an older release")
	// ErrOlderPeerSilent says that it has not answered, which may or may not be for that reason.
	ErrOlderPeerSilent = errors.New("the peer runs an older release, and has not answered")
)

// Cluster is what a replicator needs of its node. The functions are called from any goroutine.
type Cluster struct {
	// Peers returns the sorted names of the other nodes that can be asked.
	Peers func() []string
	// Call takes a question to the [Replicator.Respond] of a peer. It gives up after a few seconds.
	Call    func(ctx context.Context, peer string, q *Request) (*Response, error)
	Leaving func() bool
	// Ready reports whether the node has told anybody that it is ready.
	Ready func() bool
}

// Replicator keeps the parts of a store at all nodes, and implements [durable.Kind].
type Replicator struct {
	store   *Store
	cfg     Kind
	cluster Cluster
	wake    chan struct{} // capacity 1
	saveErr atomic.Pointer[error]

	caughtUp   atomic.Bool
	background atomic.Bool // the catch-up no longer delays readiness
	handedOver atomic.Bool // a peer that stays has all parts

	mu       sync.Mutex
	failures map[string]failure // by peer
}

type failure struct {
	at  time.Time
	err error
}

// NewReplicator returns a replicator, which does nothing until the store has begun.
func NewReplicator(store *Store, kind Kind, cluster Cluster) *Replicator {
	return &Replicator{store: store, cfg: kind, cluster: cluster, wake: make(chan struct{}, 1), failures: map[string]failure{}}
}

// Respond answers the question of a peer.
func (r *Replicator) Respond(q *Request) *Response {
	a := r.store.Respond(time.Now(), q)
	a.Leaving, a.CatchingUp = r.cluster.Leaving(), !r.caughtUp.Load()
	return a
}

// Run exchanges parts with the next peers in the order of names, until ctx ends. Each node does, so
// every part goes round the ring.
func (r *Replicator) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-r.store.Begun():
	}
	var exchanges sync.WaitGroup
	defer exchanges.Wait()
	exchanges.Go(func() { r.spread(ctx) })
	for open := uint64(0); ; {
		r.store.Seal(time.Now())
		if id := r.store.Open(); id != open {
			open, _ = id, r.save() // so that a crash shows; an error raises an alarm
		}
		r.signal()
		if !pause(ctx, sealEvery) {
			return nil
		}
	}
}

func (r *Replicator) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// spread exchanges when there is news or another neighbour. Otherwise it does so only now and then, to
// repair damaged files, and not at all while nothing is counted.
func (r *Replicator) spread(ctx context.Context) {
	var last time.Time
	var changes uint64
	var known []string
	for ok := true; ok; ok = pause(ctx, retryEvery) {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		}
		peers := r.cluster.Peers()
		if !r.caughtUp.Load() {
			r.catchUp(ctx, peers)
		}
		next := r.neighbours(peers)
		next = next[:min(len(next), copies)]
		rested := time.Since(last) >= idleInterval && len(r.store.Counted()) > 0
		if r.store.Changes() == changes && slices.Equal(next, known) && !rested {
			continue
		}
		last, changes, known = time.Now(), r.store.Changes(), next
		var all sync.WaitGroup
		for _, peer := range next {
			all.Go(func() { r.exchangeAll(ctx, peer, peers) })
		}
		all.Wait()
	}
}

// catchUp fetches all parts, and tells a peer of this process's own. One peer that has caught up itself
// is enough. If all have just started, or are of an older release, the node has what there is once each
// has been asked.
func (r *Replicator) catchUp(ctx context.Context, peers []string) {
	if len(peers) == 0 {
		return
	}
	r.store.Seal(time.Now())
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for some := range slices.Chunk(r.neighbours(peers), copies) {
		var all sync.WaitGroup
		for _, peer := range some {
			all.Go(func() {
				if last := r.exchangeAll(ctx, peer, peers); last != nil && !last.CatchingUp {
					r.caughtUp.Store(true)
					cancel()
				}
			})
		}
		if all.Wait(); ctx.Err() != nil {
			return
		}
	}
	if r.anySilent(peers, ErrUnsupported, ErrOlderPeerSilent) {
		r.background.Store(true) // a silent peer must not keep the node from serving
	} else {
		r.caughtUp.Store(true)
	}
}

// neighbours returns the peers from this node on. Those that have failed lately come last.
func (r *Replicator) neighbours(peers []string) []string {
	at, _ := slices.BinarySearch(peers, r.store.cfg.Node)
	r.mu.Lock()
	defer r.mu.Unlock()
	for peer, f := range r.failures {
		if time.Since(f.at) > idleInterval {
			delete(r.failures, peer)
		}
	}
	var answering, others []string
	for _, peer := range slices.Concat(peers[at:], peers[:at]) {
		if _, failed := r.failures[peer]; failed {
			others = append(others, peer)
		} else {
			answering = append(answering, peer)
		}
	}
	return append(answering, others...)
}

// anySilent reports whether the last question to one of the peers has failed for another reason than these.
func (r *Replicator) anySilent(peers []string, except ...error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(peers, func(peer string) bool {
		f, failed := r.failures[peer]
		return failed && !slices.ContainsFunc(except, func(e error) bool { return errors.Is(f.err, e) })
	})
}

// exchange gives this node and a peer the same parts of a month. It returns nil if the peer falls silent.
func (r *Replicator) exchange(ctx context.Context, peer, month string, fresh bool, peers []string) *Exchange {
	x, q := r.store.Exchange(month, fresh, func(node string) bool {
		_, runs := slices.BinarySearch(peers, node)
		return runs && node != peer
	})
	for q != nil {
		a, err := r.cluster.Call(ctx, peer, q)
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil // which says nothing about the peer
		}
		r.mu.Lock()
		if delete(r.failures, peer); err != nil {
			r.failures[peer] = failure{time.Now(), err}
		}
		r.mu.Unlock()
		if err != nil {
			return nil
		}
		q = x.Receive(time.Now(), a)
	}
	return x
}

// exchangeAll exchanges all months. It returns the peer's last answer if both now have the same parts.
func (r *Replicator) exchangeAll(ctx context.Context, peer string, peers []string) *Response {
	x := r.exchange(ctx, peer, r.store.Month(time.Now()), false, peers)
	if x == nil {
		return nil
	}
	failed := x.Failed
	for _, month := range x.Differing(time.Now()) {
		if x = r.exchange(ctx, peer, month, false, peers); x == nil {
			return nil
		}
		failed = failed || x.Failed
	}
	if failed {
		return nil
	}
	return x.Last
}

// give tries each peer at most once, and reports whether one that stays has all parts.
func (r *Replicator) give(ctx context.Context, peers []string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var safe atomic.Int64
	// Several at once, since many may be leaving too, or be of an older version.
	for some := range slices.Chunk(r.neighbours(peers), 2*copies) {
		var all sync.WaitGroup
		for _, peer := range some {
			all.Go(func() {
				if last := r.exchangeAll(ctx, peer, peers); last != nil && !last.Leaving && safe.Add(1) == copies {
					cancel()
				}
			})
		}
		if all.Wait(); ctx.Err() != nil {
			break
		}
	}
	return safe.Load() > 0
}
