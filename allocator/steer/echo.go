package steer

import "math"

// echoTicks is how many ticks of its own reports a node keeps.
const echoTicks = 16

// ownHistory delays a node's own report by as long as gossip delays it for the peers. If each node
// solved the market with its own newest report, every node whose traffic has just risen would
// expect the others to move away.
type ownHistory struct {
	rate  [echoTicks]float64
	delay [][]float64
	ticks int
}

// delayed records the node's own source, and replaces its bid and route delays by those of stale
// ticks ago. A route that went down or came back takes effect immediately.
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
