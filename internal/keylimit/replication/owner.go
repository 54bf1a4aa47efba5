package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// markerSlots is the number of slots that one tick clears of the markers which a partition has
// left behind (see count/side.go).
const markerSlots = 128

// owner is this node's role for the keys of its slots: it counts them, and responds to token
// requests.
type owner struct {
	*cluster
	counts     *count.Counts
	replicator *replicator
	proposer   *proposer
	archive    *archive
	requester  *requester
	reserves   *reserves

	leases     map[uint64]*lease
	leaseQueue ring[*lease]
	recalling  []*lease
	resumed    []pendingRequest // commands whose recall has completed
	receipts   receiptQuota
	result     wire.Result // the buffer of decide

	early    []*earlyCorrection
	raisedAt map[uint64]int64 // for the counts in early: when a copy last had units that this node lacked

	relays map[uint64]relayed // the requests that this node forwarded, by the number that it gave them

	outdated       func() bool // see commander.outdated
	waitingRefunds []waitingRefund
}

// pendingRequest is a token request or a command that has not been responded to yet.
type pendingRequest struct {
	from    *peer
	session uint64
	arrived int64
	wire.TokenRequest
	command *wire.Command // if set, the token request only names the count whose tokens are being recalled
}

func newOwner(c *cluster, replicator *replicator, r *proposer, rq *requester, li *lister) *owner {
	rs := &reserves{cluster: c, lister: li, closing: map[uint64]*closing{}}
	return &owner{cluster: c, reserves: rs, counts: replicator.counts, replicator: replicator, proposer: r, requester: rq, leases: map[uint64]*lease{}, relays: map[uint64]relayed{}}
}

func (o *owner) open(k *count.Key, id uint64, r *count.Rule) {
	o.openKey(k, o.counts, id, r)
	if r.Monthly() {
		//mutant:bill-spent/withhold drop
		k.Withhold(o.uncounted(id))
	} else if r.Kind == count.Bucket {
		o.keepRoomForLeases(k, r)
	}
}

// charge counts n units for a key that was opened with the rule r, and closes its reserves at half.
func (o *owner) charge(k *count.Key, r *count.Rule, n int64, substitute bool, validFor time.Duration) count.Taken {
	got := o.count(k, n, substitute, validFor)
	o.reserves.afterCharge(k, r)
	return got
}

// count adds n units to a key. It may increment a counter shard that another node created only
// if no other node can be counting the key. If the table is full, the units go uncounted, and the
// request is still admitted.
func (o *owner) count(k *count.Key, n int64, substitute bool, validFor time.Duration) count.Taken {
	got, ok := k.Take(n, count.TakeOptions{Exclusive: !substitute && o.stable(), ValidFor: validFor})
	if !ok {
		o.stats.Uncounted++
		got.Until = o.now + int64(time.Second+validFor)
	}
	o.replicator.copyToNextOwners(k.ID())
	return got
}

// take decides a local request for a key that this node owns. It leaves the request undecided if
// leased tokens must be recalled, or reserves closed, first.
func (o *owner) take(r *Request, substitute bool) (v Verdict, decided bool) {
	var k count.Key
	o.open(&k, r.ID, &r.Rule)
	free := k.Remaining
	if r.Cost > 0 {
		free = o.reserves.grantable(&k, &r.Rule, r.Cost)
	}
	if need := max(r.Cost, 1); need > free {
		if r.Cost > 0 && o.mayRecover(&k, &r.Rule, need, need) {
			return v, false
		}
		v.Retry = max(k.WaitFor(need), time.Millisecond)
		if r.Cost > 0 && o.fitsWithoutHolds(r.ID, k.Remaining, need) {
			v.Cause, v.Retry = wire.Held, HeldRetry
		} else if r.Cost > 0 && o.sideHasNoPart(&r.Rule) {
			v.Cause = wire.Unreachable
		}
	} else {
		v.OK = true
		if r.Cost > 0 {
			v.Tag = o.charge(&k, &r.Rule, r.Cost, substitute, 0).Tag
		}
	}
	v.Remaining, v.Reset = max(0, k.Remaining), k.Reset()
	o.stats.AtOwner++
	return v, true
}

// mayRecover reports whether a request for need units, or at least some of them, must wait for leased tokens or for
// reserves. Those must be back before a refusal, or a key below its limit could be refused.
func (o *owner) mayRecover(k *count.Key, r *count.Rule, least, need int64) bool {
	return o.reserves.mustWait(k, r, least, need) || k.Remaining < need && o.leasedOut(k.ID(), r, nil)
}

func (o *owner) correct(r *Request, tag uint32, substitute bool) {
	var k count.Key
	o.open(&k, r.ID, &r.Rule)
	if r.Cost > 0 {
		o.charge(&k, &r.Rule, r.Cost, substitute, 0)
	} else if r.Cost < 0 {
		k.Refund(tag, -r.Cost)
	}
}

