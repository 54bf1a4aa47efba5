// Package sim has what all of Subak's simulators share: random numbers, drifting clocks, failed
// checks, and a pool of workers. The packages below it are the simulators and
// the demo that the binary ships. The campaigns that search for faults are in chaos/, and the
// runs of real processes over an emulated network in testbed/; the binary links neither.
//
// Times are in ns. The types are not safe for concurrent use: a simulation is one goroutine.
package sim
