package charging

import (
	"cmp"
	"context"
	"hash/maphash"
	"math"
	"slices"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/match"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/internal/base/wide"
	"github.com/subak-io/subak/internal/queue"
)

// Each piece of a response body is charged to the egress budget and to the request's tenant before
// it is sent, so the limits hold for responses of any size. Bodies and tunnel traffic towards the
// client count; headers, chunk framing and TLS overhead do not.
//
// A piece that cannot be paid yet waits in a queue, up to the stall timeout, and is counted once,
// when its wait ends. Meanwhile the bytes that its response is expected to send next count as
// demand, so that the node borrows rate and fetches tokens for them.
// docs/internals/adr/0019-egress.md gives the reasons.

const (
	// A piece is 1/pieceParts of the smallest bucket that pays for it, so that concurrent responses
	// are interleaved. In a small bucket it is smallPiece bytes, or 1/smallPieceParts of the bucket
	// if that is less.
	pieceParts                  = 8
	smallPiece, smallPieceParts = 1024, 4
	// recheckEvery limits how long a waiting piece sleeps, because the node's share of the budget
	// may grow meanwhile.
	recheckEvery = 50 * time.Millisecond
	// recentSpan is the period over which a response's recent bytes are counted.
	recentSpan = int64(time.Second)
)

var (
	errEgress        = &proxy.Cut{Counts: proxy.CutByEgress, Why: "timed out waiting for the egress budget"}
	errEgressRefused = &proxy.Cut{Counts: proxy.CutByEgress, Why: "the tenant is blocked in the egress budget, or its class was removed"}
)

// Pacer returns the pacer that charges the response bytes of the request f, or nil if no egress
// budget applies.
func (b *Biller) Pacer(bill *Bill, f *match.Request) proxy.Pacer {
	var all proxy.Pacer
	for i, c := range bill.charges {
		if c.Egress == nil || slices.ContainsFunc(bill.charges[:i], func(e Charge) bool { return e.Egress == c.Egress }) {
			continue
		}
		var r enforce.Request
		if c.Egress.limiter.Tenants(c.Egress.index) != nil {
			b.identifyTenant(f, &Charge{To: c.Egress, Tenant: c.Tenant}, &r)
		}
		p := b.newPacer(c.Egress, r)
		if all == nil {
			all = p
		} else {
			all = bothPacers{all, p}
		}
	}
	return all
}

// bothPacers combines two pacers: the first chooses the size of each piece, and the second is
// charged the same amount.
type bothPacers struct {
	first  proxy.Pacer
	second *pacer
}

func (p bothPacers) Take(ctx context.Context, n int, stall time.Duration) (int, error) {
	n, err := p.first.Take(ctx, n, stall)
	for remaining, paid := n, 0; remaining > 0 && err == nil; remaining -= paid {
		paid, err = p.second.Take(ctx, remaining, stall)
	}
	return n, err
}

// pacer charges one response body to a class of a byte budget, and delays it while the class or the
// tenant has no tokens. It has one owner.
type pacer struct {
	shared *sharedState
	lane   queue.LaneKey
	ticket enforce.Ticket // of the current piece
	fetch  enforce.Wait

	// recent is the bytes sent, decayed with the time constant recentSpan, as of sentAt.
	recent, sentAt int64
	// tenantLimitedAt is when a piece last waited for its tenant's own limit; 0 for never.
	tenantLimitedAt int64
}

// newPacer returns a pacer for one response. r identifies its tenant, if the class has tenants.
func (s *sharedState) newPacer(to *Class, r enforce.Request) *pacer {
	r.Class = to.index
	return &pacer{
		shared: s, ticket: enforce.Ticket{Limiter: to.limiter, Request: r, Waits: true},
		lane: queue.LaneKey{Pool: maphash.Comparable(queueSeed, [2]string{to.Budget, to.Name}), Tenant: r.Tenant, Keys: uint64(r.Flow)},
	}
}

// Take implements proxy.Pacer.
func (p *pacer) Take(ctx context.Context, n int, stall time.Duration) (int, error) {
	waiting := &p.shared.egress
	if !waiting.Empty() && waiting.Ahead(p.lane) || !p.pay(n) {
		if err := p.await(ctx, n, stall); err != nil {
			return 0, err
		}
	}
	now, paid := p.shared.now(), p.ticket.Request.Cost
	p.recent, p.sentAt = p.recentAt(now)+paid, now
	return int(paid), nil
}

