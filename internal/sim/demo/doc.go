// Package demo implements subak demo, which demonstrates Subak's guarantees with real processes and
// real requests.
//
// # The main demo
//
// [Run] shows that an origin that enforces nothing stays within the limit while a flood hits one of
// five nodes, and that visitors still get their pages. Five "subak run" child processes with
// uneven weights listen on 127.0.0.1 to 127.0.0.5 and share one budget of two classes. The origin
// is another child process. An open-loop load generator in this process follows a [script]. The
// verdict uses the counts of the generator, of the origin and of the nodes.
//
// A run can fail in three ways. The budget is broken if, in any phase and window w, the origin's
// arrivals or the nodes' admission counters exceed the bound: limit*(w+spread) + limit*burst + one
// request per bucket. The spread is the p99.9 of the time from generator to origin; slower arrivals
// are excluded. Requests of pages may wait for tokens, so they do not enter the spread and are never
// excluded. The pages are broken if clearly fewer arrive whole than one central limiter would serve
// from the same arrivals. The run is void (inconclusive) if, for example, the flood stayed below the
// limit, the kill had no effect, or requests were lost.
//
// Rates are float64 requests/s and affect only what is printed. Only one call of Run may be active
// per process. It leaves no goroutine, process or file behind. After a SIGKILL only its temporary
// directory remains, because the kernel kills the children.
//
// # The other demos
//
// [RunChanges] changes the limit, the classes and the membership of the same cluster under load.
//
// [RunTokens] (subak demo --tokens) shows Subak as a gateway: teams in three regions share one key
// of a language model provider, which limits requests and tokens per minute. A [Tour] shows team
// keys, spending limits and failover on real nodes. A [Workload] shows fairness and utilization,
// both on real nodes and for an hour in virtual time.
//
// # Files
//
//   - demo.go, script.go, run.go: options, the phases of the main demo, and the loop that runs
//     them.
//   - cluster.go, size.go: starting the processes, and scaling the load to the machine.
//   - watch.go, frame.go: polling the nodes, and the live view.
//   - result.go, void.go, table.go: the verdict and the printed result.
//   - pages.go: the visitors, and the comparison with the reference limiters.
//   - adapt.go: the last phase, in which the origin throttles.
//   - changes.go: RunChanges.
//   - tokens*.go: RunTokens.
package demo
