package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/coordinate"
	"github.com/prometheus/client_golang/prometheus"
)

// Errors that callers may test for.
var (
	ErrClosed      = errors.New("gossip: closed")
	ErrOversize    = errors.New("gossip: packet over the limit")
	ErrUnknownPeer = errors.New("gossip: no such live peer")
	ErrRunning     = errors.New("gossip: Run called twice")
)

// Via is the path by which a message arrived.
type Via uint8

// The paths.
const (
	Direct   Via = iota // directly from the sender
	Relay               // through another node
	Sync                // the state of a push/pull
	Greeting            // sent with Greet, possibly by a node of a separately bootstrapped cluster
)

func (v Via) String() string {
	return [...]string{"direct", "relay", "sync", "greeting", "unknown"}[min(v, Greeting+1)]
}

// Message is one received packet; its bytes belong to the receiver. From names the node that
// created it. Fingerprint identifies that node's lineage (cluster identity), or is 0 if the node
// has none yet. Anyone with the gossip key can forge both.
type Message struct {
	From        string
	Fingerprint uint64
	Packet      []byte
	Via         Via
}

// Gossip is one node's membership and packet exchange. Create it with New, then
// call Run; or Close it.
type Gossip struct {
	// Each component has one job, and provides the exported methods for it. See connect.
	sharedState
	network
	membership
	joiner
	pinger
	sender
	receiver
	rows
	express
	streams
	rotation
	reach

	running atomic.Bool
}

// New validates cfg, opens the sockets and starts listening. It contacts no peer before
// Run. reg may be nil. The logger must not block, because it is called with memberlist's lock held.
func New(cfg Config, logger *slog.Logger, reg prometheus.Registerer) (*Gossip, error) {
	return newGossip(cfg, logger, reg, systemLookup)
}

func newGossip(cfg Config, logger *slog.Logger, reg prometheus.Registerer, lookup lookupFunc) (*Gossip, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	coords, err := coordinate.NewClient(coordinate.DefaultConfig())
	if err != nil {
		return nil, fmt.Errorf("gossip coordinates: %w", err)
	}
	seed := cmp.Or(cfg.Seed, rand.Uint64())
	ctx, cancel := context.WithCancel(context.Background())
	g := &Gossip{sharedState: sharedState{
		cfg: cfg, log: logger.With("subsystem", "gossip"), metrics: newMetrics(), limit: newLogLimit(), lookup: lookup,
		peers: newPeerTable(cfg.Fingerprint), coords: coords, rng: rand.New(rand.NewPCG(seed, 0x5ba4)), ctx: ctx, cancel: cancel,
		startedAt: time.Now(),
	}}
	g.SetSeeds(cfg.Seeds)
	g.connect()
	g.registerGauges()
	if err := g.metrics.register(reg); err != nil {
		cancel()
		return nil, fmt.Errorf("gossip metrics: %w", err)
	}
	if err := g.network.listen(); err != nil {
		cancel()
		g.metrics.unregister()
		return nil, err
	}
	return g, nil
}

// connect creates the components, and gives each the others that it uses.
func (g *Gossip) connect() {
	s := &g.sharedState
	g.network = network{sharedState: s, delegate: delegate{g}, streams: &g.streams, membership: &g.membership}
	g.membership = membership{sharedState: s, joiner: &g.joiner, sender: &g.sender, announcing: make(chan struct{}, 1)}
	g.joiner = joiner{sharedState: s, reconnects: make(chan string, maxReconnects), conflicts: make(chan nameConflict, maxQueuedConflicts)}
	g.sender = sender{sharedState: s, shortcut: newShortcut(s)}
	g.receiver = receiver{sharedState: s, membership: &g.membership, inbox: make(chan Message, s.cfg.QueueLen), arrivals: make(chan struct{}, 1)}
	s.peers.onOutdated = g.receiver.reportOutdated
	g.rows = rows{
		sharedState: s, sender: &g.sender, receiver: &g.receiver, joiner: &g.joiner,
		seen: newSeenTable(maxSeen), resends: make(chan resend, maxResends),
		relay: newRelayQueue(s.cfg.memberlist().RetransmitMult, func() int { return int(s.peers.members.Load()) + 1 }, s.metrics),
	}
	g.pinger = pinger{s}
	g.streams = streams{sharedState: s}
	g.rotation = rotation{s, &g.membership}
	g.express, g.reach = newExpress(s), newReach(s, &g.joiner)
}

// Run keeps the node in the cluster until ctx ends, then stops everything that
// New and Run started and returns. It does not announce a leave; see Leave.
func (g *Gossip) Run(ctx context.Context) error {
	if !g.running.CompareAndSwap(false, true) {
		return ErrRunning
	}
	g.shutdownMu.RLock()
	if g.closed {
		g.shutdownMu.RUnlock()
		return ErrClosed
	}
	for _, loop := range []func(){
		g.joiner.rejoinLoop, g.joiner.callLoop, g.joiner.reconnectLoop, g.joiner.conflictLoop, g.membership.repeatArrival, g.rows.resendLoop,
		g.membership.watchLoop, g.network.moveLoop, g.rotation.keysLoop, g.express.deriveLoop, g.express.checkLoop,
	} {
		g.wg.Go(loop)
	}
	g.pingWG.Go(g.pinger.pingLoop)
	g.shutdownMu.RUnlock()
	select {
	case <-ctx.Done():
	case <-g.ctx.Done():
	}
	return g.Close()
}

