//go:build race

package gossip

import "runtime"

// All timers of a synctest bubble share one context of the race detector, which crashes when two
// threads run due timers at once (golang/go#78156). The detector finds races on one thread too,
// because it tracks the happens-before order.
func init() { runtime.GOMAXPROCS(1) }
