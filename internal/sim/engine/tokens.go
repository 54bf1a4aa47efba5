package engine

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/core/chunked"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// This file has the checks of Setup.CountTokens. They read the levels of the nodes' buckets, and
// assume nothing about when a node fetches tokens or how many. Amounts are micro-units.

// levelError is how much a bucket's reported level may be too low: a millionth of a unit, by rounding.
const levelError = 1

// transfer identifies a request for tokens, and the grant that responds to it.
type transfer struct {
	requester, donor *Host
	budget           string
	id               sharedbucket.ID
}

// moved counts the tokens of one transfer.
type moved struct{ withdrawn, deposited int64 }

// exchangeIn returns the message about a shared bucket that a packet contains, if any.
func exchangeIn(p Packet) (m sharedbucket.Message, ok bool) {
	if head, err := wire.Peek(p.Data); err != nil || p.State || head.Kind != wire.KindParcel {
		return m, false
	}
	decoded, err := wire.NewDecoder(0, nil, nil, nil).Decode(p.Data)
	if err != nil || chunked.Tag(decoded.Parcel.Tag) != chunked.SharedBucket {
		return m, false
	}
	return sharedbucket.Parse(decoded.Parcel.Part)
}

// GrantsTokens reports whether the packet is a peer's grant of stored tokens.
func (p Packet) GrantsTokens() bool { return p.GrantedTokens() > 0 }

// GrantedTokens returns the micro-units that the packet grants, or 0 if it is no grant.
func (p Packet) GrantedTokens() int64 {
	m, ok := exchangeIn(p)
	if !ok || m.Kind != sharedbucket.Grant {
		return 0
	}
	return m.Tokens
}

// receiveCounted passes a packet to the core, and checks that a message about a shared bucket creates
// no tokens: a grant states, and its deposits add, at most what left the donor's bucket (rules
// "grant-exact" and "grant-once").
func (h *Host) receiveCounted(p Packet, reading int64) {
	m, ok := exchangeIn(p)
	if !ok {
		h.Core.Receive(reading, p.From.Name, p.Data)
		return
	}
	w := h.w
	before := h.tokens(reading, m.Budget) + levelError
	h.Core.Receive(reading, p.From.Name, p.Data)
	added := h.tokens(reading, m.Budget) - before
	switch {
	case m.Kind == sharedbucket.Grant:
		w.countGrant(transfer{h, p.From, m.Budget, m.ID}, m.Tokens, added)
	case added > 0:
		w.Fail("tokens", "%s: %s gained %d tokens from a message of %s that is no grant", m.Budget, h.Name, added, p.From.Name)
	case added < 0:
		t := transfer{p.From, h, m.Budget, m.ID}
		w.transfers[t] = moved{w.transfers[t].withdrawn - added, w.transfers[t].deposited}
	}
}

func (w *World) countGrant(t transfer, stated, added int64) {
	count := w.transfers[t]
	if added > 0 {
		count.deposited += added
		w.transfers[t] = count
		w.Seen.Deposited++
		t.requester.Logf("deposits %d tokens of %s from %s", added, t.budget, t.donor.Name)
	}
	if max(stated, count.deposited) > count.withdrawn {
		w.Fail("tokens", "%s: %s withdrew %d tokens, its grant states %d, and %s deposited %d",
			t.budget, t.donor.Name, count.withdrawn, stated, t.requester.Name, count.deposited)
	}
	for _, s := range w.Budgets {
		if added > 0 && s.Name == t.budget {
			w.checkStored(s)
		}
	}
}

// tokens returns what the host's bucket for a budget holds at a clock reading.
func (h *Host) tokens(reading int64, budget string) int64 {
	if !h.Up || h.Budget(budget) == nil {
		return 0
	}
	tokens, _ := h.Budget(budget).Limiter.Savings().Level(reading, -1)
	return tokens
}

// centralBucket is the bucket of one limiter that has the entire budget, and that has admitted the
// same requests as the nodes. Unlike the window bound, it follows every change of the limit and the burst.
type centralBucket struct {
	tokens, at int64
	rate, size int64
}

func (c *centralBucket) refill(now int64) {
	if now > c.at {
		earned := sharedbucket.Amount(c.rate, time.Duration(now-c.at)) + 1 // rounded up
		c.tokens = min(c.tokens+earned, c.size)
		c.at = now
	}
}

// resizeCentral gives a budget's central bucket the rate and the size that are allowed from now on.
func (w *World) resizeCentral(s *Budget) {
	c, limit := &s.central, int64(s.allowed())
	c.refill(w.Now)
	c.rate = limit + (limit/1_000_000+1)*w.Setup.RhoPPM // a fast clock fills its buckets faster
	// The bound has a term for the buckets that are raised to the minimum size.
	c.size = s.stores.allowed + int64(len(w.Hosts))*bucket.DeepRequests*w.Setup.MaxCost*1e6
}

// chargeCentral checks that the central bucket could have admitted a request too.
func (w *World) chargeCentral(s *Budget, cost int64) {
	s.central.refill(w.Now)
	s.central.tokens -= cost * 1e6
	if lacks := -s.central.tokens - w.staleTokens(); lacks > 0 {
		w.Fail("central", "%s: a request was admitted for which one bucket lacks %d tokens", s.Name, lacks)
	}
}

// checkStored checks that the nodes together store no more than the central bucket. It finds an
// excess that no traffic happens to spend.
func (w *World) checkStored(s *Budget) {
	var stored int64
	for _, h := range w.Hosts {
		stored += h.tokens(h.Reading(), s.Name) + h.proxyBucket(s).tokens
	}
	s.central.refill(w.Now)
	if stored > s.central.tokens+w.staleTokens() {
		w.Fail("central", "%s: the nodes store %d tokens, and one bucket %d", s.Name, stored, s.central.tokens)
	}
}

// staleTokens returns what requests with a clock reading from before a pause may take, although the
// bucket has refilled since then.
func (w *World) staleTokens() int64 { return int64(w.Setup.MaxStaleDecisions) * w.Setup.MaxCost * 1e6 }
