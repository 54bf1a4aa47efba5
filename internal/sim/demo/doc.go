// Package demo shows, on real processes and real requests, what Subak promises:
// an origin that enforces nothing stays at its cap while a flood hits one of five
// nodes, and the capacity goes where the demand is.
//
// Five "subak run" children with uneven weights listen on 127.0.0.1 to 127.0.0.5 and share one
// budget of two classes. The origin is another child. An open-loop generator in this process
// follows a [script]. The verdict uses the counts of the generator, of the origin and of the
// nodes.
//
// A run can fail in two ways. The budget is broken if, in any phase and window w, the origin's
// arrivals or the nodes' admission counters exceed the bound: limit*(w+spread) + limit*burst +
// one request per bucket. The spread is the p99.9 of the time from generator to origin; slower
// arrivals are excluded. The run is void if it proves nothing, for example because the flood
// stayed below the limit, the kill had no effect, or requests were lost.
//
// Rates are float64 requests/s and affect only what is printed. Only one call of Run may be
// active per process. It leaves no goroutine, process or file behind. After a SIGKILL only its
// temporary directory remains, because the kernel kills the children.
package demo
