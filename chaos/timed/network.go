package timed

import "github.com/subak-io/subak/internal/sim/engine"

// rewire computes the network from the faults in force.
func (w *world) rewire() {
	n := engine.Network{Jitter: w.Setup.Jitter, Cut: w.blocked}
	w.cuts = w.cuts[:0]
	if w.Now >= w.recoveryEnd { // recovery periods have no background loss or duplication
		n.Loss, n.Duplicates = w.Setup.LossPPM, w.Setup.DuplicatePPM
	}
	for _, i := range w.active {
		f := w.schedule[i]
		switch f.Kind {
		case Loss:
			n.Loss = max(n.Loss, f.Arg)
		case Duplicates:
			n.Duplicates = max(n.Duplicates, f.Arg)
		case Late:
			n.Late = max(n.Late, f.Arg)
		case Jitter:
			n.Jitter = max(n.Jitter, f.Arg)
		case Split, OneWay, Link, Flap, Deaf, Mute:
			w.cuts = append(w.cuts, f)
		}
	}
	w.Net = n
}

// blocked reports whether a fault currently cuts the link from one node to another.
func (w *world) blocked(from, to int) bool {
	for i := range w.cuts {
		if w.cuts[i].cuts(from, to, w.Now) {
			return true
		}
	}
	return false
}

func (f *Fault) cuts(from, to int, now int64) bool {
	a, b := f.Arg>>from&1 == 1, f.Arg>>to&1 == 1
	who, with := int(f.Who), int(f.With)
	switch f.Kind {
	case Split:
		return a != b
	case OneWay:
		return a && !b
	case Deaf:
		return who == to
	case Mute:
		return who == from
	}
	down := f.Kind == Link || (now-f.At)/f.Arg%2 == 0
	outbound := who == from && with == to
	inbound := who == to && with == from
	return down && (outbound || inbound)
}
