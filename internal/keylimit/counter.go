// Package keylimit gives every key a limit of its own, over all nodes.
//
// A [Service] turns a request's key into claims, by the limits in force. Its [Counter] decides
// claims. That is a thin shell around the pure core in package homes: a lock, a clock, and one
// goroutine that sends. Everything here is safe for concurrent use.
package keylimit

import (
	"context"
	"math/rand/v2"
	"runtime"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// Config describes a node's counter.
type Config struct {
	Name    string
	Members []string
	replication.Tuning
	Now func() int64 // ns of a clock; a reading may be a microsecond behind one on another core
	// Send hands a packet to the network. Only Turn calls it. It must not keep the bytes.
	Send func(peer string, packet []byte)
}

// Counter decides claims, and exchanges counts with the other nodes.
type Counter struct {
	now   func() int64
	send  func(string, []byte)
	wake  chan struct{}
	waits sync.Pool

	mu   sync.Mutex // guards the rest
	core *replication.Core
	last int64 // the latest time that the core was told
	out  outbox
	// For Activity: the longest that a count can last which was opened since, and the decisions until then.
	longestLifetime time.Duration
	decided         int64

	sending outbox // belongs to Turn
}

// outbox keeps a turn's packets, so that they are sent without the lock.
type outbox struct {
	bytes   []byte
	packets []outgoing
}

type outgoing struct {
	peer string
	end  int
}

// NewCounter returns a counter without counts. It decides nothing for others until Run.
func NewCounter(cfg Config) *Counter {
	c := &Counter{now: cfg.Now, send: cfg.Send, wake: make(chan struct{}, 1), waits: sync.Pool{New: newWait}}
	c.core = replication.New(replication.Config{Name: cfg.Name, Life: rand.Uint64() | 1, Random: rand.Uint64, Send: c.queue, Tuning: cfg.Tuning}, cfg.Now(), cfg.Members)
	return c
}

// nowLocked never steps back.
func (c *Counter) nowLocked() int64 {
	c.last = max(c.last, c.now())
	return c.last
}

func (c *Counter) queue(peer string, packet []byte) {
	c.out.bytes = append(c.out.bytes, packet...)
	c.out.packets = append(c.out.packets, outgoing{peer, len(c.out.bytes)})
}

// Run turns the core until ctx ends. What gathers while it sends goes into the next packets, so
// they grow with the load.
func (c *Counter) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for due := int64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
			runtime.Gosched() // requests that are about to ask then share the packet
		case <-timer.C:
			due = 0
		}
		if now, next := c.Turn(); due == 0 || next < due {
			due = next
			timer.Reset(min(time.Duration(next-now), clock.UntilBeat(replication.IdleTick)))
		}
	}
}

// Turn is one step of Run, for a caller that keeps its own time instead. It returns its own time,
// and the latest for the next step. Calls must not overlap.
func (c *Counter) Turn() (now, next int64) {
	c.mu.Lock()
	now = c.nowLocked()
	next = c.core.Turn(now)
	c.sending, c.out = c.out, outbox{c.sending.bytes[:0], c.sending.packets[:0]}
	c.mu.Unlock()
	start := 0
	for _, p := range c.sending.packets {
		c.send(p.peer, c.sending.bytes[start:p.end])
		start = p.end
	}
	return now, next
}

func (c *Counter) signalWake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// With calls f with the core and the time, under the lock. f must be brief.
func (c *Counter) With(f func(core *replication.Core, now int64)) {
	c.mu.Lock()
	f(c.core, c.nowLocked())
	c.mu.Unlock()
	c.signalWake()
}

// Activity reports whether this node has decided requests since the last call, and for how long from now
// the counts that they have opened can last.
func (c *Counter) Activity() (active bool, lasts time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	active, lasts = c.core.Decided() != c.decided, c.longestLifetime
	c.decided, c.longestLifetime = c.core.Decided(), 0
	return active || lasts > 0, lasts
}

// Receive takes in a packet, and does not keep it.
func (c *Counter) Receive(from string, packet []byte) {
	c.With(func(core *replication.Core, now int64) { core.Receive(now, from, packet) })
}

// Leave hands this node's counts over, and returns when others have them or ctx ends.
func (c *Counter) Leave(ctx context.Context) error {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		var left bool
		c.With(func(core *replication.Core, _ int64) { core.Leave(); left = core.Left() })
		if left {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}
