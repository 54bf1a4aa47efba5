package gossip

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"
)

// This file tests the network in both directions. Behind NAT, outgoing traffic may work
// while incoming traffic does not: the node then joins and is declared dead a moment
// later. So the test asks peers to connect back.
//
// A request contains no address. The peer connects only to the address that the
// requester advertises, which memberlist pings anyway, and at most a few times a second
// in total.

const (
	reachSeedWait = 6500 * time.Millisecond // two ping timeouts of the slowest profile
	reachPeerWait = 4 * time.Second
	reachAgain    = time.Second // interval between repeats of a request to connect back
	maxReachSeeds = 16
	maxReachPings = 3
	maxReachPeers = 3
	maxReachText  = 200

	maxDialBacks   = 4 // concurrent connections back to one requester, and the burst for all
	dialBackEvery  = 250 * time.Millisecond
	dialBacksKnown = 32
)

// ErrBusy means that another call of Reach is in progress.
var ErrBusy = errors.New("gossip: busy")

// Reach is the result of a network test.
type Reach struct {
	Advertised string
	Seeds      []SeedReach
	Peers      []PeerReach
}

// SeedReach is the result for one seed. Error fields are empty on success.
type SeedReach struct {
	Seed    string
	Self    bool          // the seed is this node
	Addrs   []string      // up to eight of its addresses, without this node's own
	Resolve string        // why the name has no address
	UDP     string        // why no ping response arrived at the advertised address
	RTT     time.Duration // of the successful ping
	TCP     string        // why no push/pull was possible
	Hint    string        // advice on the TCP error
}

// PeerReach says whether one peer can reach this node's advertised address.
type PeerReach struct {
	Peer, Addr string
	UDP, TCP   bool   // the peer reached this node over that protocol
	Error      string // the peer's TCP error, if its report arrived
}

// reachOp is the first byte of a kindReach packet. An 8-byte nonce and a text follow.
type reachOp uint8

const (
	reachRequest reachOp = iota + 1
	reachByUDP           // sent in a datagram
	reachByTCP           // sent in a stream
	reachNoTCP           // the stream could not be opened; the text says why
)

type reachMessage struct {
	op    reachOp
	nonce uint64
	text  string
}

func (n reachMessage) encode() []byte {
	b := binary.BigEndian.AppendUint64([]byte{byte(n.op)}, n.nonce)
	return append(b, n.text[:min(len(n.text), maxReachText)]...)
}

func parseReach(b []byte) (n reachMessage, ok bool) {
	if len(b) < 9 || b[0] < byte(reachRequest) || b[0] > byte(reachNoTCP) {
		return n, false
	}
	text := b[9:min(len(b), 9+maxReachText)]
	return reachMessage{reachOp(b[0]), binary.BigEndian.Uint64(b[1:]), strings.ToValidUTF8(string(text), "?")}, true
}

// reach tracks this node's network test and those of its peers.
type reach struct {
	*sharedState
	joiner *joiner

	testMu sync.Mutex // held while this node runs a test

	mu      sync.Mutex
	waiting map[uint64]chan reachMessage // this node's outstanding requests, by nonce

	pace   *rate.Limiter
	slots  peerSlots
	served [dialBacksKnown]uint64 // nonces already handled, since a request arrives over both UDP and TCP
	next   int
}

func newReach(s *sharedState, k *joiner) reach {
	return reach{
		sharedState: s, joiner: k, waiting: map[uint64]chan reachMessage{},
		pace: rate.NewLimiter(rate.Every(dialBackEvery), maxDialBacks),
	}
}

// admit decides whether to serve a peer's request to connect back. fresh reports that the nonce is
// new, and ok that the request is also within the rate and concurrency limits. If ok is set, admit
// has taken one of the peer's slots, which the caller must free.
func (x *reach) admit(peer string, nonce uint64) (fresh, ok bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if slices.Contains(x.served[:], nonce) {
		return false, false
	}
	if !x.slots.tryTake(peer, maxDialBacks) {
		return true, false
	}
	if !x.pace.Allow() {
		x.slots.release(peer)
		return true, false
	}
	x.served[x.next%dialBacksKnown] = nonce
	x.next++
	return true, true
}

