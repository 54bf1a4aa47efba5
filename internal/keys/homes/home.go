package homes

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/keys/count"
	"github.com/subak-io/subak/internal/keys/wire"
)

// loansMost bounds the keys of which other nodes hold spare tokens. Further keys get what waits.
const loansMost = 1 << 17

// home counts keys, and answers asks.
type home struct {
	*cluster
	counts *count.Counts
	rounds *rounds

	loans     map[uint64]*loan
	lent      ring[*loan]
	recalling []*loan

	relays   [2]map[uint64]relayed // by the number of the forwarded ask: the newer, the older
	relaysAt int64
}

// loan says which nodes may hold unused tokens of a key.
type loan struct {
	id      uint64
	holders []*peer
	until   int64
	parked  []parked // asks that wait for a recall
	givenUp int64    // when they stop waiting
}

// parked is an ask that has no answer yet.
type parked struct {
	from    *peer
	session uint64
	arrived int64
	wire.Ask
}

type relayed struct {
	from            *peer
	session, number uint64
}

func newHome(c *cluster, counts *count.Counts, r *rounds) *home {
	return &home{cluster: c, counts: counts, rounds: r, loans: map[uint64]*loan{}}
}

// open finds a key. A side with less than half of the nodes has its fraction of every limit.
func (h *home) open(k *count.Key, id uint64, r *count.Rule) {
	if h.minority() {
		part := r.Part(max(1, h.counted), h.expected)
		r = &part
	}
	k.Open(h.counts, h.now, id, r)
}

func (h *home) book(k *count.Key, n int64, substitute bool, stay time.Duration) count.Taken {
	got, ok := k.Take(n, count.Terms{Sole: !substitute && h.calm(), Stay: stay})
	if !ok {
		h.stats.Uncounted++
		got.Until = h.now + int64(time.Second+stay)
	}
	return got
}

// take decides a request at the key's home, unless tokens have to be recalled for it.
func (h *home) take(r *Request, substitute bool) (v Verdict, decided bool) {
	var k count.Key
	h.open(&k, r.ID, &r.Rule)
	if need := max(r.Cost, 1); need > k.Rest {
		if r.Cost > 0 && h.lentOut(r.ID) {
			return v, false
		}
		v.Retry = max(k.Until(need), time.Millisecond)
	} else if v.OK = true; r.Cost > 0 {
		v.Tag = h.book(&k, r.Cost, substitute, 0).Tag
	}
	v.Remaining, v.Reset = max(0, k.Rest), k.Reset()
	h.stats.AtHome++
	return v, true
}

func (h *home) correct(r *Request, tag uint32, substitute bool) {
	var k count.Key
	if h.open(&k, r.ID, &r.Rule); r.Cost > 0 {
		h.book(&k, r.Cost, substitute, 0)
	} else if r.Cost < 0 {
		k.Return(tag, -r.Cost)
	}
}

func (h *home) lentOut(id uint64) bool {
	l := h.loans[id]
	//mutant:recall-first set false
	return l != nil && len(l.holders) > 0 && h.now < l.until
}

// asked answers an ask, now or later.
func (h *home) asked(from *peer, a *wire.Ask) {
	if to, _ := h.route(a.ID); to != nil && to != h.self && !a.Forwarded {
		h.forward(from, to, a)
		return
	}
	ask := parked{from, from.session, h.now, *a}
	if a.Rule.Strict {
		h.rounds.asked(ask)
		return
	}
	if a.Seen.Left > 0 {
		h.counts.Merge(h.now, a.Seen, false)
	}
	var k count.Key
	if h.open(&k, a.ID, &a.Rule); a.Owed > 0 {
		h.book(&k, a.Owed, a.Forwarded, 0)
	}
	l := h.loans[a.ID]
	if l != nil {
		l.release(from) // a node that asks has no tokens
	}
	if l != nil && a.Need > 0 && (len(l.parked) > 0 || k.Rest < a.Need && h.lentOut(a.ID)) {
		h.recall(l, ask)
		return
	}
	h.grant(&k, &ask)
}

// grant takes the tokens before it answers, so a lost answer loses tokens and never makes any.
func (h *home) grant(k *count.Key, a *parked) {
	var n, spare int64
	if k.Rest >= max(a.Least, 1) {
		n = min(a.Need, k.Rest)
		spare = h.spare(a, k.Rest-n)
	}
	var got count.Taken
	if n+spare > 0 {
		got = h.book(k, n+spare, a.Forwarded, a.Stay)
	}
	answer := answerTo(a, k, n+spare, got)
	if l := h.loans[a.ID]; l != nil && h.now < l.until {
		answer.Lent = slices.ContainsFunc(l.holders, func(p *peer) bool { return p != a.from })
	}
	h.answer(a, &answer)
}

func answerTo(a *parked, k *count.Key, tokens int64, got count.Taken) wire.Answer {
	return wire.Answer{
		Tokens: tokens, Rest: max(0, k.Rest), Tag: got.Tag, Used: got.Net,
		Hold:  time.Duration(got.Until - a.arrived),
		Reset: k.Reset(), Retry: k.Until(max(k.Rest+1, a.Least, 1)),
	}
}

