package ledger

import (
	"fmt"
	"strings"

	"github.com/subak-io/subak/allocator"
)

// amount formats a rate in thousands of micro-units, the resolution that the explored worlds use.
func amount(r allocator.Rate) string {
	if r%DemandGrain == 0 {
		return fmt.Sprint(int64(r / DemandGrain))
	}
	return fmt.Sprintf("%.3f", float64(r)/float64(DemandGrain))
}

func (w *smallWorld) nodeName(i NodeID) string { return w.dir.Name(i) }

func (w *smallWorld) epochName(id EpochID) string {
	if id == (EpochID{}) {
		return "none"
	}
	return fmt.Sprintf("%d.%d", id.Version, id.Hash)
}

// rowName formats node, incarnation and sequence number: a1.4 is the fourth row of a's first
// incarnation.
func (w *smallWorld) rowName(i NodeID, h Heard) string {
	return fmt.Sprintf("%s%d.%d", w.nodeName(i), h.Inc, h.Seq)
}

// rowText formats all fields of a row that the protocol rules read.
func (w *smallWorld) rowText(r *Row) string {
	var t strings.Builder
	fmt.Fprintf(&t, "[%s epoch %s", w.rowName(r.Node, Heard{Inc: r.Inc, Seq: r.Seq}), w.epochName(r.Epoch))
	if r.Acked {
		t.WriteString(" acked")
	}
	if r.Recovering {
		t.WriteString(" recovering")
	}
	for i := range r.Sections {
		s := &r.Sections[i]
		fmt.Fprintf(&t, "; ceiling %s, demand %s", amount(s.Ceiling), amount(s.Demand[0]))
		for _, o := range s.Loans {
			fmt.Fprintf(&t, "; lends %s %s", w.nodeName(o.To), amount(o.Amount))
		}
		for _, c := range s.Caps {
			fmt.Fprintf(&t, "; uses at most %s of rows of %s that had not heard %s", amount(c.Amount),
				w.nodeName(c.Lender), w.rowName(r.Node, Heard{Inc: r.Inc, Seq: c.Seq}))
		}
	}
	if len(r.Tagged) > 0 {
		fmt.Fprintf(&t, "; ballot %x", r.Tagged.Part(TagTakeover))
	}
	heard := 0
	for k, h := range r.Heard {
		if h.Inc == 0 {
			continue
		}
		if heard++; heard == 1 {
			t.WriteString("; heard")
		}
		if h.Seq == 0 {
			fmt.Fprintf(&t, " of incarnation %s%d", w.nodeName(NodeID(k)), h.Inc)
		} else {
			fmt.Fprintf(&t, " %s", w.rowName(NodeID(k), h))
		}
	}
	return t.String() + "]"
}

// moveText describes move m, which leads from state s to state n.
func (w *smallWorld) moveText(s, n *worldState, m move) string {
	node := w.nodeName(m.node)
	switch m.kind {
	case tick:
		return "one step of time passes"
	case publish, replace:
		text := fmt.Sprintf("%s, which wants %s, publishes %s", node, amount(w.wants[m.node][m.arg]), w.rowText(n.actors[m.node].l.last))
		if m.kind == replace {
			text += " (the newer of the waiting rows is lost)"
		}
		return text
	case settle:
		return fmt.Sprintf("%s, which wants %s, settles without publishing", node, amount(w.wants[m.node][m.arg]))
	case hear, hearRaw, hearCopy, hearTrial:
		r := s.deliveredRow(m)
		text := fmt.Sprintf("%s gets row %s", w.nodeName(m.to), w.rowName(r.Node, Heard{Inc: r.Inc, Seq: r.Seq}))
		switch m.kind {
		case hearRaw:
			text += " and stops before acting on it"
		case hearCopy:
			text += ", in the copy for it alone"
		case hearTrial:
			text += " and learns its epoch without adopting it"
		}
		return text
	case learn:
		return fmt.Sprintf("%s learns epoch %s", node, w.epochName(w.epochs[m.arg].ID))
	case leave:
		return node + " begins a planned stop"
	case crash:
		return node + "'s process dies"
	case reboot:
		l := n.actors[m.node].l
		return fmt.Sprintf("%s starts as %s%d under epoch %s", node, node, l.Incarnation(), w.epochName(l.Epoch().ID))
	case operate:
		return fmt.Sprintf("an operator makes epoch %s at %s", w.epochName(w.epochs[w.edits[m.arg].epoch].ID), node)
	}
	return "?"
}