// Reach pings and joins the seeds, and asks up to three peers to connect back. It takes
// up to 11 s, and returns ErrBusy while another call is in progress.
func (x *reach) Reach(ctx context.Context) (Reach, error) {
	if !x.testMu.TryLock() {
		return Reach{}, ErrBusy
	}
	defer x.testMu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(x.ctx, cancel)()
	r := Reach{Advertised: x.Addr(), Seeds: x.reachSeeds(ctx)}
	r.Peers = x.reachPeers(ctx)
	// AfterFunc cancels ctx on another goroutine, which may run after Close has ended the pings.
	return r, cmp.Or(ctx.Err(), x.ctx.Err())
}

func (x *reach) reachSeeds(ctx context.Context) []SeedReach {
	ctx, cancel := context.WithTimeout(ctx, reachSeedWait)
	defer cancel()
	seeds := x.currentSeeds()
	seeds = seeds[:min(len(seeds), maxReachSeeds)]
	out := make([]SeedReach, len(seeds))
	var all sync.WaitGroup
	for i, seed := range seeds {
		all.Go(func() { out[i] = x.reachSeed(ctx, seed) })
	}
	all.Wait()
	return out
}

func (x *reach) reachSeed(ctx context.Context, seed string) SeedReach {
	s := SeedReach{Seed: seed}
	addrs, err := x.joiner.resolveSeed(seed)
	if err != nil {
		s.Resolve = err.Error()
		return s
	}
	s.Addrs, s.Self = addrs, len(addrs) == 0
	if s.Self {
		return s
	}
	type result struct {
		tcp bool
		rtt time.Duration
		err error
	}
	results := make(chan result, 2*len(addrs))
	// A join exchanges the whole state, and one that succeeds is enough. So the other addresses wait for the first.
	firstJoin, endFirstJoin := context.WithTimeout(ctx, contactWait)
	defer endFirstJoin()
	var joined atomic.Bool
	for i, a := range addrs {
		x.background(&x.pingWG, func() {
			rtt, err := x.pingAddress(ctx, a)
			results <- result{false, rtt, err}
		})
		x.background(&x.wg, func() {
			if i > 0 {
				<-firstJoin.Done()
			}
			var err error
			if !joined.Load() {
				_, err = x.ml.Load().Join([]string{a})
			}
			if err == nil {
				joined.Store(true)
			}
			endFirstJoin()
			results <- result{true, 0, err}
		})
	}
	const silent = "no answer"
	s.UDP, s.TCP = silent, silent
	for range cap(results) {
		select {
		case <-ctx.Done():
		case r := <-results:
			switch {
			case r.err == nil && r.tcp:
				s.TCP = ""
			case r.err == nil:
				s.UDP, s.RTT = "", r.rtt
			case r.tcp && s.TCP != "":
				s.TCP = joinFailure(r.err)
			}
		}
		if s.UDP == "" && s.TCP == "" {
			break
		}
	}
	if s.TCP != "" {
		s.Hint = joinHint(s.TCP)
	}
	return s
}

// pingAddress pings an address up to maxReachPings times, regardless of the name of the node there.
func (x *reach) pingAddress(ctx context.Context, addr string) (rtt time.Duration, err error) {
	to, err := net.ResolveUDPAddr("udp", addr) // an IP address: nothing is looked up
	if err != nil {
		return 0, err
	}
	for range maxReachPings {
		if rtt, err = x.pingAt(ctx, "", to); err == nil || ctx.Err() != nil || x.ctx.Err() != nil {
			return rtt, err
		}
	}
	return rtt, err
}

