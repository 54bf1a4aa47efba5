package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// markerSlots is how many slots one tick clears of a minority's markers.
const markerSlots = 128

// owner counts keys, and answers asks.
type owner struct {
	*cluster
	counts     *count.Counts
	replicator *replicator
	proposer   *proposer

	leases     map[uint64]*lease
	leaseQueue ring[*lease]
	recalling  []*lease

	relays   [2]map[uint64]relayed // by the number of the forwarded ask: the newer, the older
	relaysAt int64
}

// pendingRequest is an ask that has no answer yet.
type pendingRequest struct {
	from    *peer
	session uint64
	arrived int64
	wire.TokenRequest
}

type relayed struct {
	from            *peer
	session, number uint64
}

func newOwner(c *cluster, replicator *replicator, r *proposer) *owner {
	return &owner{cluster: c, counts: replicator.counts, replicator: replicator, proposer: r, leases: map[uint64]*lease{}}
}

func (h *owner) open(k *count.Key, id uint64, r *count.Rule) { h.openKey(k, h.counts, id, r) }

func (h *owner) charge(k *count.Key, n int64, substitute bool, validFor time.Duration) count.Taken {
	got, ok := k.Take(n, count.TakeOptions{Exclusive: !substitute && h.stable(), ValidFor: validFor})
	if !ok {
		h.stats.Uncounted++
		got.Until = h.now + int64(time.Second+validFor)
	}
	return got
}

// take decides a request at the key's home, unless tokens have to be recalled for it.
func (h *owner) take(r *Request, substitute bool) (v Verdict, decided bool) {
	var k count.Key
	h.open(&k, r.ID, &r.Rule)
	if need := max(r.Cost, 1); need > k.Remaining {
		if r.Cost > 0 && h.leasedOut(r.ID, &r.Rule, nil) {
			return v, false
		}
		v.Retry = max(k.WaitFor(need), time.Millisecond)
	} else if v.OK = true; r.Cost > 0 {
		v.Tag = h.charge(&k, r.Cost, substitute, 0).Tag
	}
	v.Remaining, v.Reset = max(0, k.Remaining), k.Reset()
	h.stats.AtOwner++
	return v, true
}

func (h *owner) correct(r *Request, tag uint32, substitute bool) {
	var k count.Key
	if h.open(&k, r.ID, &r.Rule); r.Cost > 0 {
		h.charge(&k, r.Cost, substitute, 0)
	} else if r.Cost < 0 {
		k.Refund(tag, -r.Cost)
	}
}

// handleRequest answers an ask, now or later.
func (h *owner) handleRequest(from *peer, a *wire.TokenRequest) {
	if to, _ := h.route(a.ID); to != nil && to != h.self && !a.Forwarded {
		h.forward(from, to, a)
		return
	}
	request := pendingRequest{from, from.session, h.now, *a}
	if a.Rule.Strict {
		h.proposer.handleRequest(request)
		return
	}
	if a.Seen.TTL > 0 {
		h.counts.Merge(h.now, a.Seen, false)
	}
	l := h.leases[a.ID]
	if l != nil {
		h.release(l, from) // a node that asks has no tokens
	}
	var k count.Key
	if h.open(&k, a.ID, &a.Rule); a.Debt > 0 {
		h.charge(&k, a.Debt, a.Forwarded, 0)
	}
	if a.Need > 0 && (l != nil && len(l.waiting) > 0 || k.Remaining < a.Need && h.leasedOut(a.ID, &a.Rule, nil)) {
		h.recall(request)
		return
	}
	h.grant(&k, &request)
}

