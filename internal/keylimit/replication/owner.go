package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// markerSlots is the number of slots from which one tick deletes minority markers.
const markerSlots = 128

// owner is this node's role for the keys of its slots: it counts them, and responds to token
// requests.
type owner struct {
	*cluster
	counts     *count.Counts
	replicator *replicator
	proposer   *proposer

	leases     map[uint64]*lease
	leaseQueue ring[*lease]
	recalling  []*lease

	relays   [2]map[uint64]relayed // forwarded requests by their new number, in two generations (newer first)
	relaysAt int64
}

// pendingRequest is a token request that has not been responded to yet.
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

// charge counts n units for a key. It may take over another node's shard only if no other node can be
// counting the key. If the table is full, the units go uncounted, and the request is still admitted.
func (h *owner) charge(k *count.Key, n int64, substitute bool, validFor time.Duration) count.Taken {
	got, ok := k.Take(n, count.TakeOptions{Exclusive: !substitute && h.stable(), ValidFor: validFor})
	if !ok {
		h.stats.Uncounted++
		got.Until = h.now + int64(time.Second+validFor)
	}
	return got
}

// take decides a local request for a key that this node owns. It leaves the request undecided if
// leased tokens must be recalled first.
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

// handleRequest handles a token request. It responds immediately, or after a recall, a voting round
// or forwarding.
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
		h.release(l, from) // a node requests tokens only after it has spent or returned its lease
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

// grant responds to a token request. It counts the tokens first, so a lost response can waste
// tokens, but never creates any.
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
		h.replicator.copyNow(a.ID) // otherwise, after a crash, the next owner could refund tokens that it never counted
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
	if to.from.session == to.session { // a restarted peer would mistake the response for one to its own request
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
		// Send the replicated refund and the acknowledgement together. If this node crashes, the
		// next owner then gets the refund either from the copy or from the sender's retry.
		//mutant:return-again/copy drop
		h.replicator.copyNow(b.ID)
		from.helloDue = 0
	}
	if l := h.leases[b.ID]; l != nil && b.All {
		h.release(l, from)
		h.resume(l)
	}
}

// forward passes a token request on to the owner, for a requester that has an outdated view or
// cannot reach the owner.
func (h *owner) forward(from, to *peer, a *wire.TokenRequest) {
	if h.relays[0] == nil {
		h.relays[0] = map[uint64]relayed{}
	}
	number := h.number()
	h.relays[0][number] = relayed{from, from.session, a.Number}
	a.Number, a.Forwarded, a.Spare = number, true, 0 // no lease, since a recall would not reach the original requester
	a.Code(h.begin(wire.KindTokenRequest))
	h.enqueue(to)
}

// relay passes the response to a forwarded request back to the requester. It reports false if the
// request was this node's own.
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

// relaying reports whether a forwarded request still awaits its response. If this node stopped now,
// the requester would retry, and the key would be charged twice.
func (h *owner) relaying() bool { return len(h.relays[0])+len(h.relays[1]) > 0 }

func (h *owner) tick() {
	h.checkLeases()
	// Delete the minority markers once the healed partitions have exchanged their counts, so that a
	// later minority starts from the units that remain then.
	//mutant:minority-part/ends set false at 1
	if !h.minority() && !h.viewChangedRecently() && h.replicator.done() {
		h.counts.DeleteMarkers(markerSlots)
	}
	if h.now-h.relaysAt > requestTimeout {
		h.relays, h.relaysAt = [2]map[uint64]relayed{nil, h.relays[0]}, h.now
	}
}
