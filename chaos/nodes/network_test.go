package nodes

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	gossipPort = 7946
	// socketBuffer is the maximum number of datagrams that are buffered for a paused process.
	socketBuffer = 256
)

// network is an in-memory network between the machines. It blocks only on channels and timers, so
// that it works in virtual time.
type network struct {
	mu     sync.Mutex // guards all fields, and each endpoint's paused, dead and held
	rand   *rand.Rand
	hosts  [8]*endpoint // by machine; nil if no process runs there
	cut    [8][8]bool
	loss   int           // percent of the datagrams
	delay  time.Duration // added to each datagram's time in transit
	change chan struct{} // closed and replaced when a link or a process changes
}

func newNetwork(seed uint64) *network {
	return &network{rand: rand.New(rand.NewPCG(seed, 43)), change: make(chan struct{})}
}

func addressOf(machine int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(1 + machine)}) }

func machineOf(address string) int {
	at, _ := netip.ParseAddrPort(address) // cannot fail: nodes use only addresses from addressOf
	return int(at.Addr().Unmap().As4()[3]) - 1
}

func (n *network) edit(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	close(n.change)
	n.change = make(chan struct{})
}

// await blocks until holds returns true, and calls holds under the network's lock. It returns false
// if done is closed first.
func (n *network) await(done <-chan struct{}, holds func() bool) bool {
	for {
		n.mu.Lock()
		ok, change := holds(), n.change
		n.mu.Unlock()
		if ok {
			return true
		}
		select {
		case <-change:
		case <-done:
			return false
		}
	}
}

// running returns the machines that have a process.
func (n *network) running() (machines []int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for machine, e := range n.hosts {
		if e != nil {
			machines = append(machines, machine)
		}
	}
	return machines
}

// endpoint is the gossip port of one process. It implements memberlist.Transport.
type endpoint struct {
	net     *network
	machine int
	addr    *net.UDPAddr
	packets chan *memberlist.Packet
	streams chan net.Conn
	ctx     context.Context // canceled when the endpoint shuts down
	cancel  context.CancelFunc

	paused bool
	dead   bool // the process was killed
	held   []*memberlist.Packet
}

func (n *network) attach(machine int) *endpoint {
	e := &endpoint{
		net: n, machine: machine, addr: net.UDPAddrFromAddrPort(netip.AddrPortFrom(addressOf(machine), gossipPort)),
		packets: make(chan *memberlist.Packet, 2*socketBuffer), streams: make(chan net.Conn, 16),
	}
	e.ctx, e.cancel = context.WithCancel(context.Background())
	n.edit(func() { n.hosts[machine] = e })
	return e
}

// pause simulates SIGSTOP, which cannot be sent to a goroutine: the process sends nothing, and
// incoming packets are buffered. Its timers keep running, so it also resembles a partitioned node.
func (e *endpoint) pause(paused bool) {
	e.net.edit(func() {
		held := e.held
		e.paused, e.held = paused, nil
		for _, p := range held {
			e.deliverLocked(p)
		}
	})
}

// kill disconnects the process from the network permanently.
func (e *endpoint) kill() {
	e.net.edit(func() { e.dead = true })
	_ = e.Shutdown()
}

// awaitAwake blocks while the process is paused. It returns false if the process is killed or ctx
// ends.
func (e *endpoint) awaitAwake(ctx context.Context) bool {
	var dead bool
	return e.net.await(ctx.Done(), func() bool { dead = e.dead; return !e.paused || dead }) && !dead
}

func (e *endpoint) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return e.addr.IP, e.addr.Port, nil
}
func (e *endpoint) PacketCh() <-chan *memberlist.Packet { return e.packets }
func (e *endpoint) StreamCh() <-chan net.Conn           { return e.streams }

func (e *endpoint) Shutdown() error {
	e.net.edit(func() {
		e.cancel()
		if e.net.hosts[e.machine] == e {
			e.net.hosts[e.machine] = nil
		}
	})
	return nil
}

func (e *endpoint) WriteTo(b []byte, address string) (time.Time, error) {
	n, to := e.net, machineOf(address)
	n.mu.Lock()
	defer n.mu.Unlock()
	if target := n.hosts[to]; target != nil && n.hosts[e.machine] == e && !e.paused && !n.cut[e.machine][to] && n.rand.IntN(100) >= n.loss {
		p := &memberlist.Packet{Buf: slices.Clone(b), From: e.addr}
		// Each packet gets one of only two delays, so that packets are reordered, but many still
		// arrive at the same time.
		time.AfterFunc(n.delay+time.Duration(1+n.rand.IntN(2))*300*time.Microsecond, func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			target.deliverLocked(p)
		})
	}
	return time.Now(), nil
}

func (e *endpoint) deliverLocked(p *memberlist.Packet) {
	if e.paused {
		if len(e.held) < socketBuffer {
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

// openLocked reports whether a TCP stream between two processes can make progress: neither is
// paused, and neither direction is cut.
func (n *network) openLocked(a, b *endpoint) bool {
	return !a.paused && !b.paused && !n.cut[a.machine][b.machine] && !n.cut[b.machine][a.machine]
}

func (e *endpoint) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(e.ctx, timeout)
	defer cancel()
	n, to := e.net, machineOf(address)
	var target *endpoint
	if !n.await(ctx.Done(), func() bool {
		target = n.hosts[to]
		return !e.paused && !n.cut[e.machine][to] && !n.cut[to][e.machine] && (target == nil || !target.paused)
	}) || ctx.Err() != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	}
	if target != nil {
		near, far := connect(e, target, func() bool { return n.openLocked(e, target) })
		select {
		case target.streams <- far:
			return near, nil
		default:
			_ = near.Close()
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
}