// grant takes the tokens before it answers, so a lost answer loses tokens and never makes any.
func (h *owner) grant(k *count.Key, a *pendingRequest) {
	var n, spare int64
	if k.Remaining >= max(a.Minimum, 1) {
		n = min(a.Need, k.Remaining)
		spare = h.spare(a, k.Remaining-n)
	}
	var got count.Taken
	if n+spare > 0 {
		got = h.charge(k, n+spare, a.Forwarded, a.ValidFor)
	}
	if spare > 0 {
		h.recordLease(a, spare, got.Tag)
		h.replicator.copyNow(a.ID) // or the next home could get back what it never counted
	}
	response := responseFor(a, k, n+spare, got)
	response.Leased = h.leasedOut(a.ID, &a.Rule, a.from)
	h.respond(a, &response)
}

func responseFor(a *pendingRequest, k *count.Key, tokens int64, got count.Taken) wire.TokenResponse {
	return wire.TokenResponse{
		Tokens: tokens, Remaining: max(0, k.Remaining), Tag: got.Tag, Used: got.Net,
		ValidFor: time.Duration(got.Until - a.arrived),
		Reset:    k.Reset(), Retry: k.WaitFor(max(k.Remaining+1, a.Minimum, 1)),
	}
}

func (c *cluster) respond(to *pendingRequest, a *wire.TokenResponse) {
	if to.from.session == to.session { // a later life would take the number for one of its own
		a.Number, a.ID = to.Number, to.ID
		a.Code(c.begin(wire.KindTokenResponse))
		c.enqueue(to.from)
	}
}

func (h *owner) handleReturn(from *peer, b *wire.TokenReturn) {
	switch to, _ := h.route(b.ID); {
	case b.Tokens == 0:
	case to != nil && to != h.self && !b.Forwarded:
		on := wire.TokenReturn{ID: b.ID, Tokens: b.Tokens, Rule: b.Rule, Tag: b.Tag, Forwarded: true}
		on.Code(h.begin(wire.KindTokenReturn))
		h.enqueue(to)
	case b.Rule.Strict:
		h.proposer.refund(b.ID, &b.Rule, b.Tag, b.Tokens)
	default:
		h.correct(&Request{b.ID, b.Rule, -b.Tokens}, b.Tag, false)
		// The copy and the acknowledgement leave together. After a crash, the next home then has these
		// tokens either from the copy or from the sender.
		//mutant:return-again/copy drop
		h.replicator.copyNow(b.ID)
		from.helloDue = 0
	}
	if l := h.leases[b.ID]; l != nil && b.All {
		h.release(l, from)
		h.resume(l)
	}
}

// forward passes an ask on for a node that has not heard of a new home, or cannot reach it.
func (h *owner) forward(from, to *peer, a *wire.TokenRequest) {
	if h.relays[0] == nil {
		h.relays[0] = map[uint64]relayed{}
	}
	number := h.number()
	h.relays[0][number] = relayed{from, from.session, a.Number}
	a.Number, a.Forwarded, a.Spare = number, true, 0 // a recall would not find spare tokens
	a.Code(h.begin(wire.KindTokenRequest))
	h.enqueue(to)
}

// relay passes an answer back, and reports whether it was for a forwarded ask.
func (h *owner) relay(a *wire.TokenResponse) bool {
	for _, relays := range h.relays {
		if r, ok := relays[a.Number]; ok {
			delete(relays, a.Number)
			h.respond(&pendingRequest{from: r.from, session: r.session, TokenRequest: wire.TokenRequest{Number: r.number, ID: a.ID}}, a)
			return true
		}
	}
	return false
}

// relaying reports whether a forwarded ask lacks its answer. If that were lost, the asker would ask
// again, and the key would pay twice.
func (h *owner) relaying() bool { return len(h.relays[0])+len(h.relays[1]) > 0 }

func (h *owner) tick() {
	h.checkLeases()
	// Once the sides have exchanged their counts, a later minority begins with what is left then.
	//mutant:minority-part/ends set false at 1
	if !h.minority() && !h.viewChangedRecently() && h.replicator.done() {
		h.counts.DeleteMarkers(markerSlots)
	}
	if h.now-h.relaysAt > requestTimeout {
		h.relays, h.relaysAt = [2]map[uint64]relayed{nil, h.relays[0]}, h.now
	}
}