// Close stops everything without announcing a leave. Run calls it; it may be
// called again. The inbox stays open and keeps its messages.
func (g *Gossip) Close() error {
	g.shutdownMu.Lock()
	if g.closed {
		g.shutdownMu.Unlock()
		g.wg.Wait()
		return nil
	}
	g.closed = true
	g.shutdownMu.Unlock()
	g.cancel()
	g.pingWG.Wait() // healthy peers respond quickly; others delay this by up to pingGrace
	err := g.ml.Load().Shutdown()
	g.wg.Wait()
	// A concurrent address change may have replaced memberlist. Otherwise this second Shutdown does
	// nothing.
	err = errors.Join(err, g.ml.Load().Shutdown())
	g.metrics.unregister()
	return err
}

// sharedState is the state that all components of a Gossip share: memberlist, the peer table, the keys,
// and the lifetime of the goroutines.
type sharedState struct {
	seedList atomic.Pointer[[]string] // initially cfg.Seeds

	startedAt time.Time

	cfg      Config
	log      *slog.Logger
	metrics  *metrics
	limit    *logLimit
	lookup   lookupFunc
	peers    *peerTable
	keys     keyring
	mismatch keyMismatch
	coords   *coordinate.Client

	rngMu sync.Mutex
	rng   *rand.Rand

	ml        atomic.Pointer[memberlist.Memberlist] // replaced when the advertised address changes
	sockets   atomic.Pointer[sockets]               // replaced together with ml; nil with a custom transport
	transport atomic.Pointer[transport]             // replaced together with ml
	self      atomic.Pointer[string]                // the advertised address
	leaveMu   sync.Mutex                            // keeps an address change from shutting memberlist down during Leave
	leaving   atomic.Bool
	offline   atomic.Bool // memberlist is shut down for an address change; see move

	ctx        context.Context // cancelled by Close
	cancel     context.CancelFunc
	shutdownMu sync.RWMutex // read-held while memberlist must not be shut down
	closed     bool         // guarded by shutdownMu
	wg         sync.WaitGroup
	pingWG     sync.WaitGroup // waits for pings, which must end before the network is shut down
}

// SetSeeds replaces [Config].Seeds by others that [Config.Validate] accepts, and reports whether they differ.
func (s *sharedState) SetSeeds(seeds []string) (changed bool) {
	former := s.seedList.Swap(new(slices.Clone(seeds)))
	return former == nil || !slices.Equal(*former, seeds)
}

func (s *sharedState) currentSeeds() []string {
	if seeds := s.seedList.Load(); seeds != nil {
		return *seeds
	}
	return nil
}

// Addr is the address announced to peers.
func (s *sharedState) Addr() string { return *s.self.Load() }

// Fingerprint returns the fingerprint that this node currently announces, see Config.Fingerprint.
func (s *sharedState) Fingerprint() uint64 { return s.peers.own.Load() }

func (s *sharedState) fits(packet []byte, limit int) bool {
	if len(packet) <= limit {
		return true
	}
	s.metrics.sendFailed.WithLabelValues(reasonOversize).Inc()
	s.logEvery("oversize", time.Minute, slog.LevelError, "packet not sent: it is over the size limit", "bytes", len(packet), "limit", limit)
	return false
}

// count updates the metrics for a sent frame, and logs a failure.
func (s *sharedState) count(to target, via string, frame []byte, err error) {
	if err == nil {
		s.metrics.sent(via, len(frame))
		return
	}
	s.metrics.sendFailed.WithLabelValues(reasonError).Inc()
	s.logEvery("send", 10*time.Second, slog.LevelWarn, "cannot send", "peer", to.name, "error", err)
}

// recoverPanic keeps a bug in parsing untrusted bytes from killing the process.
func (s *sharedState) recoverPanic() {
	r := recover()
	if r == nil {
		return
	}
	s.metrics.dropped.WithLabelValues(reasonPanic).Inc()
	if ok, suppressed := s.limit.allow("panic", time.Minute); ok {
		s.log.Error("panic while reading a message; it is dropped", "panic", fmt.Sprint(r), "stack", string(debug.Stack()), "suppressed", suppressed)
	}
}

// background runs f on a goroutine that Close waits for. It returns false, without running f, once
// Close has begun.
func (s *sharedState) background(group *sync.WaitGroup, f func()) bool {
	if !s.shutdownMu.TryRLock() { // callbacks of memberlist must not wait
		return false
	}
	defer s.shutdownMu.RUnlock()
	if s.closed {
		return false
	}
	group.Go(f)
	return true
}

// jitter draws from 2/3 to 4/3 of mean.
func (s *sharedState) jitter(mean time.Duration) time.Duration {
	return mean*2/3 + s.random(mean*2/3)
}

func (s *sharedState) random(below time.Duration) time.Duration {
	s.rngMu.Lock()
	defer s.rngMu.Unlock()
	return time.Duration(s.rng.Int64N(int64(below) + 1))
}

func (s *sharedState) shuffled(n int) []int {
	s.rngMu.Lock()
	defer s.rngMu.Unlock()
	return s.rng.Perm(n)
}

// pause waits for d, and returns false if Gossip is closed first.
func (s *sharedState) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-s.ctx.Done():
		return false
	}
}

// consume calls f with each value of queue until ctx ends.
func consume[T any](ctx context.Context, queue <-chan T, f func(T)) {
	for {
		select {
		case <-ctx.Done():
			return
		case v := <-queue:
			f(v)
		}
	}
}

// offer adds v to queue unless that would block, and reports whether it did.
func offer[T any](queue chan<- T, v T) bool {
	select {
	case queue <- v:
		return true
	default:
		return false
	}
}
