package replication

import (
	"slices"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// maxLeases bounds the number of keys with leased tokens. For further keys, a requester gets only
// the tokens that its waiting requests need.
const maxLeases = 1 << 17

// lease is the owner's record of the nodes that may hold unspent tokens of one key.
type lease struct {
	id      uint64
	rule    count.Rule
	lessees []lessee
	// Unreachable lessees whose tokens were refunded to the key; they may only be paused, and still
	// spend them.
	absent []lessee
	until  int64
	// All nodes have been asked to return the tokens that a previous owner of the key leased to
	// them.
	inherited      bool
	waiting        []pendingRequest // token requests that are waiting for a recall to complete
	recallDeadline int64            // when those requests stop waiting
}

// lessee is a node that holds leased tokens.
type lessee struct {
	*peer
	restartsAtGrant int
	number          uint64 // the number of the request that obtained the tokens
	tag             uint32
	tokens          int64 // unspent, as of the node's last report
	uncounted       bool  // the tokens are not in the count; see adjustments.go
}

func (l *lessee) restarted() bool { return l.restartsAtGrant != l.restarts }

// is reports whether this is the lease that the peer's current process got for the numbered request.
func (l *lessee) is(p *peer, number uint64) bool {
	return l.peer == p && l.number == number && !l.restarted()
}

func (l *lessee) gone() bool { return !l.live || l.silent || l.restarted() }

// indexOf finds a peer's lease of counted tokens. It has at most one.
func indexOf(lessees []lessee, p *peer) int {
	return slices.IndexFunc(lessees, func(d lessee) bool { return d.peer == p && !d.uncounted })
}

// leasedOut reports whether any node may hold leased tokens of a key. The parameter but is a peer
// to ignore, or nil.
func (o *owner) leasedOut(id uint64, r *count.Rule, but *peer) bool {
	l := o.leases[id]
	lent := l != nil && slices.ContainsFunc(l.lessees, func(d lessee) bool { return d.peer != but })
	if !lent && o.mayHaveInheritedLeases(l, id) { // a previous owner's lessees are unknown, so any eligible node may be one
		lent = slices.ContainsFunc(o.peers, func(p *peer) bool { return p != but && o.mayHold(p, id, r) })
	}
	//mutant:recall-first set false
	return lent
}

// mayHaveInheritedLeases reports whether a previous owner of the key may have leased tokens that
// this node has not recalled yet.
func (o *owner) mayHaveInheritedLeases(l *lease, id uint64) bool {
	//mutant:recall-first/inherited set true
	if !o.inherits(id) {
		return false
	}
	if l == nil {
		return len(o.leases) < maxLeases // a recall needs room for a lease record
	}
	return !l.inherited
}

// mayHold reports whether a node could hold tokens from a previous owner, and would respond to a
// recall.
func (o *owner) mayHold(p *peer, id uint64, r *count.Rule) bool {
	if !p.responds() {
		return false
	}
	isRegularOwner := p != o.self && p == o.placementOf(id)[0] // this node only stands in for p, which counts the key itself
	return !isRegularOwner && leasable(r, o.far(p))
}

// spare returns the number of extra tokens to lease to a requesting node, beyond what its waiting
// requests need. The lease shrinks to zero as the key approaches its limit. A node with a long
// round trip may get more if no other node holds a lease on the key.
func (o *owner) spare(a *pendingRequest, rest int64) int64 {
	l, parts := o.leases[a.ID], int64(2)
	if l != nil && len(l.lessees) > 0 || !o.far(a.from) {
		parts *= int64(max(1, o.serving))
	}
	if a.from == o.self || l == nil && len(o.leases) >= maxLeases {
		return 0
	}
	if l != nil && len(l.waiting) > 0 { // the recall has been sent, so these tokens would be written off at its deadline
		return 0
	}
	return min(a.Spare, rest/parts)
}

// leaseFor returns the lease record for a request's key, creating it if necessary. It extends the
// record for as long as the requester may keep tokens.
func (o *owner) leaseFor(a *pendingRequest) *lease {
	l := o.leases[a.ID]
	if l == nil {
		l = &lease{id: a.ID}
		o.leases[a.ID] = l
		o.leaseQueue.push(l)
	}
	l.rule, l.until = a.Rule, max(l.until, o.now+leaseDuration(&a.Rule, o.far(a.from))+2*keySweepInterval)
	return l
}

func (o *owner) recordLease(a *pendingRequest, tokens int64, tag uint32, uncounted bool) {
	l := o.leaseFor(a)
	l.lessees = append(l.lessees, lessee{a.from, a.from.restarts, a.Number, tag, tokens, uncounted})
}

// uncounted returns the leased tokens of a key that are neither in its count nor available.
func (o *owner) uncounted(id uint64) (tokens int64) {
	if l := o.leases[id]; l != nil {
		for i := range l.lessees {
			if d := &l.lessees[i]; d.uncounted {
				tokens += d.tokens
			}
		}
	}
	return tokens
}

// unspent returns the leased tokens in a shard that the lessees last reported as unspent.
func (o *owner) unspent(id uint64, tag uint32) (tokens int64) {
	if l := o.leases[id]; l != nil {
		for i := range l.lessees {
			if d := &l.lessees[i]; d.tag == tag && !d.uncounted {
				tokens += d.tokens
			}
		}
	}
	return tokens
}

// keepRoomForLeases stops a bucket from refilling the room of its leased tokens (rule "lease-takes-room"). The key could
// otherwise spend those and a full bucket at once.
func (o *owner) keepRoomForLeases(k *count.Key, r *count.Rule) {
	if len(o.leases) == 0 || r.IsBrief() {
		return
	}
	//mutant:lease-takes-room set 0*#
	leased := o.unspent(k.ID(), count.BucketTag)
	if wait := r.RefillTime(leased); wait > k.Reset() {
		k.AssumeFullAt(o.now + int64(wait))
		o.count(k, 0, false, 0)
	}
}

// updateBucket must be called before a lease of a bucket shrinks, since the bucket has had no room for those tokens until now.
func (o *owner) updateBucket(l *lease) {
	if l.rule.Kind == count.Bucket {
		var k count.Key
		o.open(&k, l.id, &l.rule)
	}
}

// noteReturn makes room in a bucket for the tokens that a lessee is returning.
func (o *owner) noteReturn(l *lease, from *peer) {
	if i := indexOf(l.lessees, from); i >= 0 && l.rule.Kind == count.Bucket {
		o.updateBucket(l)
		l.lessees[i].tokens = 0
	}
}

func (o *owner) handleLeaseReport(from *peer, in *wire.LeaseReport) {
	l := o.leases[in.ID]
	if l == nil {
		return
	}
	o.updateBucket(l)
	meant := func(d lessee) bool { return d.is(from, in.Number) }
	switch i := slices.IndexFunc(l.lessees, meant); {
	case i >= 0 && l.lessees[i].uncounted: // its tokens were never used, or reported to another node
		o.settleLease(l, from, in.Number, l.lessees[i].tokens)
	case in.Tokens == 0 && (i >= 0 || slices.ContainsFunc(l.absent, meant)):
		o.release(l, from)
		o.resume(l)
	case i >= 0:
		//mutant:report-unspent drop
		l.lessees[i].tokens = in.Tokens
	}
}

// release records that a node has spent or returned its leased tokens. If those tokens were
// refunded to the key while the node was unreachable, the key is charged for them again.
func (o *owner) release(l *lease, p *peer) {
	if i := indexOf(l.lessees, p); i >= 0 {
		if l.lessees[i].restarted() {
			o.writeOff(l, l.lessees[i])
		}
		l.lessees = slices.Delete(l.lessees, i, i+1)
	}
	if i := indexOf(l.absent, p); i >= 0 {
		var k count.Key
		o.open(&k, l.id, &l.rule)
		_, counts := k.Copy(l.absent[i].tag)
		//mutant:write-off/undo set false
		if counts && !l.absent[i].restarted() {
			o.charge(&k, &l.rule, l.absent[i].tokens, false, 0)
		}
		l.absent = slices.Delete(l.absent, i, i+1)
	}
}

// writeOff refunds to the key the leased tokens that an unreachable node last reported as unspent. A conserved key does not
// regain those of a node that may be on another side, where they are spent or refunded. A bucket, whose excess is not
// repaid, does not even before the failure is certain.
func (o *owner) writeOff(l *lease, d lessee) {
	//mutant:write-off set true
	if d.tokens == 0 || d.uncounted {
		return
	}
	mayBeApart := l.rule.IsConservedBucket() || l.rule.Conserved() && !d.live
	//mutant:write-off/side set false at 1
	if mayBeApart && !d.restarted() {
		return
	}
	o.correct(&Request{ID: l.id, Rule: l.rule, Cost: -d.tokens}, d.tag, false)
	if !d.restarted() {
		l.absent = append(l.absent, d)
	}
}

// writeOffLessees refunds to the key the unspent tokens of lease holders that are dead,
// unresponsive or restarted. If all is set, it does so for every lease holder.
func (o *owner) writeOffLessees(l *lease, all bool) {
	l.lessees = slices.DeleteFunc(l.lessees, func(d lessee) bool {
		if !all && !d.gone() {
			return false
		}
		o.writeOff(l, d)
		return true
	})
}

// recall holds a token request until the lessees have returned their unspent tokens. Without a
// recall, a key below its limit could be refused.
func (o *owner) recall(request pendingRequest) {
	l := o.leaseFor(&request)
	l.waiting = append(l.waiting, request)
	if len(l.waiting) == 1 {
		o.recalling = append(o.recalling, l)
	}
	// The earlier requests may wait only for a closure, and then have recalled no inherited leases.
	if len(l.waiting) == 1 || o.mayHaveInheritedLeases(l, l.id) {
		o.writeOffLessees(l, false)
		if o.mayHaveInheritedLeases(l, l.id) {
			o.assumeAllAreLessees(l)
		}
		l.recallDeadline = o.now
		for _, d := range l.lessees {
			l.recallDeadline = max(l.recallDeadline, o.now+2*d.link.RTT()+silenceTimeout)
			(&wire.Recall{ID: l.id}).Code(o.begin(wire.KindRecall))
			o.enqueue(d.peer)
		}
		o.stats.Recalls++
	}
	o.resume(l)
}

// assumeAllAreLessees treats every eligible node as a lessee, since the previous owner's lease
// records are not replicated.
func (o *owner) assumeAllAreLessees(l *lease) {
	l.inherited = true
	for _, p := range o.peers {
		if o.mayHold(p, l.id, &l.rule) && indexOf(l.lessees, p) < 0 {
			l.lessees = append(l.lessees, lessee{peer: p, restartsAtGrant: p.restarts})
		}
	}
}

// resume responds to the token requests that were waiting for a recall, once no node holds leased
// tokens of the key. Those that need an open reserve go on waiting.
func (o *owner) resume(l *lease) {
	if len(l.lessees) > 0 {
		return
	}
	requests := l.waiting
	l.waiting = nil
	for i := range requests {
		var k count.Key
		r := &requests[i]
		o.open(&k, l.id, &r.Rule)
		switch {
		case o.reserves.isClosing(l.id) && o.reserves.mustWait(&k, &r.Rule, max(r.Minimum, 1), r.Need):
			l.waiting = append(l.waiting, *r)
		case !r.from.live || r.from.session != r.session: // the response could not be sent
		case r.command != nil:
			o.resumed = append(o.resumed, *r)
		default:
			o.grantAfterWait(&k, r)
		}
	}
}

// grantAfterWait routes a request again, because the key may have moved to another owner while it waited.
func (o *owner) grantAfterWait(k *count.Key, r *pendingRequest) {
	r.Spare = 0
	if to := o.nextHop(r.from, &r.TokenRequest); to != nil {
		r.Debt = 0 // this node has counted it
		o.forward(r.from, to, &r.TokenRequest)
		return
	}
	o.grant(k, r)
}

func (o *owner) checkLeases() {
	o.recalling = slices.DeleteFunc(o.recalling, func(l *lease) bool {
		if len(l.waiting) > 0 && o.now >= l.recallDeadline {
			o.writeOffLessees(l, true)
			o.resume(l)
		}
		return len(l.waiting) == 0
	})
	for range (o.leaseQueue.len() + 63) / 64 {
		l := o.leaseQueue.pop()
		over := o.now >= l.until && len(l.waiting) == 0
		if over {
			// The lease has expired, but refund only the tokens of unreachable nodes. A live node
			// may have spent its tokens and lost the report, or may keep them longer because it
			// measures a long round trip to this owner.
			o.writeOffLessees(l, false)
		}
		if !over || len(l.lessees)+len(l.absent) > 0 && o.now-l.until < min(int64(l.rule.Period), evictPeerAfter) {
			o.leaseQueue.push(l)
		} else {
			delete(o.leases, l.id)
		}
	}
}
