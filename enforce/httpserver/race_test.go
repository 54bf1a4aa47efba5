//go:build race

package httpserver

import "runtime"

// Run on one thread. All timers of a synctest bubble share one context of the race detector, which
// crashes when two threads run due timers at once (golang/go#78156). The detector still finds races
// on one thread, because it tracks the happens-before order.
func init() { runtime.GOMAXPROCS(1) }
