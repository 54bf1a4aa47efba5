// Package demo has the parts of subak demo: the file of its drill, and the demos that run real processes.
//
// Without flags, subak demo passes [File] to package drill.
//
// [Keep] (subak demo --keep) runs five "subak run" child processes with uneven weights on 127.0.0.1 to
// 127.0.0.5, so that their dashboards can be explored. They share one budget of two classes. The origin is
// another child process. An open-loop load generator in this process follows a [script].
//
// [RunChanges] changes the limit, the classes and the membership of the same cluster under load. It fails
// if, in any window w, the origin's arrivals exceed the bound: limit*(w+spread) + limit*burst + one request
// per bucket. The spread is the p99.9 of the time from generator to origin; slower arrivals are excluded.
//
// Rates are float64 requests/s and affect only what is printed. Only one demo may be active per process. It
// leaves no goroutine, process or file behind. After a SIGKILL only its temporary directory remains,
// because the kernel kills the children.
//
// [RunTokens] (subak demo --tokens) shows Subak as a gateway: teams in three regions share one key
// of a language model provider, which limits requests and tokens per minute. A [Tour] shows team
// keys, spending limits and failover on real nodes. A [Workload] shows fairness and utilization,
// both on real nodes and for an hour in virtual time.
//
// # Files
//
//   - demo.go, script.go: options, the cluster and its load.
//   - cluster.go, size.go: starting the processes, and scaling the load to the machine.
//   - measure.go: what the origin saw, and its formatting.
//   - changes.go: RunChanges.
//   - tokens*.go: RunTokens.
package demo
