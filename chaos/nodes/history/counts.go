package history

import (
	"fmt"
	"math"
	"slices"
	"time"
)

const (
	// copyLag is the maximum time for a count to reach its replica: the documented 100 ms, plus
	// network delay.
	copyLag = 250 * time.Millisecond
	// saveLag is the maximum time until a count is on disk: the documented 10 s between saves, plus
	// the duration of a save.
	saveLag = 11 * time.Second
	// failover is the minimum latency of a request that its node sent to the key's replica after
	// the key's owner did not respond. It is this short because the timeout runs from the first
	// unanswered packet to the owner, which may belong to an earlier request. A slower request may
	// have been counted by both owner and replica, even if it was then refused.
	failover = 10 * time.Millisecond
	// shortRetry is the maximum Retry-After of a refusal that is caused by a fault rather than by
	// an exhausted limit.
	shortRetry = time.Minute
)

func durabilityOf(l Limit) durability {
	switch l {
	case Strict:
		return durability{copies: everyNode, spread: copyLag, save: saveLag, quorum: true}
	case Allowance:
		return durability{copies: aMajority, spread: 2 * time.Second, quorum: true}
	default:
		return durability{copies: 2, spread: copyLag, save: saveLag, moves: true}
	}
}

// counter holds the requests for one key of one limit. Its checks derive a lower and an upper bound
// for the key's true count, and compare a node's response with both bounds.
type counter struct {
	*checker
	limit    Limit
	key      string
	kind     durability
	requests []Request
}

func (c *checker) checkCounts() {
	var counters []*counter
	find := func(l Limit, key string) *counter {
		i := slices.IndexFunc(counters, func(k *counter) bool { return k.limit == l && k.key == key })
		if i < 0 {
			i, counters = len(counters), append(counters, &counter{checker: c, limit: l, key: key, kind: durabilityOf(l)})
		}
		return counters[i]
	}
	for _, r := range c.Requests {
		if r.Limit.Small() || r.Limit == Allowance || r.Limit == Leased || r.Limit == Called {
			k := find(r.Limit, r.Key)
			k.requests = append(k.requests, r)
		}
	}
	for _, k := range counters {
		for i, r := range k.requests {
			if month := monthOf(r.Sent); r.Outcome == Admitted && r.within(month) && i >= k.limit.Amount() {
				k.checkAdmission(r, k.requests[:i])
			} else if r.Outcome == Refused && r.Cause != "blocked" && r.within(month) {
				k.checkRefusal(r)
			}
		}
	}
	for _, r := range c.Readings {
		if r.within(monthOf(r.Sent)) && c.faults.calm(r.Span) {
			find(r.Limit, r.Key).checkReading(r)
		}
	}
}

func (k *counter) violation(rule string, at time.Time) Violation {
	return Violation{Rule: fmt.Sprintf("%s (%s)", rule, k.limit), At: at, Limit: k.limit, Key: k.key}
}

func (k *counter) checkAdmission(r Request, earlier []Request) {
	amount := k.limit.Amount()
	certain, unlessReported := k.atLeast(r.Span, r.Node, earlier)
	switch {
	case certain >= amount:
		k.fail(k.violation("no excess", r.Done), "%s admitted a request of %q after %d of %d, of which it can reach a copy", Name(r.Node), k.key, certain, amount)
	case unlessReported >= amount:
		k.fail(k.violation("loss is reported", r.Done), "%s admitted a request of %q after %d of %d, and no node raised the alarm", Name(r.Node), k.key, unlessReported, amount)
	case !k.kind.quorum:
		k.checkPartitionBound(r, earlier)
	}
}

