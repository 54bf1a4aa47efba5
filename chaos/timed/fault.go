package timed

import (
	"fmt"
	"time"
)

// FaultKind is the type of a [Fault]. The comments on the kinds refer to the fields of Fault: Who
// is the affected node, For is the fault's duration, and Arg is its size.
type FaultKind uint8

// The kinds of fault. Rates of packets are in parts per million.
const (
	// Loss drops Arg ppm of all packets, and Duplicates delivers Arg ppm twice. Late delays one
	// packet in ten by up to Arg ns. Jitter delays every packet by up to Arg ns, which reorders
	// them.
	Loss FaultKind = iota
	Duplicates
	Late
	Jitter
	// Split partitions the nodes whose bit is set in Arg from the others. OneWay drops only the
	// packets from those nodes to the others.
	Split
	OneWay
	// Link cuts the link between Who and With. Flap toggles that link every Arg ns. Deaf drops
	// all packets to Who, and Mute all packets from Who.
	Link
	Flap
	Deaf
	Mute
	// Slow makes Who handle packets and timers up to Arg ns late.
	Slow
	// Crash ends the process of Who, and a new one starts after For. Arg is a sum
	// of the flags below.
	Crash
	// DieInPublish crashes Who while it publishes its next gossip row. Fault.With selects the stage
	// of publishing: BeforeSave, AfterSave or HalfSent.
	DieInPublish
	// Pause stops Who's whole process, including its requests, like SIGSTOP or a suspended
	// machine. Arg is a sum of the flags below.
	Pause
	// Stall stops Who's decision loop while its data plane keeps running. If Arg is above 0, the
	// watchdog first runs Arg ns into the stall.
	Stall
	// Drift sets the rate of Who's clocks to 1 + Arg ppm. Wall makes its wall clock jump by Arg ms.
	Drift
	Wall
	// DiskFull makes every save at Who fail.
	DiskFull
	// Demand sets the load at node Who to Arg milli-units/s. Fault.With encodes the target as
	// 8*budget + class.
	Demand
	// Burst sends Who Arg simultaneous requests for each class of each budget.
	Burst
	// Freeze turns on the operator's kill switch for lending at Who.
	Freeze
	// Leave makes Who announce that it is leaving. Its process ends a second later, and a new
	// one starts after For.
	Leave
	// Poison sends Who a corrupt packet every Arg ns.
	Poison
	// Edit has an operator change the config at Who. Arg is the seed of the change.
	Edit
	// Batch sends Who simultaneous requests for Arg units, which may wait for tokens. Fault.With is
	// as for Demand.
	Batch
	// Delegate gives Who a proxy that takes Arg percent of the class With, which is numbered as for Batch.
	// If Arg is negative, the proxy also claims whole bursts.
	Delegate
	// Heal ends all faults and starts a recovery period of length For, at whose end recovery is
	// checked.
	Heal

	faultKinds
)

var faultNames = [faultKinds]string{
	"loss", "duplicates", "late", "jitter", "split", "one-way", "link", "flap", "deaf", "mute", "slow",
	"crash", "die-in-publish", "pause", "stall", "drift", "wall", "disk-full", "demand", "burst", "freeze", "leave", "poison", "edit",
	"batch", "delegate", "heal",
}

// String returns the kind's name in a schedule.
func (k FaultKind) String() string { return faultNames[k] }

// Flags of Crash.
const (
	LoseDisk = 1 << iota // the saved state is lost, if enough other nodes have theirs
	Reboot               // the machine's lease clock restarts
	SetBack              // the wall clock is set back by an hour
)

// Stages of DieInPublish.
const (
	BeforeSave = iota // during the write: the old state remains and the row is not sent
	AfterSave         // the state is saved but the row is not sent
	HalfSent          // every second peer gets the row
	dieStages
)

// Flags of Pause.
const (
	// CutDelivery makes the pause begin at the worst moment: just after the node has read the clock
	// for a received packet, and before it uses that reading. CutTurn does the same for an
	// iteration of the control loop.
	CutDelivery = 1 << iota
	CutTurn
	// InboxLost drops the packets that arrive during the pause instead of queuing them.
	InboxLost
	// CutGrant is CutDelivery for the next grant of tokens. After the pause, requests empty the node's
	// buckets before the control loop continues.
	CutGrant
)

// Fault is one element of a schedule.
type Fault struct {
	At   int64 // ns of true time
	For  int64 // ns
	Arg  int64
	Kind FaultKind
	Who  int16 // -1 for no particular node
	With int16
}

// String returns the fault as one line: time, kind, who, with, duration, size.
func (f Fault) String() string {
	return fmt.Sprintf("%s %s n%d %d %s %d", time.Duration(f.At), f.Kind, f.Who, f.With, time.Duration(f.For), f.Arg)
}