func (c *cluster) answer(to *parked, a *wire.Answer) {
	if to.from.session == to.session { // a later life would take the number for one of its own
		a.Number, a.ID = to.Number, to.ID
		a.Code(c.begin(wire.KindAnswer))
		c.to(to.from)
	}
}

// spare returns how many tokens an asker gets beyond its need, and notes the loan. They shrink to
// none as the key nears its limit. A node that alone borrows a key can have more of it.
func (h *home) spare(a *parked, rest int64) int64 {
	l, parts := h.loans[a.ID], int64(2)
	if l != nil && len(l.holders) > 0 || !h.far(a.from) {
		parts *= int64(max(1, h.serving))
	}
	n := min(a.Want, rest/parts)
	if n == 0 || a.from == h.self || l == nil && len(h.loans) >= loansMost {
		return 0
	}
	if l == nil {
		l = &loan{id: a.ID}
		h.loans[a.ID] = l
		h.lent.push(l)
	}
	if !slices.Contains(l.holders, a.from) {
		l.holders = append(l.holders, a.from)
	}
	l.until = h.now + keepOf(&a.Rule, h.far(a.from)) + 2*sweepHolders
	return n
}

func (l *loan) release(p *peer) {
	l.holders = slices.DeleteFunc(l.holders, func(q *peer) bool { return q == p })
}

// recall parks an ask until the holders have given back what they have not used. Otherwise a key
// below its limit could be refused.
func (h *home) recall(l *loan, ask parked) {
	if l.parked = append(l.parked, ask); len(l.parked) == 1 {
		l.holders = slices.DeleteFunc(l.holders, func(p *peer) bool { return !p.live || p.silent })
		l.givenUp = h.now
		for _, p := range l.holders {
			l.givenUp = max(l.givenUp, h.now+2*p.link.RTT()+patience)
		}
		(&wire.Recall{ID: l.id}).Code(h.begin(wire.KindRecall))
		h.to(l.holders...)
		h.recalling = append(h.recalling, l)
		h.stats.Recalls++
	}
	if len(l.holders) == 0 {
		h.unpark(l)
	}
}

func (h *home) unpark(l *loan) {
	asks := l.parked
	l.holders, l.parked = l.holders[:0], nil
	for i := range asks {
		var k count.Key
		asks[i].Want = 0
		h.open(&k, l.id, &asks[i].Rule)
		h.grant(&k, &asks[i])
	}
}

func (h *home) returned(from *peer, b *wire.Back) {
	switch to, _ := h.route(b.ID); {
	case b.Tokens == 0:
	case to != nil && to != h.self && !b.Forwarded:
		on := wire.Back{ID: b.ID, Tokens: b.Tokens, Rule: b.Rule, Tag: b.Tag, Forwarded: true}
		on.Code(h.begin(wire.KindBack))
		h.to(to)
	case b.Rule.Strict:
		h.rounds.giveBack(b.ID, &b.Rule, b.Tag, b.Tokens)
	default:
		h.correct(&Request{b.ID, b.Rule, -b.Tokens}, b.Tag, false)
	}
	if l := h.loans[b.ID]; l != nil && b.All {
		if l.release(from); len(l.holders) == 0 {
			h.unpark(l)
		}
	}
}

// forward passes an ask on for a node that has not heard of a new home, or cannot reach it.
func (h *home) forward(from, to *peer, a *wire.Ask) {
	if h.relays[0] == nil {
		h.relays[0] = map[uint64]relayed{}
	}
	number := h.number()
	h.relays[0][number] = relayed{from, from.session, a.Number}
	a.Number, a.Forwarded, a.Want = number, true, 0 // a recall would not find spare tokens
	a.Code(h.begin(wire.KindAsk))
	h.to(to)
}

// relay passes an answer back, and reports whether it was for a forwarded ask.
func (h *home) relay(a *wire.Answer) bool {
	for _, relays := range h.relays {
		if r, ok := relays[a.Number]; ok {
			delete(relays, a.Number)
			h.answer(&parked{from: r.from, session: r.session, Ask: wire.Ask{Number: r.number, ID: a.ID}}, a)
			return true
		}
	}
	return false
}

func (h *home) tick() {
	h.recalling = slices.DeleteFunc(h.recalling, func(l *loan) bool {
		if len(l.parked) > 0 && h.now >= l.givenUp {
			h.unpark(l)
		}
		return len(l.parked) == 0
	})
	for range (h.lent.len() + 63) / 64 {
		if l := h.lent.pop(); h.now < l.until || len(l.parked) > 0 {
			h.lent.push(l)
		} else {
			delete(h.loans, l.id)
		}
	}
	if h.now-h.relaysAt > askLife {
		h.relays, h.relaysAt = [2]map[uint64]relayed{nil, h.relays[0]}, h.now
	}
}