// reachPeers asks a few peers to connect back. It uses peers marked dead if there are too few live
// ones.
func (x *reach) reachPeers(ctx context.Context) []PeerReach {
	ctx, cancel := context.WithTimeout(ctx, reachPeerWait)
	defer cancel()
	var nodes []*memberlist.Node
	live := *x.peers.reach.Load()
	for _, i := range x.shuffled(len(live)) {
		nodes = append(nodes, live[i].node)
	}
	names, _ := x.peers.lostAddresses()
	for _, name := range names {
		if n, ok := x.peers.nodeOf(name); ok {
			nodes = append(nodes, n)
		}
	}
	nodes = nodes[:min(len(nodes), maxReachPeers)]
	out := make([]PeerReach, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes {
		all.Go(func() { out[i] = x.reachPeer(ctx, n) })
	}
	all.Wait()
	return out
}

// reachPeer sends its request over both UDP and TCP, since either may be broken, and waits for both
// responses or the end of ctx.
func (x *reach) reachPeer(ctx context.Context, peer *memberlist.Node) PeerReach {
	p := PeerReach{Peer: peer.Name, Addr: peer.Address()}
	nonce, answers := x.registerRequest()
	defer x.unregisterRequest(nonce)
	ask := x.reachFrame(reachMessage{op: reachRequest, nonce: nonce})
	x.background(&x.wg, func() { _ = x.ml.Load().SendReliable(peer, ask) })
	again := time.NewTicker(reachAgain)
	defer again.Stop()
	for {
		_ = x.ml.Load().SendBestEffort(peer, ask) // a failure shows as a missing response
		select {
		case <-ctx.Done():
			return p
		case <-again.C:
			continue
		case n := <-answers:
			switch n.op {
			case reachByUDP:
				p.UDP = true
			case reachByTCP:
				p.TCP, p.Error = true, ""
			case reachNoTCP:
				p.Error = n.text
			}
		}
		if p.UDP && (p.TCP || p.Error != "") {
			return p
		}
	}
}

func (x *reach) registerRequest() (nonce uint64, answers <-chan reachMessage) {
	c := make(chan reachMessage, 8)
	x.rngMu.Lock()
	nonce = x.rng.Uint64()
	x.rngMu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.waiting[nonce] = c
	return nonce, c
}

func (x *reach) unregisterRequest(nonce uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.waiting, nonce)
}

func (x *reach) reachFrame(n reachMessage) []byte { return x.encodeFrame(kindReach, n.encode()) }

// takeReach handles a request or a response of the network test. It runs on one of memberlist's
// goroutines.
func (x *reach) takeReach(f *frame) {
	n, ok := parseReach(f.packet)
	switch {
	case !ok:
		x.metrics.dropped.WithLabelValues(reasonMalformed).Inc()
	case n.op == reachRequest:
		x.dialBack(f.from, n.nonce)
	default:
		x.mu.Lock()
		defer x.mu.Unlock()
		offer(x.waiting[n.nonce], n) // the channel is nil, and so never ready, for an unknown nonce
	}
}

// dialBack contacts the named node's advertised address over UDP and TCP.
func (x *reach) dialBack(name string, nonce uint64) {
	node, ok := x.peers.nodeOf(name)
	if !ok {
		x.metrics.dropped.WithLabelValues(reasonUnknownPeer).Inc()
		return
	}
	fresh, ok := x.admit(name, nonce)
	if !ok {
		if fresh {
			x.metrics.dropped.WithLabelValues(reasonBusy).Inc()
		}
		return
	}
	started := x.background(&x.wg, func() {
		defer x.slots.release(name)
		ml := x.ml.Load()
		_ = ml.SendBestEffort(node, x.reachFrame(reachMessage{op: reachByUDP, nonce: nonce}))
		if err := ml.SendReliable(node, x.reachFrame(reachMessage{op: reachByTCP, nonce: nonce})); err != nil {
			_ = ml.SendBestEffort(node, x.reachFrame(reachMessage{reachNoTCP, nonce, err.Error()}))
		}
	})
	if !started {
		x.slots.release(name)
	}
}
