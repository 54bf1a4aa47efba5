package steer

import "math"

// echoTicks is how many of its own rows a node remembers.
const echoTicks = 16

// ownHistory gives a node its own row as late as its peers have it. If each node put its newest row
// into the market, all whose traffic has just risen would expect the others to make room.
type ownHistory struct {
	rate  [echoTicks]float64
	delay [][]float64
	ticks int
}

// delayed records the node's own source, and sets its bid to that of some ticks ago.
// A route that went down or came back counts at once.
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
