package rig

import "time"

// The CPU cost of each offered request, admitted request and gossip message in a run, including the
// clients, network and origin. The unit is one bare loopback HTTP request (see [MachineCapacity]).
// The figures come from the CPU time of the testbed scenarios steady, footprint and reaction, plus
// a margin for bursts. Gossip messages (rows) get the largest margin, because nodes send several
// per tick while demand changes.
const (
	perOffered  = 4
	perAdmitted = 6  // in addition to perOffered, for forwarding to the origin
	perRow      = 14 // for one gossip row sent from one node to another
)

// MachineWork is the load in the busiest second of a run. The testbed and the demo compare its Need
// with the measured [MachineCapacity], so that they do not mistake a slow or busy machine for a
// failure of Subak.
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
