package timed

import "github.com/subak-io/subak/internal/sim/engine"

// rewire computes the network from the faults in force.
func (w *world) rewire() {
	n := engine.Network{Jitter: w.Setup.Jitter, Cut: w.blocked}
	w.cuts = w.cuts[:0]
	if w.Now >= w.quietEnd { // quiet times have no faults at all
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
			n.Late = max(n.Late, min(f.Arg, lateMost))
		case Jitter:
			n.Jitter = max(n.Jitter, min(f.Arg, lateMost))
		case Split, OneWay, Link, Flap, Deaf, Mute:
			w.cuts = append(w.cuts, f)
		}
	}
	w.Net = n
}

// blocked reports whether a fault currently cuts the link from one node to another.
func (w *world) blocked(from, to int) bool {
	for i := range w.cuts {
		c := &w.cuts[i]
		a, b := c.Arg>>from&1 == 1, c.Arg>>to&1 == 1
		switch c.Kind {
		case Split:
			if a != b {
				return true
			}
		case OneWay:
			if a && !b {
				return true
			}
		case Flap:
			if (w.Now-c.At)/max(c.Arg, 1)%2 == 1 {
				continue
			}
			fallthrough
		case Link:
			if int(c.Who) == from && int(c.With) == to || int(c.Who) == to && int(c.With) == from {
				return true
			}
		case Deaf:
			if int(c.Who) == to {
				return true
			}
		case Mute:
			if int(c.Who) == from {
				return true
			}
		}
	}
	return false
}