// checkPartitionBound checks that a key is admitted at most its limit, plus the limit again for
// each partition or pause. For example, a key whose requests reach both sides of one partition may
// get twice its limit.
func (k *counter) checkPartitionBound(r Request, earlier []Request) {
	e := k.faults.during(r.Span)
	if e == nil || len(k.Stalls) > 0 {
		return
	}
	d, admitted := e.until(r.Done), 1
	for _, q := range earlier {
		if q.Outcome == Admitted && q.Sent.After(e.begin) && q.Done.Add(copyLag).Before(r.Sent) && q.within(monthOf(r.Sent)) {
			admitted++
		}
	}
	if most := (1 + d.separations) * k.limit.Amount(); d.ended == 0 && admitted > most {
		k.fail(k.violation("at most twice in a partition", r.Done), "%q got %d since the faults began, and may get %d", k.key, admitted, most)
	}
}

func (k *counter) checkReading(r Reading) {
	certain, unlessReported := k.atLeast(r.Span, r.Node, k.requests)
	amount, used := k.limit.Amount(), int(math.Round(r.Used))
	switch most := k.atMost(r.Done, nil); {
	case used > most:
		k.fail(k.violation("no overcount", r.Done), "%s says that %q has used %g, but it has used at most %d", Name(r.Node), k.key, r.Used, most)
	case used < min(certain, amount):
		k.fail(k.violation("counts survive", r.Done), "%s says that %q has used %g, but %d have a copy", Name(r.Node), k.key, r.Used, certain)
	case used < min(unlessReported, amount):
		k.fail(k.violation("loss is reported", r.Done), "%s says that %q has used %g of its %d, and no node raised the alarm", Name(r.Node), k.key, r.Used, unlessReported)
	}
}

// atLeast returns two lower bounds on the count from which a node computed a response. answer is the
// interval of that response. certain counts the requests of which the node can reach a record.
// unlessReported also counts those whose loss requires an alarm that no node has raised.
func (k *counter) atLeast(answer Span, node int, requests []Request) (certain, unlessReported int) {
	month := monthOf(answer.Sent)
	for _, q := range requests {
		if q.Outcome != Admitted || !q.within(month) || !k.precedes(q.Span, answer) {
			continue
		}
		stored := k.faults.fate(k.kind, q.Span, answer.Done)
		switch max(stored, k.reach(q, answer, node)) {
		case kept:
			certain++
			unlessReported++
		case lostLoudly:
			lost := q.Span
			if stored == kept { // the count is only out of reach, so the loss dates from the current episode
				lost = Span{k.faults.during(answer).begin, answer.Done}
			}
			if k.limit != Allowance && !k.reported(countsKind, lost) {
				unlessReported++
			}
		case lostSilently:
		}
	}
	return certain, unlessReported
}

// precedes reports whether a request was certainly counted before a node computed the response
// whose span is answer.
func (k *counter) precedes(request, answer Span) bool {
	switch {
	case k.kind.quorum:
		return !request.Done.After(answer.Sent)
	case k.limit == Dollars: // the actual cost is sent to the key's owner only after the call
		return request.Done.Add(copyLag).Before(answer.Sent)
	}
	return request.Done.Before(answer.Sent)
}

