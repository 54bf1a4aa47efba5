package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net/netip"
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

const (
	// resendAfter is the delay after which a changed gossip row is sent a second time to peers with
	// high packet loss.
	resendAfter = 25 * time.Millisecond
	maxResends  = 64
	// reconnectEvery is the minimum interval between contacts to a peer that is marked dead but is
	// still sending gossip.
	reconnectEvery = 2 * time.Second
	// reconnectRetry is the shorter interval that applies instead of reconnectEvery after an
	// attempt to reconnect has failed.
	reconnectRetry = 200 * time.Millisecond
	maxReconnects  = 32
	// maxStreams bounds SendReliable calls in flight.
	maxStreams   = 64
	defaultLeave = 2 * time.Second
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
	*sharedState
	joiner   *joiner
	reach    *reach
	express  *express
	shortcut *shortcut

	transport      atomic.Pointer[transport] // replaced when the advertised address changes
	relayedStreams atomic.Int64
	streamHandler  atomic.Pointer[func(from string, stream io.ReadWriteCloser)]

	seen      *seenTable
	relay     *relayQueue
	conflicts conflictTable
	overheard atomic.Bool // see Overheard

	inbox   chan Message
	state   atomic.Pointer[[]byte]
	resends chan resend
	streams chan struct{} // semaphore that bounds SendReliable calls in flight

	moveMu     sync.Mutex     // guards bound and adv once New is done
	bound      netip.AddrPort // invalid with a custom transport
	adv        netip.AddrPort // the advertised address
	offline    atomic.Bool    // memberlist is shut down for an address change; see move
	running    atomic.Bool
	announcing chan struct{} // a lock, held while metadata is announced
}

// sharedState is the state that all components of a Gossip share: memberlist, the peer table, the keys,
// and the lifetime of the goroutines.
type sharedState struct {
	cfg     Config
	log     *slog.Logger
	metrics *metrics
	limit   *logLimit
	lookup  lookupFunc
	peers   *peerTable
	keys    keyring
	coords  *coordinate.Client

	rngMu sync.Mutex
	rng   *rand.Rand

	ml      atomic.Pointer[memberlist.Memberlist] // replaced when the advertised address changes
	sockets atomic.Pointer[sockets]               // replaced together with ml; nil with a custom transport
	custom  atomic.Pointer[transport]             // nil without a custom transport
	self    atomic.Pointer[string]                // the advertised address
	leaving atomic.Bool

	ctx        context.Context // cancelled by Close
	cancel     context.CancelFunc
	shutdownMu sync.RWMutex // read-held while memberlist must not be shut down
	closed     bool         // guarded by shutdownMu
	wg         sync.WaitGroup
	pingWG     sync.WaitGroup // waits for pings, which must end before the network is shut down
}

// joiner contacts the nodes that memberlist does not contact by itself: seeds, members marked dead,
// and nodes with conflicting names.
type joiner struct {
	*sharedState
	seeds      seedTable
	reconnects chan string
	conflicts  chan nameConflict
}

// New validates cfg, opens the sockets and starts listening. It contacts no peer before
// Run. reg may be nil.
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
	s := &sharedState{
		cfg: cfg, log: logger.With("subsystem", "gossip"), metrics: newMetrics(), limit: newLogLimit(), lookup: lookup,
		peers: newPeerTable(cfg.Fingerprint), coords: coords, rng: rand.New(rand.NewPCG(seed, 0x5ba4)), ctx: ctx, cancel: cancel,
	}
	k := &joiner{sharedState: s, reconnects: make(chan string, maxReconnects), conflicts: make(chan nameConflict, maxQueuedConflicts)}
	g := &Gossip{
		sharedState: s, joiner: k, reach: newReach(s, k), seen: newSeenTable(maxSeen), inbox: make(chan Message, cfg.QueueLen),
		resends: make(chan resend, maxResends), streams: make(chan struct{}, maxStreams), announcing: make(chan struct{}, 1),
	}
	g.express, g.shortcut = newExpress(s), newShortcut(s)
	g.registerGauges()
	if err := g.metrics.register(reg); err != nil {
		cancel()
		return nil, fmt.Errorf("gossip metrics: %w", err)
	}
	if err := g.listen(); err != nil {
		cancel()
		g.metrics.unregister()
		return nil, err
	}
	return g, nil
}

