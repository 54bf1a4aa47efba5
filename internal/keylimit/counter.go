package keylimit

import (
	"context"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// Config configures a node's Counter.
type Config struct {
	Name    string
	Members []string
	replication.Tuning
	Now func() int64 // in ns; a reading may be a microsecond behind an earlier one on another CPU core
	// Send passes a packet to the network. Only Turn calls it. It must not retain the bytes.
	Send func(peer string, packet []byte)
}

// Counter admits or refuses the charges of requests, and exchanges key counts with the other nodes.
type Counter struct {
	now               func() int64
	send              func(string, []byte)
	wake              chan struct{}
	partRecordChanged chan struct{}
	waits, commands   sync.Pool

	turnedAt, backlogUntil atomic.Int64 // see late.go
	divided                atomic.Bool  // see [replication.Core.Divided]

	mu      sync.Mutex // guards the fields below
	core    *replication.Core
	last    int64 // the latest time passed to the core
	out     outbox
	tickets ticketPool
	// State for Activity: the longest lifetime of any count created since Activity was last called,
	// and the number of requests that the core had decided by that call.
	longestLifetime time.Duration
	decided         int64

	sending outbox // used only by Turn

	backlog backlog
}

// outbox buffers the packets of one Turn, so that they can be sent after the lock is released.
type outbox struct {
	bytes   []byte
	packets []outgoing
}

type outgoing struct {
	peer string
	end  int
}

// NewCounter returns an empty Counter. It serves no requests from other nodes until Run is called.
func NewCounter(cfg Config) *Counter {
	c := &Counter{now: cfg.Now, send: cfg.Send, wake: make(chan struct{}, 1), waits: sync.Pool{New: newWait}}
	c.partRecordChanged = make(chan struct{}, 1)
	c.commands.New = allocateCommand
	c.core = replication.New(replication.Config{
		Name: cfg.Name, Incarnation: rand.Uint64() | 1, Random: rand.Uint64, Send: c.queue, Tuning: cfg.Tuning,
		PartRecordChanged: func() { signal(c.partRecordChanged) },
	}, cfg.Now(), cfg.Members)
	c.turnedAt.Store(cfg.Now())
	c.backlog.init()
	return c
}

// nowLocked returns the current time, clamped so that it never decreases.
func (c *Counter) nowLocked() int64 {
	c.last = max(c.last, c.now())
	return c.last
}

func (c *Counter) queue(peer string, packet []byte) {
	c.out.bytes = append(c.out.bytes, packet...)
	c.out.packets = append(c.out.packets, outgoing{peer, len(c.out.bytes)})
}

// Run calls Turn until ctx is cancelled. Messages that are queued while it sends are batched into
// the next packets, so packets get larger as the load rises. Run also works off the backlog.
func (c *Counter) Run(ctx context.Context) {
	var repeating sync.WaitGroup
	defer repeating.Wait()
	//mutant:repeat-correction drop
	repeating.Go(func() { c.repeat(ctx) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	for due := int64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
			runtime.Gosched() // lets other goroutines add their token requests to the same packet
		case <-timer.C:
			due = 0
		}
		if now, next := c.Turn(); due == 0 || next < due {
			due = next
			timer.Reset(min(time.Duration(next-now), clock.UntilBeat(replication.IdleTick)))
		}
	}
}

// Turn runs one iteration of Run, for callers that do their own scheduling. It returns the current
// time and the deadline for the next call. Calls must not overlap.
func (c *Counter) Turn() (now, next int64) {
	c.mu.Lock()
	now = c.nowLocked()
	c.noteTurn(now)
	next = c.core.Turn(now)
	c.divided.Store(c.core.Divided())
	c.sending, c.out = c.out, outbox{c.sending.bytes[:0], c.sending.packets[:0]}
	c.mu.Unlock()
	start := 0
	for _, p := range c.sending.packets {
		c.send(p.peer, c.sending.bytes[start:p.end])
		start = p.end
	}
	return now, next
}

func (c *Counter) signalWake() { signal(c.wake) }

// With calls f with the replication core and the current time, while holding the lock. f must
// return quickly.
func (c *Counter) With(f func(core *replication.Core, now int64)) {
	c.mu.Lock()
	f(c.core, c.nowLocked())
	c.mu.Unlock()
	c.signalWake()
}

// PartRecordChanged signals that [replication.Core.PartRecordToSave] has a new record.
func (c *Counter) PartRecordChanged() <-chan struct{} { return c.partRecordChanged }

// PeersMayWait is [replication.Core.PeersMayWait]. It takes no lock.
func (c *Counter) PeersMayWait(id uint64) bool { return c.core.PeersMayWait(id) }

// Activity reports whether this node has decided any request since the last call. lasts is an upper
// bound on the remaining lifetime of the counts that those requests created.
func (c *Counter) Activity() (active bool, lasts time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	active, lasts = c.core.Decided() != c.decided, c.longestLifetime
	c.decided, c.longestLifetime = c.core.Decided(), 0
	return active || lasts > 0, lasts
}

// Receive processes a packet from a peer. It does not retain the bytes.
func (c *Counter) Receive(from string, packet []byte) {
	c.mu.Lock()
	needsTurn := c.core.Receive(c.nowLocked(), from, packet)
	c.mu.Unlock()
	if needsTurn {
		c.signalWake()
	}
}

// Leave hands this node's counts over to their next owners. It returns when the handover is
// complete or ctx is cancelled.
func (c *Counter) Leave(ctx context.Context) error {
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		var left bool
		c.With(func(core *replication.Core, now int64) {
			core.Leave()
			core.StoreTotals(now)
			left = core.Left()
		})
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
