// Package chaos has what the fault campaigns share: modes, runners, their results and
// counters, and the shrinking and telling of failing schedules.
//
// A [Runner] turns a seed and a [Mode] into a [Result], deterministically and in virtual
// time. Package schedule has no model of timing: any message ever sent may arrive anywhere
// at any step. Package timed has delays, loss and partitions.
//
// A campaign runs many seeds. It fails on a violation, and also if a required [Counter]
// stayed at zero, because then some fault was never tested.
//
// Times are in ns, and parts of the budget in ppm.
package chaos