// pay tries to pay for a piece of up to n bytes.
func (p *pacer) pay(n int) bool {
	now := p.shared.now()
	p.cut(now, n)
	p.ticket.Queued = p.fetch.Waiting()
	return p.ticket.Decide(now)
}

// cut prepares the ticket for a piece of up to n bytes. It uses the latest limiter, because a
// download may outlive the limiter that it started with.
func (p *pacer) cut(now int64, n int) {
	t := &p.ticket
	t.Limiter, t.Request.Class = t.Limiter.Latest(t.Request.Class)
	t.Request.Cost = int64(n)
	t.Request.Cost = min(int64(n), pieceFor(t.SmallestBucket(now)))
}

// pieceFor returns the size of a piece for a bucket of the given size. A size of 0 means that the
// node has no share yet.
func pieceFor(bucket int64) int64 {
	if bucket == 0 {
		return smallPiece
	}
	return max(bucket/pieceParts, min(bucket/smallPieceParts, smallPiece), 1)
}

// await waits until a piece of up to n bytes is paid.
func (p *pacer) await(ctx context.Context, n int, stall time.Duration) error {
	p.shared.waits.Add(1)
	defer p.fetch.End()
	p.cut(p.shared.now(), n)
	call := queue.Call{LaneKey: p.lane, Class: max(p.ticket.Request.Class, 0), Cost: p.ticket.Request.Cost}
	began, ending := time.Now(), queue.Full
	stall = cmp.Or(stall, math.MaxInt64/2)
	fetchLeft := func() time.Duration { return min(stall, enforce.FetchWaitMax) - time.Since(began) }
	for ending == queue.Full {
		call.Most = stall - time.Since(began)
		ending, _ = p.shared.egress.Wait(ctx, call, func(depth queue.Depth) queue.AttemptResult { return p.attempt(n, depth, fetchLeft) })
		if ending == queue.Full { // a response that has begun cannot be refused, so it waits outside the queue
			ending = awaitSpace(ctx, call.Most)
		}
	}
	switch {
	case ending == queue.Canceled:
		return proxy.ErrClient
	case ending == queue.Done && p.ticket.OK():
		return nil
	}
	p.ticket.Waits = false // so that the piece counts as refused
	defer func() { p.ticket.Waits = true }()
	switch {
	case p.pay(n):
		return nil
	case ending == queue.Done:
		return errEgressRefused
	}
	return errEgress
}

// awaitSpace sleeps before a piece tries to enter a full queue again. It returns queue.Full if the
// piece may go on waiting.
func awaitSpace(ctx context.Context, left time.Duration) queue.EndReason {
	if left <= 0 {
		return queue.TimedOut
	}
	select {
	case <-time.After(min(recheckEvery, left)):
		return queue.Full
	case <-ctx.Done():
		return queue.Canceled
	}
}

// attempt tries to pay for a queued piece whose turn has come, and otherwise reports the queued
// responses as demand. fetchLeft returns how much longer the node may fetch tokens for the piece.
func (p *pacer) attempt(n int, depth queue.Depth, fetchLeft func() time.Duration) queue.AttemptResult {
	t := &p.ticket
	if p.pay(n) || t.Cause() == cause.Blocked || t.Cause() == cause.UnknownClass {
		return queue.AttemptResult{Done: true}
	}
	now := p.shared.now()
	rest := min(max(t.RetryAfter(now), time.Millisecond), recheckEvery)
	if p.fetch.Renew(now, []enforce.Ticket{*t}, fetchLeft) {
		rest = min(rest, enforce.FetchPoll)
	}
	// The proxy holds only n bytes of the body. The response is expected to go on for as many bytes
	// as it has sent recently, and so is each of the other queued responses.
	pieces := int((int64(n) + p.recentAt(now)) / t.Request.Cost)
	if t.Cause().OfTenant() {
		p.tenantLimitedAt = now
	}
	// More of the class's rate would not speed up a response that its tenant's limit holds back. Each of
	// its brief waits for the class would claim several times its rate, and leave that idle.
	ofClass := pieces
	if p.tenantLimitedAt != 0 && now-p.tenantLimitedAt < recentSpan {
		ofClass = 1
	}
	t.ReportWaiting(now, rest, depth.InLane*pieces, depth.InPool*ofClass)
	return queue.AttemptResult{Shared: !t.Cause().OfTenant(), Fair: t.Limiter.Fair(t.Request.Class), RetryAfter: rest}
}

func (p *pacer) recentAt(now int64) int64 {
	return wide.MulDiv(p.recent, recentSpan, recentSpan+max(now-p.sentAt, 0), p.recent)
}