// handleRequest handles a token request. It responds immediately, or after a recall, a voting round
// or forwarding.
func (o *owner) handleRequest(from *peer, a *wire.TokenRequest) {
	if to := o.nextHop(from, a); to != nil {
		o.forward(from, to, a)
		return
	}
	request := pendingRequest{from, from.session, o.now, *a, nil}
	if a.Rule.Strict {
		o.proposer.handleRequest(request)
		return
	}
	if a.Class.Number != 0 {
		o.grantClass(new(request)) // a copy, so that other requests stay off the heap
		return
	}
	if a.Seen.TTL > 0 {
		o.counts.Merge(o.now, a.Seen, false)
	}
	l := o.leases[a.ID]
	if l != nil {
		o.updateBucket(l)
		o.release(l, from) // a node requests tokens only after it has spent or returned its lease
	}
	var k count.Key
	o.open(&k, a.ID, &a.Rule)
	if a.Debt > 0 {
		o.charge(&k, &a.Rule, a.Debt, a.Forwarded, 0)
	}
	if a.Need > 0 {
		recallInProgress := l != nil && len(l.waiting) > 0
		if o.mayRecover(&k, &a.Rule, max(a.Minimum, 1), a.Need) || recallInProgress {
			o.recall(request)
			return
		}
	}
	o.grant(&k, &request)
}

// grant responds to a token request. It counts the tokens first, so a lost response can waste
// tokens, but never creates any.
func (o *owner) grant(k *count.Key, a *pendingRequest) {
	var n, spare int64
	free := o.reserves.grantable(k, &a.Rule, max(a.Need, 1))
	if free >= max(a.Minimum, 1) {
		n = min(a.Need, free)
		spare = o.spare(a, free-n)
	}
	counted, monthly := n+spare, adjustable(&a.Rule)
	if monthly {
		counted = n
		k.Withhold(spare)
	}
	var got count.Taken
	if n+spare > 0 {
		got = o.charge(k, &a.Rule, counted, a.Forwarded, a.ValidFor)
	}
	if spare > 0 {
		o.recordLease(a, spare, got.Tag, monthly)
		// Replicate the charge at once, or after a crash the next owner could refund leased tokens
		// that it never counted.
		o.replicator.copyNow(a.ID)
	}
	response := responseFor(a, k, n+spare, got)
	response.Monthly, response.Counted = monthly, counted
	response.Leased = o.leasedOut(a.ID, &a.Rule, a.from)
	if n == 0 && o.sideHasNoPart(&a.Rule) { // the requester may have a part, since views differ while the members change
		response.Cause = wire.Unreachable
	}
	//mutant:held-not-spent/cache drop
	o.noteHolds(a, k, &response)
	if n == 0 && a.Need > 0 && k.Remaining >= max(a.Minimum, 1) { // a holder has not confirmed, and may at any time
		response.Cause, response.Retry = wire.Held, 0
	}
	o.respond(a, &response)
}

func responseFor(a *pendingRequest, k *count.Key, tokens int64, got count.Taken) wire.TokenResponse {
	return wire.TokenResponse{
		Tokens: tokens, Remaining: max(0, k.Remaining), Tag: got.Tag, Used: got.Net,
		ValidFor: time.Duration(got.Until - a.arrived),
		Reset:    k.Reset(), Retry: k.WaitFor(max(k.Remaining+1, a.Minimum, 1)),
	}
}

func (o *owner) handleReturn(from *peer, b *wire.TokenReturn) {
	l := o.leases[b.ID]
	if l != nil && b.All {
		o.noteReturn(l, from)
	}
	switch to, _ := o.route(b.ID); {
	case b.Tokens == 0:
	case to != nil && to != o.self && !b.Forwarded:
		on := wire.TokenReturn{ID: b.ID, Tokens: b.Tokens, Rule: b.Rule, Tag: b.Tag, Forwarded: true}
		on.Code(o.begin(wire.KindTokenReturn))
		o.enqueue(to)
	case b.Rule.Strict:
		o.refundStrict(b)
	default:
		o.correct(&Request{b.ID, b.Rule, -b.Tokens}, b.Tag, false)
		// Replicate the refund at the same time as the return is acknowledged. If this node
		// crashes, the next owner then gets the refund either from the replicated copy or, if
		// nothing was acknowledged, from the sender's retry.
		//mutant:return-again/copy drop
		o.replicator.copyNow(b.ID)
		from.helloDue = 0
	}
	if l != nil && b.All {
		o.release(l, from)
		o.resume(l)
	}
}

func (o *owner) tick() {
	o.reserves.tick()
	o.checkLeases()
	o.resumeRefunds()
	// After a partition has healed and both sides have exchanged their counts, delete the markers
	// that tracked their usage. A side in a later partition then gets its part of the units that
	// remain at that time.
	//mutant:side-gets-its-part/ends set false at 1
	if !o.divided() && !o.viewChangedRecently() && o.replicator.done() {
		o.counts.DeleteMarkers(markerSlots)
	}
	o.watchRelays()
}