// reach decides whether a node's response must reflect the earlier request q, assuming that a copy
// of q's count still exists somewhere. It returns kept if so. If faults may hide that copy from the
// node, it returns lostLoudly or lostSilently, depending on whether an alarm is required.
func (k *counter) reach(q Request, answer Span, node int) fate {
	made := q.Span
	if k.limit == Allowance && k.oldDiskSince(made.Sent, answer.Done) {
		return lostSilently
	}
	if !k.kind.quorum { // without a vote, a stall can hide the count from the node that responds
		copyMayBeLate := k.faults.stalled(made) && answer.Sent.Sub(made.Done) < 10*time.Second
		if copyMayBeLate || k.faults.stalled(answer) {
			return lostSilently
		}
	}
	e := k.faults.during(answer)
	if e == nil {
		return kept
	}
	d := e.until(answer.Done)
	replicated := e.replicated(k.kind, made)
	if k.kind.volatile && k.faults.allMembersMayHaveCrashed(e, d) {
		return lostSilently
	}
	if k.kind.quorum {
		// Without a majority, the node must refuse requests. Only in the modes regroup and witness
		// may it continue with the counts that it can still reach.
		servedInEpisode := q.Node == node && q.Sent.After(e.begin)
		ownCopy := (replicated || servedInEpisode) && !d.ended.Has(node)
		rival := k.Mode == Regroup && d.touched != 0
		reachesCopy := !rival && d.touched.Len() < k.faults.copies(k.kind, d, replicated)
		needsMajority := k.Mode == Refuse && !d.refounded
		if needsMajority || d.orderly() || ownCopy || reachesCopy {
			return kept
		}
		return lostLoudly
	}
	nodeOutOfTouch := d.separated.Has(node) || d.unready.Has(node)
	allCopiesMayBeAway := d.touched.Len() > 1 && !d.orderly()
	onlyCopyMayBeCutOff := d.separated != 0 && !replicated
	if nodeOutOfTouch || allCopiesMayBeAway || onlyCopyMayBeCutOff {
		return lostSilently
	}
	if d.crashed != 0 && !replicated && !d.erasedBefore(made) {
		return lostSilently // the count may exist only on the crashed node's disk
	}
	return kept
}

func (k *counter) oldDiskSince(from, to time.Time) bool { return k.faults.saw(DiskOld, from, to) }

// atMost returns an upper bound on the key's usage in the month of t, up to t. It excludes the
// request except, if that is not nil.
func (k *counter) atMost(t time.Time, except *Request) int {
	month := monthOf(t)
	used := 0
	before := 0
	for _, q := range k.requests {
		if q.Sent.After(t) || except != nil && q == *except {
			continue
		}
		made := q.Span
		if e := k.faults.during(made); e != nil && q.Outcome == Unknown {
			made.Done = e.end // a paused node decides the request when it resumes
		}
		if first, last := made.months(); first <= month && month <= last {
			used += k.weightAt(q, t)
		} else {
			before += k.weightAt(q, t)
		}
	}
	if k.limit == Allowance {
		return used + k.lostAdvances(t)
	}
	return used + max(0, before-k.limit.Amount()) // usage above the limit is carried over to the next month
}

// weightAt is weight for a count that is read at time t. A second count under a limit that is not
// strict is undone when the episode ends, unless a crash has destroyed the record of it.
func (k *counter) weightAt(q Request, t time.Time) int {
	e := k.faults.during(Span{q.Sent, q.Done.Add(copyLag)})
	if e == nil || k.kind.quorum || e.end.After(t) || e.until(t).erased() || k.faults.stalled(q.Span) {
		return k.weight(q)
	}
	if q.Outcome == Refused {
		return 0
	}
	return 1
}

// weight returns the maximum number of times that a request may have been counted.
func (k *counter) weight(q Request) (n int) {
	if q.Outcome != Refused {
		n = 1
	}
	slow := q.Done.Sub(q.Sent) >= failover || q.Outcome == Unknown
	afterwards := Span{q.Sent, q.Done.Add(copyLag)}
	switch {
	case k.limit == Allowance:
	case k.limit == Strict && slow && k.disrupted(q.Span): // every node may have counted the request while it was the key's owner
		n += k.Nodes - 1
	// With "nodes: auto", even a graceful stop changes the membership, which can interrupt a vote.
	case k.limit == Strict && slow && k.Auto && k.faults.during(q.Span) != nil:
		n++
	case k.limit == Dollars && n == 0: // a refused call was charged at most its small cost estimate
	case k.limit == Dollars && k.disrupted(afterwards), slow && k.disrupted(q.Span):
		n++
	}
	return n
}

// disrupted reports whether a key's owner may have been unresponsive during the span.
func (k *counter) disrupted(s Span) bool {
	e := k.faults.during(s)
	return e != nil && !e.until(s.Done).orderly() || k.faults.stalled(s)
}

