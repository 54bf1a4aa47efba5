package timed

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

const samplesMax = 64

// guard is the simulator's own decoder for the packets that the nodes send. It is used to discard
// corrupted packets that still decode. Such a packet would be a forged message, and the protocol
// assumes that the cluster key prevents forgery.
type guard struct {
	dir    *ledger.Directory
	epochs map[ledger.EpochID]*ledger.Epoch
	dec    *wire.Decoder
	encs   []*wire.Encoder // by node, for rows that are re-encoded on their way
}

func newGuard(w *world) *guard {
	g := &guard{dir: ledger.NewDirectory(), epochs: map[ledger.EpochID]*ledger.Epoch{}}
	e, err := epoch.Root(w.Setup.Document(), g.dir)
	if err != nil {
		panic(err)
	}
	g.epochs[e.ID] = e
	g.dec = wire.NewDecoder(e.Root, g.dir, wire.NewVectors(), func(id ledger.EpochID) *ledger.Epoch { return g.epochs[id] })
	for range w.hosts {
		g.encs = append(g.encs, wire.NewEncoder(e.Root, g.dir, wire.NewVectors()))
	}
	return g
}

func (g *guard) know(e *ledger.Epoch) {
	if r, err := epoch.Decode(e.ID, e.Body, g.dir); err == nil && g.epochs[e.ID] == nil {
		g.epochs[e.ID] = r.Epoch
	}
}

// learn passes a packet to the guard's decoder, which may need its content to decode later gossip
// rows.
func (g *guard) learn(packet []byte) { _, _ = g.dec.Decode(packet) }

// rewriteForMode rewrites an outgoing gossip row as the mode requires.
func (w *world) rewriteForMode(h *host, packet []byte) []byte {
	switch w.drawn.Mode {
	case chaos.NoRelease:
		return w.withoutReleases(h, packet)
	case chaos.MixedVersions:
		if h.ID%2 == 0 {
			return w.guard.newer(packet)
		}
	}
	return packet
}

// withoutReleases removes the loan releases from an encoded gossip row.
func (w *world) withoutReleases(h *host, packet []byte) []byte {
	m, err := w.guard.dec.Decode(packet)
	if err != nil || m.Row == nil {
		return packet
	}
	if !slices.ContainsFunc(m.Row.Sections, func(s ledger.Section) bool { return len(s.Caps) > 0 }) {
		return packet
	}
	p, extra, err := w.guard.encs[h.ID].Row(chaos.WithoutReleases(m.Row), w.guard.epochs[m.Row.Epoch])
	if p == nil || err != nil {
		return packet
	}
	for _, x := range extra {
		h.spread(x)
	}
	return append([]byte(nil), p...)
}

// newer adds unknown fields to an encoded gossip row, as a later minor version might.
func (g *guard) newer(packet []byte) []byte {
	before, err := g.dec.Decode(packet)
	if err != nil {
		return packet
	}
	p := chaos.OfLaterVersion(packet)
	after, err := g.dec.Decode(p)
	if err != nil || after.Row == nil || before.Row == nil || !sameRow(before.Row, after.Row) {
		return packet
	}
	return p
}

func sameRow(a, b *ledger.Row) bool {
	return a.Node == b.Node && a.Inc == b.Inc && a.Seq == b.Seq && a.Clock == b.Clock &&
		slices.Equal(a.Heard, b.Heard) && len(a.Extra) == len(b.Extra) && len(a.Sections) == len(b.Sections)
}

// sample keeps a random sample of sent packets, as input for corrupt.
func (w *world) sample(packet []byte) {
	if len(w.samples) < samplesMax {
		w.samples = append(w.samples, packet)
	} else {
		w.samples[w.rng.IntN(samplesMax)] = packet
	}
}

// poison sends one corrupt packet to the victim of fault i.
func (w *world) poison(i int) {
	f := w.schedule[i]
	if w.state[i] != inForce || len(w.samples) == 0 {
		return
	}
	w.At(w.Now+f.Arg, poisons, func() { w.poison(i) })
	h := w.hosts[f.Who]
	p := w.corrupt(h)
	if p == nil {
		return
	}
	w.seen.Poisoned++
	h.CheckExpiry()
	h.Deliver(engine.Packet{From: w.Hosts[w.rng.IntN(len(w.hosts))], Data: p})
}

// corrupt returns a corrupted packet for h, or nil if a node could accept the result.
func (w *world) corrupt(h *host) []byte {
	p := append([]byte(nil), w.samples[w.rng.IntN(len(w.samples))]...)
	switch w.rng.IntN(6) {
	case 0: // random bytes
		p = make([]byte, w.rng.IntN(1400))
		for i := range p {
			p[i] = byte(w.rng.Uint64())
		}
	case 1:
		p = p[:w.rng.IntN(len(p))]
	case 2: // a row from another cluster with the same node names
		if m, err := w.guard.dec.Decode(p); err != nil || m.Row == nil {
			return nil
		}
		for i := 4; i < min(9, len(p)); i++ {
			p[i] ^= 0x55
		}
	case 3:
		return w.hugeDemand(h, p)
	default:
		for range 1 + w.rng.IntN(4) {
			p[w.rng.IntN(len(p))] = byte(w.rng.Uint64())
		}
	}
	if _, err := w.guard.dec.Decode(p); readable(err) {
		return nil
	}
	return p
}

// readable reports whether a node might accept a packet for which the guard's decoder returned err.
// Some errors mean only that the guard lacks an earlier gossip row or a config epoch, which a node
// may have.
func readable(err error) bool {
	switch wire.ReasonOf(err) {
	case wire.ReasonNone, wire.ReasonUnknownEpoch, wire.ReasonUnknownVector, wire.ReasonLostBase, wire.ReasonStale:
		return true
	}
	return false
}

// hugeDemand returns an encoded gossip row whose demands add up to more than the protocol allows.
// It never uses a row from the receiver h itself, because h would conclude that a second process is
// using its name.
func (w *world) hugeDemand(h *host, p []byte) []byte {
	m, err := w.guard.dec.Decode(p)
	if err != nil || m.Row == nil || len(m.Row.Sections) == 0 || w.guard.dir.Name(m.Row.Node) == h.Name {
		return nil
	}
	e := w.guard.epochs[m.Row.Epoch]
	m.Row.Sections = slices.Clone(m.Row.Sections)
	s := &m.Row.Sections[0]
	s.Demand = slices.Clone(s.Demand)
	for k := range s.Demand {
		s.Demand[k] = ledger.MaxRate - ledger.MaxRate%ledger.DemandGrain
	}
	s.Ceiling = ledger.MaxRate
	m.Row.Seq++
	forged, _, err := wire.NewEncoder(e.Root, w.guard.dir, wire.NewVectors()).Row(m.Row, e)
	if err != nil || forged == nil || len(s.Demand) < 2 {
		return nil
	}
	return append([]byte(nil), forged...)
}
