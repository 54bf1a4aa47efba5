package charging

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/proxy"
)

// Each piece of a response body is charged to the egress budget before it is sent, so the limit
// holds for responses of any size. Bodies and tunnel traffic towards the client count; headers,
// chunk framing and TLS overhead do not.
//
// Pieces that cannot be paid yet wait in a FIFO queue, up to the stall timeout. A waiting piece
// counts once as refused and once as admitted, so a saturated class reports up to twice its traffic
// as demand. Without that excess demand, the class's share of the budget could never grow.

const (
	// A piece is at most 1/pieceShare of the token bucket, so that concurrent streams are
	// interleaved.
	pieceShare = 8
	// recheckEvery limits how long the first waiter sleeps, because the node's share of the budget
	// may grow meanwhile.
	recheckEvery = 50 * time.Millisecond
)

var errEgress = &proxy.Cut{Counts: proxy.CutByEgress, Why: "timed out waiting for the egress budget"}

// Pacer returns the pacer that charges the response bytes, or nil if no egress budget applies.
func (bill *Bill) Pacer() proxy.Pacer {
	var all proxy.Pacer
	for i, c := range bill.charges {
		switch {
		case c.Egress == nil || slices.ContainsFunc(bill.charges[:i], func(e Charge) bool { return e.Egress == c.Egress }):
		case all == nil:
			all = c.Egress.pacer
		default:
			all = bothPacers{all, c.Egress.pacer}
		}
	}
	return all
}

// bothPacers combines two pacers: the first chooses the size of each piece, and the second is
// charged the same amount.
type bothPacers struct {
	proxy.Pacer
	second *pacer
}

func (p bothPacers) Take(ctx context.Context, n int, stall time.Duration) (int, error) {
	n, err := p.Pacer.Take(ctx, n, stall)
	for remaining, paid := n, 0; remaining > 0 && err == nil; remaining -= paid {
		paid, err = p.second.Take(ctx, remaining, stall)
	}
	return n, err
}

// pacer charges response bodies to one class of a byte budget, and delays them while the budget is
// exhausted.
type pacer struct {
	limiter *admit.Limiter
	class   int
	now     func() int64
	waits   *atomic.Int64
	waiting atomic.Int64  // pieces that are queued, or about to be
	first   chan struct{} // semaphore, taken by the first waiter
}

func newPacer(limiter *admit.Limiter, class int, now func() int64, waits *atomic.Int64) *pacer {
	return &pacer{limiter: limiter, class: class, now: now, waits: waits, first: make(chan struct{}, 1)}
}

func (p *pacer) Piece(n int) int {
	limiter, class := p.limiter.Latest(p.class)
	bucket := limiter.Quota(p.now(), class).Cap
	return int(min(int64(n), max(1, bucket/pieceShare)))
}

func (p *pacer) Take(ctx context.Context, n int, stall time.Duration) (int, error) {
	offered := p.waiting.Load() == 0
	if offered {
		if got := p.try(n); got > 0 {
			return got, nil
		}
	}
	p.waiting.Add(1)
	defer p.waiting.Add(-1)
	p.waits.Add(1)
	var over <-chan time.Time
	if stall > 0 {
		over = time.After(stall)
	}
	select {
	case p.first <- struct{}{}:
		defer func() { <-p.first }()
		return p.await(ctx, n, offered, over)
	case <-over:
		return 0, errEgress
	case <-ctx.Done():
		return 0, proxy.ErrClient
	}
}

// await implements Take for the waiter at the head of the queue, which is the only one that tries
// to pay. offered is set if the piece was already refused and counted once.
func (p *pacer) await(ctx context.Context, n int, offered bool, over <-chan time.Time) (int, error) {
	for ; ; offered = true {
		t := p.ticket(n)
		wait := t.RetryAfter(p.now())
		if wait == 0 || !offered {
			if got := p.try(n); got > 0 {
				return got, nil
			}
		}
		select {
		case <-time.After(min(max(wait, time.Millisecond), recheckEvery)):
		case <-over:
			return 0, errEgress
		case <-ctx.Done():
			return 0, proxy.ErrClient
		}
	}
}

// try pays for a piece of up to n bytes and returns its length, or returns 0 if the bucket lacks
// the tokens.
func (p *pacer) try(n int) int {
	if t := p.ticket(n); t.Decide(p.now()) {
		return int(t.Request.Cost)
	}
	return 0
}

// ticket returns an admission ticket for a piece of up to n bytes. It uses the latest limiter,
// because a download may outlive the limiter that it started with.
func (p *pacer) ticket(n int) admit.Ticket {
	limiter, class := p.limiter.Latest(p.class)
	return admit.Ticket{Limiter: limiter, Request: admit.Request{Class: class, Cost: int64(p.Piece(n))}}
}
