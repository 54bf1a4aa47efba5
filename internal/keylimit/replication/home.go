package replication

import (
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// markerSlots is how many slots one tick clears of a minority's markers.
const markerSlots = 128

// home counts keys, and answers asks.
type home struct {
	*cluster
	counts *count.Counts
	copier *copier
	rounds *rounds

	loans     map[uint64]*loan
	lent      ring[*loan]
	recalling []*loan

	relays   [2]map[uint64]relayed // by the number of the forwarded ask: the newer, the older
	relaysAt int64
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

func newHome(c *cluster, copier *copier, r *rounds) *home {
	return &home{cluster: c, counts: copier.counts, copier: copier, rounds: r, loans: map[uint64]*loan{}}
}

func (h *home) open(k *count.Key, id uint64, r *count.Rule) { h.openKey(k, h.counts, id, r) }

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
		if r.Cost > 0 && h.lentOut(r.ID, &r.Rule, nil) {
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
	l := h.loans[a.ID]
	if l != nil {
		h.release(l, from) // a node that asks has no tokens
	}
	var k count.Key
	if h.open(&k, a.ID, &a.Rule); a.Owed > 0 {
		h.book(&k, a.Owed, a.Forwarded, 0)
	}
	if a.Need > 0 && (l != nil && len(l.parked) > 0 || k.Rest < a.Need && h.lentOut(a.ID, &a.Rule, nil)) {
		h.recall(ask)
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
	if spare > 0 {
		h.lend(a, spare, got.Tag)
		h.copier.copyNow(a.ID) // or the next home could get back what it never counted
	}
	answer := answerTo(a, k, n+spare, got)
	answer.Lent = h.lentOut(a.ID, &a.Rule, a.from)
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
		// The copy and the acknowledgement leave together. After a crash, the next home then has these
		// tokens either from the copy or from the sender.
		//mutant:return-again/copy drop
		h.copier.copyNow(b.ID)
		from.sayDue = 0
	}
	if l := h.loans[b.ID]; l != nil && b.All {
		h.release(l, from)
		h.resume(l)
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

// relaying reports whether a forwarded ask lacks its answer. If that were lost, the asker would ask
// again, and the key would pay twice.
func (h *home) relaying() bool { return len(h.relays[0])+len(h.relays[1]) > 0 }

func (h *home) tick() {
	h.watchLoans()
	// Once the sides have exchanged their counts, a later minority begins with what is left then.
	//mutant:minority-part/ends set false at 1
	if !h.minority() && !h.shifting() && h.copier.done() {
		h.counts.DeleteMarkers(markerSlots)
	}
	if h.now-h.relaysAt > askLife {
		h.relays, h.relaysAt = [2]map[uint64]relayed{nil, h.relays[0]}, h.now
	}
}
