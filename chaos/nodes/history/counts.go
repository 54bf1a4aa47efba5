package history

import (
	"fmt"
	"math"
	"slices"
	"time"
)

const (
	// copyLag is the time in which a count reaches its replica: the documented 100 ms, and the way.
	copyLag = 250 * time.Millisecond
	// saveLag is the documented 10 s between two saves of the counts, and the time for a save.
	saveLag = 11 * time.Second
	// failover is the least that a request has waited when its node asks a key's replica too. The
	// owner's silence is timed from the first unanswered packet, which may be another request's. A
	// request that took longer may have been counted by both, even if it was then refused.
	failover = 10 * time.Millisecond
	// shortRetry bounds the Retry-After of a refusal that is due to a fault, and not to a spent amount.
	shortRetry = time.Minute
)

func (c *checker) durabilityOf(l Limit) durability {
	switch l {
	case Strict:
		return durability{copies: c.Nodes, spread: copyLag, save: saveLag, quorum: true}
	case Allowance:
		return durability{copies: c.Nodes/2 + 1, spread: 2 * time.Second, quorum: true}
	default:
		return durability{copies: 2, spread: copyLag, save: saveLag, moves: true}
	}
}

// counter is the requests of one key of one limit. Each check has a lower and an upper bound for
// its true count, and compares an answer with both.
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
			i, counters = len(counters), append(counters, &counter{checker: c, limit: l, key: key, kind: c.durabilityOf(l)})
		}
		return counters[i]
	}
	for _, r := range c.Requests {
		if r.Limit != Rate && r.Limit != Sliding {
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

// checkPartitionBound allows each separation to add the amount once: a key that calls both sides
// of a partition gets up to twice its limit.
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

// atLeast returns how many of the requests a node must count when it answers. The second result
// includes those that may be lost, but whose loss was not reported.
func (k *counter) atLeast(answer Span, node int, requests []Request) (certain, unlessReported int) {
	month := monthOf(answer.Sent)
	for _, q := range requests {
		if q.Outcome != Admitted || !q.within(month) || !k.precedes(q.Span, answer) {
			continue
		}
		switch max(k.faults.fate(k.kind, q.Span, answer.Done), k.reach(q, answer, node)) {
		case kept:
			certain++
			unlessReported++
		case lostLoudly:
			if k.limit != Allowance && !k.faults.saw(LossAlarm, q.Sent, monthEnd(q.Sent)) {
				unlessReported++
			}
		case lostSilently:
		}
	}
	return certain, unlessReported
}

// precedes reports whether a request was counted before an answer was decided.
func (k *counter) precedes(request, answer Span) bool {
	switch {
	case k.kind.quorum:
		return !request.Done.After(answer.Sent)
	case k.limit == Dollars: // the true cost is sent to the owner after the call
		return request.Done.Add(copyLag).Before(answer.Sent)
	}
	return request.Done.Before(answer.Sent)
}

// reach says whether a node can get at a count that still has a copy somewhere.
func (k *counter) reach(q Request, answer Span, node int) fate {
	made := q.Span
	if k.limit == Allowance && k.oldDiskSince(made.Sent, answer.Done) {
		return lostSilently
	}
	if !k.kind.quorum && (k.faults.stalled(answer) || k.faults.stalled(made) && answer.Sent.Sub(made.Done) < 10*time.Second) {
		return lostSilently
	}
	e := k.faults.during(answer)
	if e == nil {
		return kept
	}
	d := e.until(answer.Done)
	replicated := e.replicated(k.kind, made)
	if k.kind.quorum && k.Auto && (d.unready & d.emptied).Has(node) && d.left|d.emptied == k.All() && d.destroyed != 0 {
		return lostSilently // the roster had shrunk to nodes that lost their state, and the others have yet to rejoin it
	}
	if k.kind.quorum {
		// Without a majority the node must refuse. Only regroup and witness go on with what they have.
		ownCopy := (replicated || q.Node == node && q.Sent.After(e.begin)) && !d.ended.Has(node)
		rival := k.Mode == Regroup && d.touched != 0
		if k.Mode == Refuse && !d.refounded || d.orderly() || ownCopy || !rival && d.touched.Len() < k.faults.copies(k.kind, d, replicated) {
			return kept
		}
		return lostLoudly
	}
	if d.separated.Has(node) || d.unready.Has(node) || d.touched.Len() > 1 && !d.orderly() || d.separated != 0 && !replicated {
		return lostSilently
	}
	if d.crashed != 0 && !replicated && !d.erasedBefore(made) {
		return lostSilently // it may be on the disk of the crashed node alone
	}
	return kept
}

func (k *counter) oldDiskSince(from, to time.Time) bool { return k.faults.saw(DiskOld, from, to) }

// atMost returns the most that the key may have used in the month, up to an instant. It leaves one request out.
func (k *counter) atMost(t time.Time, except *Request) int {
	month, used, before := monthOf(t), 0, 0
	for _, q := range k.requests {
		if q.Sent.After(t) || except != nil && q == *except {
			continue
		}
		made := q.Span
		if e := k.faults.during(made); e != nil && q.Outcome == Unknown {
			made.Done = e.end // a paused node decides the request when it resumes
		}
		if first, last := made.months(); first <= month && month <= last {
			used += k.weight(q)
		} else {
			before += k.weight(q)
		}
	}
	if k.limit == Allowance {
		return used + k.lostAdvances(t)
	}
	return used + max(0, before-k.limit.Amount()) // an excess is taken from the next month
}

// weight returns how often a request may have been counted.
func (k *counter) weight(q Request) (n int) {
	if q.Outcome != Refused {
		n = 1
	}
	slow := q.Done.Sub(q.Sent) >= failover || q.Outcome == Unknown
	afterwards := Span{q.Sent, q.Done.Add(copyLag)}
	switch {
	case k.limit == Allowance:
	case k.limit == Strict && slow && k.disrupted(q.Span): // each owner that it was sent to may have granted it
		n += k.Nodes - 1
	case k.limit == Strict && slow && k.Auto && k.faults.during(q.Span) != nil: // a new roster may have interrupted its vote
		n++
	case k.limit == Dollars && n == 0: // only the estimate
	case k.limit == Dollars && k.disrupted(afterwards), slow && k.disrupted(q.Span):
		n++
	}
	return n
}

// disrupted reports whether the owner of a key may have fallen silent in the span.
func (k *counter) disrupted(s Span) bool {
	e := k.faults.during(s)
	return e != nil && !e.until(s.Done).orderly() || k.faults.stalled(s)
}

// lostAdvances returns how much of the allowance may count as spent although nobody got it. A node
// that crashes loses 16 requests or 2 s of its demand, and one that loses its state a quarter of its part.
func (k *counter) lostAdvances(t time.Time) (units int) {
	for _, e := range k.faults.episodes {
		switch d := e.until(t); {
		case !e.begin.After(t) && !d.orderly() || d.oldDisk:
			units += d.touched.Len() * max(16, k.peakDemand(t), k.limit.Amount()/4)
		case !e.begin.After(t) && k.Disks: // a node that stops as planned keeps its advance on its disk
			units += d.emptied.Len() * k.limit.Amount() / 4
		}
	}
	return units
}

// peakDemand returns the requests of 2 s, at the highest rate that a quarter of a second has had so far.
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
	if k.limit == Strict { // an earlier owner may have granted this very request
		most += k.weight(r)
	}
	said := fmt.Sprintf("%s refused %q (%s, Retry-After %v), which has used at most %d of %d", Name(r.Node), k.key, r.Cause, r.RetryAfter, most, amount)
	switch {
	case r.RetryAfter > monthEnd(r.Sent).Sub(r.Sent)+shortRetry && most < 2*amount:
		k.fail(k.violation("Retry-After is honest", r.Done), "%s, for longer than the month", said)
	case most >= amount:
	case r.RetryAfter > shortRetry:
		k.fail(k.violation("Retry-After is honest", r.Done), "%s", said)
	case k.limit == Allowance: // a node may refuse for a second while it draws an advance
	case k.faults.calm(r.Span):
		if k.limit != Strict || !k.mayAwaitOperator(r.Done) {
			k.fail(k.violation("no wrongful refusal", r.Done), "%s, while all nodes were well", said)
		}
	case r.Cause == "key-limit" && k.limit != Strict:
		k.checkFraction(r, most, said)
	}
}

// mayAwaitOperator reports whether strict limits may refuse until an operator accepts a loss.
func (k *counter) mayAwaitOperator(t time.Time) bool {
	return k.Mode == Refuse && slices.ContainsFunc(k.faults.episodes, func(e *episode) bool {
		d := e.until(t)
		return e.begin.Before(t) && 2*d.emptied.Len() >= k.Nodes-d.touched.Len()+d.emptied.Len() && d.destroyed != 0 &&
			k.faults.saw(LossAlarm, e.begin, monthEnd(t)) && !k.faults.saw(LossAccepted, e.end, t.Add(-3*time.Second))
	})
}

// checkFraction requires that even a single node gives a key its part of what was left.
func (k *counter) checkFraction(r Request, most int, said string) {
	e := k.faults.during(r.Span)
	if e == nil || monthOf(e.begin) != monthOf(r.Sent) {
		return
	}
	before := k.atMost(e.begin, nil)
	if part := (k.limit.Amount() - before) / k.Nodes; most-before < part-1 {
		k.fail(k.violation("a minority gets its fraction", r.Done), "%s; it had %d when the faults began, so it may have %d more", said, before, part)
	}
}
