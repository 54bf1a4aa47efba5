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
	// sealEvery is the interval at which this process creates a new version of its counts for
	// saving and replication, and therefore how much recent data a crash can lose.
	sealEvery = 5 * time.Second
	// copies is the number of peers, the next ones in name order, to which each new version of the
	// counts is sent immediately.
	copies = 2
	// idleInterval is the interval between exchanges with peers when nothing has changed. For the
	// same duration after a request to a peer has failed, that peer is tried only after all others.
	idleInterval = 30 * time.Second
	// retryEvery is the shortest time between two attempts to reach the same peers.
	retryEvery = 250 * time.Millisecond
)

// Cluster holds a replicator's dependencies on the node. The functions may be called from any
// goroutine.
type Cluster struct {
	// Peers returns the sorted names of the reachable peers.
	Peers func() []string
	// Foreign, if set, returns the running nodes that were bootstrapped separately under the same
	// cluster name. Their counts are unavailable until the clusters merge.
	Foreign func() []string
	// Call sends a request to a peer's [Replicator.Respond]. It times out after a few seconds.
	Call    func(ctx context.Context, peer string, q *Request) (*Response, error)
	Leaving func() bool
	// Ready reports whether the node's status has reported it as ready.
	Ready func() bool
}

// Replicator replicates the monthly counts in a [Store] to all nodes, and implements
// [durable.Kind].
type Replicator struct {
	store   *Store
	cfg     Kind
	cluster Cluster
	wake    chan struct{} // capacity 1
	saveErr atomic.Pointer[error]

	caughtUp   atomic.Bool
	background atomic.Bool // the catch-up does not block readiness
	handedOver atomic.Bool // a peer that keeps running has all parts

	mu       sync.Mutex
	failures map[string]time.Time // when the last request to each peer has failed
}

// NewReplicator returns a replicator. It stays idle until the store's Begun channel is closed.
func NewReplicator(store *Store, kind Kind, cluster Cluster) *Replicator {
	return &Replicator{store: store, cfg: kind, cluster: cluster, wake: make(chan struct{}, 1), failures: map[string]time.Time{}}
}

// Respond serves a peer's request.
func (r *Replicator) Respond(q *Request) *Response {
	a := r.store.Respond(time.Now(), q)
	a.Leaving, a.CatchingUp = r.cluster.Leaving(), !r.caughtUp.Load()
	return a
}

// Run exchanges counts with the next peers in name order, until ctx ends. Every node does the same,
// so each process's counts travel around the ring of nodes.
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
			open, _ = id, r.save() // save a newly opened part at once, so that a crash is detectable; SaveError reports a failure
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

// spread exchanges counts with the next peers in name order whenever the counts or those peers
// change. Without a change it does so every idleInterval, to repair damaged files, unless there are
// no counts at all.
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
		last = time.Now()
		changes = r.store.Changes()
		known = next
		var all sync.WaitGroup
		for _, peer := range next {
			all.Go(func() { r.exchangeAll(ctx, peer, peers) })
		}
		all.Wait()
	}
}

// catchUp fetches all stored counts from the peers at startup, and sends them this process's own.
// One exchange with a peer that has itself caught up is enough. If all peers have just started,
// the catch-up ends once each has been tried.
func (r *Replicator) catchUp(ctx context.Context, peers []string) {
	if len(peers) == 0 {
		return
	}
	r.store.Seal(time.Now())
	if r.exchangeWithSome(ctx, peers, 1, func(last *Response) bool { return !last.CatchingUp }) > 0 {
		r.caughtUp.Store(true)
		return
	}
	if ctx.Err() != nil {
		return
	}
	if r.anySilent(peers) {
		r.background.Store(true) // a silent peer must not keep the node from serving
	} else {
		r.caughtUp.Store(true)
	}
}

// neighbours returns the peers in ring order, starting after this node. Peers with a recent failure
// come last.
func (r *Replicator) neighbours(peers []string) []string {
	at, _ := slices.BinarySearch(peers, r.store.cfg.Node)
	r.mu.Lock()
	defer r.mu.Unlock()
	for peer, failedAt := range r.failures {
		if time.Since(failedAt) > idleInterval {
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

// anySilent reports whether the last request to any of the peers failed.
func (r *Replicator) anySilent(peers []string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(peers, func(peer string) bool {
		_, failed := r.failures[peer]
		return failed
	})
}

// exchange synchronizes one month's parts with a peer. It returns nil if a request fails.
func (r *Replicator) exchange(ctx context.Context, peer, month string, fresh bool, peers []string) *Exchange {
	x, q := r.store.Exchange(month, fresh, func(node string) bool {
		_, runs := slices.BinarySearch(peers, node)
		return runs && node != peer
	})
	for q != nil {
		a, err := r.cluster.Call(ctx, peer, q)
		if errors.Is(ctx.Err(), context.Canceled) {
			return nil // a cancellation is not the peer's failure
		}
		r.mu.Lock()
		delete(r.failures, peer)
		if err != nil {
			r.failures[peer] = time.Now()
		}
		r.mu.Unlock()
		if err != nil {
			return nil
		}
		q = x.Receive(time.Now(), a)
	}
	return x
}

// exchangeAll synchronizes all months with a peer. It returns the peer's last response, or nil if
// any part could not be transferred.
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

// give sends all stored counts to the peers, trying each peer at most once. It reports whether a
// peer that keeps running has received them all.
func (r *Replicator) give(ctx context.Context, peers []string) bool {
	return r.exchangeWithSome(ctx, peers, copies, func(last *Response) bool { return !last.Leaving }) > 0
}

// exchangeWithSome synchronizes with the peers in ring order, until want of them have given a suitable last
// response or all have been tried. It returns the number of suitable peers.
//
// Twice as many exchanges as wanted run at once, since peers may be starting or leaving too.
// One that fails is followed by the next at once, so a slow peer delays none after it.
func (r *Replicator) exchangeWithSome(ctx context.Context, peers []string, want int64, suitable func(last *Response) bool) int64 {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	untried := make(chan string, len(peers))
	for _, peer := range r.neighbours(peers) {
		untried <- peer
	}
	close(untried)
	var found atomic.Int64
	var all sync.WaitGroup
	for range 2 * want {
		all.Go(func() {
			for peer := range untried {
				if ctx.Err() != nil {
					return
				}
				if last := r.exchangeAll(ctx, peer, peers); last != nil && suitable(last) {
					if found.Add(1) == want {
						cancel()
					}
					return
				}
			}
		})
	}
	all.Wait()
	return found.Load()
}