// listen opens the network and memberlist for the first time.
func (g *Gossip) listen() (err error) {
	if err := g.keys.open(g.cfg.Keys); err != nil {
		return err
	}
	g.relay = newRelayQueue(g.cfg.memberlist().RetransmitMult, func() int { return int(g.peers.members.Load()) + 1 }, g.metrics)
	if g.cfg.Transport == nil {
		if g.bound, err = bindAddress(g.ctx, g.lookup, g.cfg.Listen); err != nil {
			return err
		}
		if len(g.cfg.Keys) == 0 && !g.bound.Addr().IsLoopback() {
			g.log.Warn("GOSSIP IS NOT ENCRYPTED: anyone who reaches this address can read and change the shares; set gossip.keys",
				"listen", g.bound.String())
		}
	}
	return g.start()
}

// start creates memberlist on a new transport, and updates g.bound and g.adv.
func (g *Gossip) start() error {
	mc := g.cfg.memberlist()
	mc.Keyring = g.keys.ring
	logger := log.New(&logBridge{log: g.log, metrics: g.metrics, limit: g.limit}, "", 0)
	var inner memberlist.Transport
	var custom *customTransport
	if g.cfg.Transport != nil {
		custom = newCustomTransport(g.cfg.Transport)
		inner = custom
	} else {
		nt, bound, err := listen(g.bound, logger)
		if err != nil {
			return err
		}
		inner, g.bound = nt, bound
		if g.adv, err = advertised(g.ctx, g.lookup, g.cfg.Advertise, bound); err != nil {
			_ = newTransport(nt, bound, g.metrics).Shutdown()
			return err
		}
		mc.BindPort = int(bound.Port())
		nt.sent = g.metrics.wireBytes.WithLabelValues("out", "udp")
		nt.first.Store(new(g.takeDatagram))
		g.sockets.Store(nt)
	}
	d := delegate{g}
	mc.Logger = logger
	mc.Delegate, mc.Events, mc.Alive, mc.Ping, mc.Conflict, mc.Merge = d, d, d, d, d, d
	tr := newTransport(inner, g.adv, g.metrics)
	tr.serveStream.Store(new(g.serveStream))
	g.transport.Store(tr)
	mc.Transport = tr
	if custom != nil {
		g.custom.Store(tr)
		custom.wg.Go(func() { custom.receive(g.takeDatagram) })
	}
	ml, err := memberlist.Create(mc)
	if err != nil {
		_ = tr.Shutdown()
		return fmt.Errorf("gossip: %w", err)
	}
	self := ml.LocalNode().Address()
	g.self.Store(&self)
	g.ml.Store(ml)
	g.offline.Store(false)
	return nil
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
	for _, loop := range []func(){g.joiner.rejoinLoop, g.joiner.callLoop, g.joiner.reconnectLoop, g.joiner.conflictLoop, g.repeatArrival, g.resendLoop, g.watchLoop, g.moveLoop, g.keysLoop, g.deriveLoop, g.checkLoop} {
		g.wg.Go(loop)
	}
	g.pingWG.Go(g.pingLoop)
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

// Addr is the address announced to peers.
func (g *Gossip) Addr() string { return *g.self.Load() }

// Inbox delivers packets from other nodes. It is never closed.
func (g *Gossip) Inbox() <-chan Message { return g.inbox }

// Leave announces to the peers that this node is leaving, and stops rejoining. It returns when the
// message has been sent, or with an error after timeout (zero or less means 2 s). It does not wait
// if no peer responds to a ping. The node still sends and receives until Close.
func (g *Gossip) Leave(timeout time.Duration) error {
	if timeout <= 0 {
		timeout = defaultLeave
	}
	g.shutdownMu.RLock() // memberlist panics on a leave after its shutdown
	defer g.shutdownMu.RUnlock()
	if g.closed || g.offline.Load() {
		return ErrClosed
	}
	g.leaving.Store(true)
	f := frame{kind: kindLeave, fingerprint: g.Fingerprint(), from: g.cfg.Name}
	g.sendAll(f.encode(), *g.peers.reach.Load(), viaUnicastOut)
	var peers []*memberlist.Node
	for _, t := range *g.peers.reach.Load() {
		peers = append(peers, t.node)
	}
	start := time.Now()
	if timeout > pingGrace && !g.anyResponds(pingGrace, 1, peers...) {
		_ = g.ml.Load().Leave(announceWait) // the timeout is expected: no peer is listening
		return nil
	}
	if err := g.ml.Load().Leave(max(timeout-time.Since(start), announceWait)); err != nil {
		return fmt.Errorf("gossip leave: %w", err)
	}
	return nil
}
