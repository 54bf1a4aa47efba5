package rig

import "time"

// This part keeps a slow or busy machine from changing the verdicts of the testbed
// and the demo. It raises the priority of the measured processes, measures the machine's
// capacity, and says how much of it a run needs.
//
// Work is counted in bare requests: one HTTP request and its answer over loopback,
// between Go's own client and server.

// The cost of a run in bare requests, with its clients, network and origin. The figures
// come from the CPU time of the scenarios steady, footprint and reaction, plus a margin
// for bursts. Rows get the largest margin, as nodes send several per tick while demand
// changes.
const (
	perOffered  = 4
	perAdmitted = 6  // on top of that, for the way to the origin
	perRow      = 14 // from one node to another
)

// MachineWork is the busiest second of a run.
type MachineWork struct {
	Offered, Admitted int64 // requests
	Nodes             int
	Tick              time.Duration
}

// Need returns the bare requests a second that a machine must carry for w.
func (w MachineWork) Need() int64 {
	rows := int64(w.Nodes*(w.Nodes-1)) * int64(time.Second) / int64(w.Tick)
	return perOffered*w.Offered + perAdmitted*w.Admitted + perRow*rows
}