// lostAdvances returns how much of the monthly allowance may count as spent because nodes reserved
// it in advance and then failed. A node that crashes loses 16 requests or 2 s of its demand. A node
// that loses its persisted state loses a quarter of its part of the allowance.
func (k *counter) lostAdvances(t time.Time) (units int) {
	for _, e := range k.faults.episodes {
		switch d := e.until(t); {
		case !e.begin.After(t) && !d.orderly() || d.oldDisk:
			units += d.touched.Len() * max(16, k.peakDemand(t), k.limit.Amount()/4)
		case !e.begin.After(t) && k.Disks: // after a graceful stop, the reserved amount is lost only if the disk is lost too
			units += d.emptied.Len() * k.limit.Amount() / 4
		}
	}
	return units
}

// peakDemand returns the number of requests that would arrive in 2 s at the peak rate before t. The
// rate is measured over windows of 250 ms.
func (k *counter) peakDemand(t time.Time) (most int) {
	first := 0
	for i, q := range k.requests {
		if q.Done.After(t) {
			break
		}
		for q.Done.Sub(k.requests[first].Done) > time.Second/4 {
			first++
		}
		most = max(most, 8*(i-first+1))
	}
	return most
}

func (k *counter) checkRefusal(r Request) {
	amount, most := k.limit.Amount(), k.atMost(r.Done, &r)
	if k.limit == Strict { // a previous owner of the key may have counted this same request
		most += k.weight(r)
	}
	said := fmt.Sprintf("%s refused %q (%s, Retry-After %v), which has used at most %d of %d", Name(r.Node), k.key, r.Cause, r.RetryAfter, most, amount)
	switch {
	case r.RetryAfter > monthEnd(r.Sent).Sub(r.Sent)+shortRetry+k.Skew.Abs() && most < 2*amount:
		k.fail(k.violation("Retry-After is honest", r.Done), "%s, for longer than the month", said)
	case most >= amount:
	case r.RetryAfter > shortRetry:
		k.fail(k.violation("Retry-After is honest", r.Done), "%s", said)
	case k.limit == Allowance: // a node may refuse for a second while it reserves more of the allowance
	case k.faults.calm(r.Span):
		if k.limit != Strict || !k.mayAwaitOperator(r.Done) {
			k.fail(k.violation("no wrongful refusal", r.Done), "%s, while all nodes were well", said)
		}
	case r.Cause == "key-limit" && k.limit != Strict:
		k.checkFraction(r, most, said)
	}
}

// mayAwaitOperator reports whether, at time t, strict key limits may be refusing requests until an
// operator confirms a reported loss of state.
func (k *counter) mayAwaitOperator(t time.Time) bool {
	return k.Mode == Refuse && slices.ContainsFunc(k.faults.episodes, func(e *episode) bool {
		d := e.until(t)
		return e.begin.Before(t) && 2*d.emptied.Len() >= (d.members&^d.touched).Len()+d.emptied.Len() && d.destroyed != 0 &&
			k.faults.saw(LossAlarm, e.begin, monthEnd(t)) && !k.faults.saw(LossAccepted, e.end, t.Add(-3*time.Second))
	})
}

// checkFraction checks that during a fault, even an isolated node admits 1/Nodes of the amount that
// the key had left when the fault began.
func (k *counter) checkFraction(r Request, most int, said string) {
	e := k.faults.during(r.Span)
	if e == nil || monthOf(e.begin) != monthOf(r.Sent) {
		return
	}
	before, d := k.atMost(e.begin, nil), e.until(r.Done)
	left := k.limit.Amount() - before
	if mayLackBothHolders := d.mostAway >= 2 || d.cut && d.separated.Has(r.Node); mayLackBothHolders {
		left = min(left, k.limit.Amount()/2) // rule "missing-count-is-half"
	}
	if part := left / max(e.steps[0].members.Len(), d.members.Len()); most-before < part-1 {
		k.fail(k.violation("a minority gets its fraction", r.Done), "%s; it had %d when the faults began, so it may have %d more", said, before, part)
	}
}
