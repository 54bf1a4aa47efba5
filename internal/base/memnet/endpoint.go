package memnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// The numbers of datagrams that can wait for a running and for a paused process.
	queuedMax, heldMax = 1024, 256
	// synTimeout is how long TCP waits before it retransmits the first SYN.
	synTimeout = time.Second
)

// ErrKilled is what Accept returns to a process that was killed.
var ErrKilled = errors.New("the process was killed")

// Endpoint is one process on a network. It implements memberlist.Transport for its gossip port.
type Endpoint struct {
	net     *Network
	packets chan *memberlist.Packet
	streams chan net.Conn
	ctx     context.Context // canceled by Shutdown
	cancel  context.CancelFunc

	// Guarded by the network's lock.
	addr           *net.UDPAddr
	address        string // addr as text
	paused, killed bool
	held           []*memberlist.Packet // arrived during the pause
}

// Attach adds a process with the given gossip address, in place of any earlier one. It panics if the
// address is malformed.
func (n *Network) Attach(address string) *Endpoint {
	e := &Endpoint{net: n, packets: make(chan *memberlist.Packet, queuedMax), streams: make(chan net.Conn)}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	n.Change(func() { e.attachLocked(address) })
	return e
}

// Move gives a running process another gossip address. Nothing sent to the old one arrives any more,
// except through the streams that are open.
func (e *Endpoint) Move(address string) {
	e.net.Change(func() {
		delete(e.net.endpoints, e.address)
		e.attachLocked(address)
	})
}

func (e *Endpoint) attachLocked(address string) {
	at := e.net.assignPortLocked(netip.MustParseAddrPort(address))
	e.addr, e.address = net.UDPAddrFromAddrPort(at), at.String()
	e.net.endpoints[e.address] = e
}

func (e *Endpoint) currentAddr() *net.UDPAddr {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	return e.addr
}

// Endpoint returns the process whose gossip port is open at an address, or nil.
func (n *Network) Endpoint(address string) *Endpoint {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.endpoints[address]
}

// Pause simulates SIGSTOP, which cannot be sent to a goroutine: the process sends nothing, and
// incoming datagrams are buffered. Its timers keep running, so it also resembles a partitioned node.
func (e *Endpoint) Pause(paused bool) {
	e.net.Change(func() {
		held := e.held
		e.paused, e.held = paused, nil
		for _, p := range held {
			e.deliverLocked(p)
		}
	})
}

// AwaitAwake blocks while the process is paused. It returns false if the process is killed or ctx
// ends.
func (e *Endpoint) AwaitAwake(ctx context.Context) bool {
	return e.net.await(ctx, func() bool { return !e.paused || e.killed }) && !e.Killed()
}

// Kill disconnects the process permanently, and fails its listeners with [ErrKilled].
func (e *Endpoint) Kill() {
	e.net.Change(func() {
		e.killed = true
		e.detachLocked()
		for _, l := range e.net.listeners {
			if l.owner == e {
				l.end(ErrKilled)
			}
		}
	})
}

// Killed reports whether Kill has been called.
func (e *Endpoint) Killed() bool {
	e.net.mu.Lock()
	defer e.net.mu.Unlock()
	return e.killed
}

// Shutdown closes the gossip port. Listeners and open connections are not affected.
func (e *Endpoint) Shutdown() error {
	e.net.Change(e.detachLocked)
	return nil
}

func (e *Endpoint) detachLocked() {
	e.cancel()
	if e.net.endpoints[e.address] == e {
		delete(e.net.endpoints, e.address)
	}
}

// FinalAdvertiseAddr returns the gossip address.
func (e *Endpoint) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	at := e.currentAddr()
	return at.IP, at.Port, nil
}

// PacketCh returns the incoming datagrams.
func (e *Endpoint) PacketCh() <-chan *memberlist.Packet { return e.packets }

// StreamCh returns the incoming streams.
func (e *Endpoint) StreamCh() <-chan net.Conn { return e.streams }

// WriteTo sends a datagram. As with UDP, its loss is not an error.
func (e *Endpoint) WriteTo(b []byte, address string) (time.Time, error) {
	n := e.net
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.link(e.address, address)
	if e.ctx.Err() != nil || e.paused || l.Cut || l.NoDatagrams || n.losesLocked(l) {
		return time.Now(), nil
	}
	if l.Jitter > 0 && n.rand.IntN(2) == 1 {
		l.Delay += l.Jitter
	}
	p := &memberlist.Packet{Buf: slices.Clone(b), From: e.addr}
	time.AfterFunc(l.Delay, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if target := n.endpoints[address]; target != nil {
			target.deliverLocked(p)
		}
	})
	return time.Now(), nil
}

func (e *Endpoint) deliverLocked(p *memberlist.Packet) {
	if e.paused {
		if len(e.held) < heldMax {
			e.held = append(e.held, p)
		}
		return
	}
	p.Timestamp = time.Now()
	select {
	case e.packets <- p:
	default:
	}
}

// DialTimeout opens a stream to another endpoint. Its window is [Unlimited].
func (e *Endpoint) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(e.ctx, timeout)
	defer cancel()
	if !e.handshake(ctx, address) {
		return nil, dialError(os.ErrDeadlineExceeded)
	}
	target := e.net.Endpoint(address)
	if target == nil {
		return nil, dialError(syscall.ECONNREFUSED)
	}
	near, far := connect(e, target, Unlimited)
	select {
	case target.streams <- far:
		return near, nil
	case <-target.ctx.Done():
		return nil, dialError(syscall.ECONNREFUSED)
	case <-ctx.Done():
		return nil, dialError(os.ErrDeadlineExceeded)
	}
}

// handshake waits until the address is reachable, and then for one round trip. It returns false if
// ctx ends first.
func (e *Endpoint) handshake(ctx context.Context, address string) bool {
	n := e.net
	var roundTrip time.Duration
	reachable := n.await(ctx, func() bool {
		if target := n.endpoints[address]; target != nil && target.paused {
			return false
		}
		out, back := n.streamLinkLocked(e.address, address), n.streamLinkLocked(address, e.address)
		roundTrip = out.Delay + back.Delay
		if n.losesLocked(out) || n.losesLocked(back) {
			roundTrip += synTimeout
		}
		return !e.paused && !out.Cut && !out.NoDials
	})
	if reachable && roundTrip > 0 {
		select {
		case <-time.After(roundTrip):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