// nodeText describes one process: its enforced rate and the state that determines it.
func (w *smallWorld) nodeText(s *worldState, i int) string {
	p := s.actors[i]
	if p == nil {
		return w.nodeName(NodeID(i)) + " is down"
	}
	l, now := p.l, w.clock(i, s.t)
	var t strings.Builder
	fmt.Fprintf(&t, "%s%d enforces %s", w.nodeName(NodeID(i)), l.Incarnation(), amount(w.enforced(s, i)))
	for _, st := range p.plane {
		if now < st.Until && !isLastStep(st) {
			fmt.Fprintf(&t, " (%s for %d more)", amount(st.Rate), st.Until-now)
		}
	}
	for _, b := range mirrorsOf(l).books {
		fmt.Fprintf(&t, ", ceiling %s", amount(b.ceiling))
		for j := range w.nodes {
			if out := outTo(b, NodeID(j), now); out > 0 {
				fmt.Fprintf(&t, ", lent %s at most %s", w.nodeName(NodeID(j)), amount(out))
			}
			if in := b.in[j]; in.amount > 0 && now < in.end {
				fmt.Fprintf(&t, ", uses %s of %s for %d more", amount(in.amount), w.nodeName(NodeID(j)), in.end-now)
			}
		}
	}
	fmt.Fprintf(&t, "; epoch %s", w.epochName(l.Epoch().ID))
	if l.chain.Acked() {
		t.WriteString(" acked")
	}
	if l.Active() != l.Epoch().ID {
		fmt.Fprintf(&t, ", active %s", w.epochName(l.Active()))
	}
	for _, f := range []struct {
		on   bool
		name string
	}{{l.incarnation.Quarantined(), "in quarantine"}, {!l.incarnation.Proved(), "not proved"}, {l.incarnation.Recovering(), "recovering"}} {
		if f.on {
			t.WriteString(", " + f.name)
		}
	}
	return t.String()
}

// trace replays moves from the initial state and describes each, up to the first violation of an
// invariant.
func (w *smallWorld) trace(path []move) string {
	var t strings.Builder
	fmt.Fprintf(&t, "world %q: %s\n", w.name, w.shows)
	fmt.Fprintf(&t, "amounts in thousands of micro-units; a1.4 is the fourth row of a's first incarnation\n")
	for _, e := range w.epochs {
		fmt.Fprintf(&t, "epoch %s:", w.epochName(e.ID))
		for k, m := range e.Roster {
			fmt.Fprintf(&t, " %s has %s;", w.nodeName(m.ID), amount(e.Budgets[0].Base[k]))
		}
		fmt.Fprintln(&t)
	}
	s := w.root()
	w.printState(&t, "at the start", &s)
	for k, m := range path {
		n, _, broken := w.applyMove(&s, m, nil)
		fmt.Fprintf(&t, "%2d. %s\n", k+1, w.moveText(&s, &n, m))
		w.printChanges(&t, &s, &n)
		s = n
		if broken == "" {
			broken = w.laws(&s)
		}
		if broken != "" {
			fmt.Fprintf(&t, "    BROKEN: %s\n", broken)
		}
	}
	w.printState(&t, "at the end", &s)
	return t.String()
}

func (w *smallWorld) printState(t *strings.Builder, when string, s *worldState) {
	fmt.Fprintf(t, "%s, %s of %s is enforced:\n", when, amount(w.sum(s)), amount(w.limit(s)))
	for i := range w.nodes {
		fmt.Fprintf(t, "    %s\n", w.nodeText(s, i))
	}
	for i := range w.nodes {
		for j := range w.nodes {
			for _, r := range s.mail[i][j] {
				if r != nil {
					fmt.Fprintf(t, "    on its way to %s: %s\n", w.nodeName(NodeID(j)), w.rowText(r))
				}
			}
		}
	}
}

func (w *smallWorld) printChanges(t *strings.Builder, s, n *worldState) {
	for i := range w.nodes {
		if before, after := w.nodeText(s, i), w.nodeText(n, i); before != after {
			fmt.Fprintf(t, "    %s\n", after)
		}
	}
}
