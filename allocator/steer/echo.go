package steer

import "math"

// echoTicks is how many ticks of its own reports a node keeps.
const echoTicks = 16

// ownHistory keeps a node's recent traffic reports, so that the node can use its own report with
// the same delay with which gossip delivers it to the peers. If each node computed the equilibrium
// from its own newest report, every node whose traffic has just risen would expect the others to
// move their traffic away, although they have not yet seen the rise.
type ownHistory struct {
	rate  [echoTicks]float64
	delay [][]float64
	ticks int
}

// delayed records this node's current rate and route delays. It then replaces own.bid and own.Delay
// with the values from an earlier tick; stale is their age in ticks. A route that went down or came
// back is not delayed.
func (e *ownHistory) delayed(own *source, stale float64) {
	e.rate[e.ticks%echoTicks] = own.Rate
	copy(e.delay[e.ticks%echoTicks], own.Delay)
	then := max(0, e.ticks-int(min(math.Round(stale), echoTicks-1))) % echoTicks
	e.ticks++

	own.bid = e.rate[then]
	for j, d := range e.delay[then] {
		if finite(d) && finite(own.Delay[j]) {
			own.Delay[j] = d
		}
	}
}
