package rig

import "time"

// The CPU cost of a run, including its clients, network and origin, in bare requests (see
// [MachineCapacity]). The figures come from the CPU time of the testbed scenarios steady, footprint
// and reaction, plus a margin for bursts. Gossip rows get the largest margin, because nodes send
// several per tick while demand changes.
const (
	perOffered  = 4
	perAdmitted = 6  // in addition to perOffered, for forwarding to the origin
	perRow      = 14 // for one gossip row sent from one node to another
)

// MachineWork is the load in the busiest second of a run. Comparing its Need with the
// [MachineCapacity] keeps a slow or busy machine from changing the verdicts of the testbed and the
// demo.
type MachineWork struct {
	Offered, Admitted int64 // requests
	Nodes             int
	Tick              time.Duration
}

// Need returns the machine capacity that w requires, in bare requests per second; see
// [MachineCapacity].
func (w MachineWork) Need() int64 {
	rows := int64(w.Nodes*(w.Nodes-1)) * int64(time.Second) / int64(w.Tick)
	return perOffered*w.Offered + perAdmitted*w.Admitted + perRow*rows
}
