package httpserver

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// batchMax is the size at which a batch blocks the writer, until the socket has taken the
	// previous batch. So a connection holds at most two batches, each below batchMax plus one write.
	batchMax = 8 << 10
	// lastBatchTimeout bounds the writes of a closed connection that has no write stall limit.
	lastBatchTimeout = 5 * time.Second
)

// batched combines the writes of an HTTP/2 connection, below TLS. It passes those of HTTP/1 through.
//
// net/http flushes after nearly every frame, which makes two system calls and two packets for each
// small response. Here a write only appends to a batch, and starts a goroutine that sends it. Whatever
// is written before that goroutine runs joins the batch. Nothing waits for a timer or for more data,
// so a batch leaves at once if a processor is idle, and grows only when all are busy.
type batched struct {
	*conn
	on atomic.Bool // the connection is known to be HTTP/2

	mu      sync.Mutex // guards the following fields
	taken   sync.Cond  // pending was taken, or err was set
	pending *[]byte    // nil if empty
	sending bool       // the goroutine of send exists
	closing bool       // TLS has set a write deadline, as it does for its last alert
	err     error      // set once a write has failed, or by Close
}

var batches = sync.Pool{New: func() any { return new([]byte) }}

func newBatched(c *conn) *batched {
	b := &batched{conn: c}
	b.taken.L = &b.mu
	return b
}

// startBatching combines all further writes to c, which has turned out to be HTTP/2.
func startBatching(c net.Conn) {
	if b, ok := c.(*batched); ok {
		b.on.Store(true)
		if p := b.pauser.Load(); p != nil {
			p.beginHTTP2()
		}
	}
}

// Write may return before p is sent. If sending then fails, the connection is closed.
func (b *batched) Write(p []byte) (int, error) {
	if !b.on.Load() {
		return b.conn.Write(p)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err != nil {
		return 0, b.err
	}
	if b.pending == nil {
		b.pending = batches.Get().(*[]byte)
	}
	*b.pending = append(*b.pending, p...)
	if !b.sending {
		b.sending = true
		go b.send()
	}
	for b.fullLocked() {
		if b.err != nil {
			return 0, b.err
		}
		b.taken.Wait()
	}
	return len(p), nil
}

// fullLocked leaves room for the last alert of TLS, because Server.Close waits for that write.
func (b *batched) fullLocked() bool {
	most := batchMax
	if b.closing {
		most *= 2
	}
	return b.pending != nil && len(*b.pending) >= most
}

// send writes batches until none is left.
func (b *batched) send() {
	var err error
	b.mu.Lock()
	for b.pending != nil && err == nil {
		batch := b.pending
		b.pending = nil
		b.taken.Broadcast()
		b.mu.Unlock()
		_, err = b.conn.Write(*batch)
		*batch = (*batch)[:0]
		batches.Put(batch)
		b.mu.Lock()
	}
	b.sending = false
	if err != nil {
		b.err = err
		b.taken.Broadcast()
	}
	over := b.err != nil
	b.mu.Unlock()
	if over {
		_ = b.conn.Close() // fails only on a connection that is closed already
	}
}

// SetWriteDeadline implements net.Conn. TLS ends a connection by writing an alert and then setting a
// deadline that has passed, which must not discard what was written before.
func (b *batched) SetWriteDeadline(t time.Time) error {
	if !b.on.Load() {
		return b.conn.SetWriteDeadline(t)
	}
	b.mu.Lock()
	b.closing = !t.IsZero()
	b.mu.Unlock()
	if !t.IsZero() {
		return b.limitLastBatches()
	}
	return b.conn.SetWriteDeadline(t)
}

func (b *batched) limitLastBatches() error {
	if b.stall > 0 {
		return nil
	}
	return b.conn.SetWriteDeadline(time.Now().Add(lastBatchTimeout))
}

// Close does not block. As with a plain socket, the bytes of completed writes are still sent, unless
// Close interrupts a write.
func (b *batched) Close() error {
	b.mu.Lock()
	later := b.sending && !b.fullLocked()
	b.err = net.ErrClosed
	b.taken.Broadcast()
	b.mu.Unlock()
	if later {
		_ = b.limitLastBatches() // fails only if send has closed the connection by now
		return nil
	}
	return b.conn.Close()
}
