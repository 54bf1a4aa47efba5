package timed

import (
	"fmt"
	"strings"
	"time"

	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/sim/engine"
)

func (w *world) noteFault(what string, f Fault) {
	if w.Log != nil {
		w.Log(fmt.Sprintf("%s %s: %s", time.Duration(w.Now), what, f))
	}
}

// noteRow logs a gossip row that h receives.
func (h *host) noteRow(p engine.Packet) {
	w := h.w
	if w.Log == nil {
		return
	}
	head, err := wire.Peek(p.Data)
	if err != nil || head.Kind != wire.KindRow {
		h.Logf("takes a packet of kind %v from %s (%v)", head.Kind, p.From.Name, err)
		return
	}
	m, err := w.reader.dec.Decode(p.Data)
	if err != nil || m.Row == nil {
		h.Logf("takes a row (%d,%d) from %s: %v", head.Inc, head.Seq, p.From.Name, err)
		return
	}
	var b strings.Builder
	if id, ok := w.reader.dir.Lookup(h.Name); ok && int(id) < len(m.Row.Heard) {
		fmt.Fprintf(&b, " heard (%d,%d)", m.Row.Heard[id].Inc, m.Row.Heard[id].Seq)
	}
	fmt.Fprintf(&b, " epoch %v acked %v", m.Row.Epoch, m.Row.Acked)
	for i, s := range m.Row.Sections {
		fmt.Fprintf(&b, " [%d: ceiling %d demand %d loans %v caps %v]", i, s.Ceiling, s.Demand, s.Loans, s.Caps)
	}
	h.Logf("takes the row (%d,%d) of %s:%s", head.Inc, head.Seq, p.From.Name, b.String())
}
