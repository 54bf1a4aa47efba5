package scenario

import (
	"time"

	"github.com/subak-io/subak/internal/config"
)

// Fault is one scheduled action on the cluster: an injected failure, or an operator's action.
//
// For each fault, the runner records its period as an [evidence.Band], labeled with the fault's
// name. It also records the events listed in the comment of the fault's [FaultKind]. Each event's
// text starts with the fault's name.
type Fault struct {
	// Name is the unique name by which expectations refer to the fault. The default is its kind.
	Name string    `yaml:"name"`
	Kind FaultKind `yaml:"kind"`
	// In is the phase in which the fault begins. At is its offset from the start of that phase, or
	// from the start of the run if In is empty.
	In string        `yaml:"in"`
	At time.Duration `yaml:"at" default:"0s"`
	// For is the fault's duration. By default it lasts until the end of its phase, or of the run if
	// In is empty. One-off kinds have no duration.
	For time.Duration `yaml:"for" default:"0s"`
	// Through names the phase at whose end the fault ends. It is an alternative to For.
	Through string `yaml:"through"`
	// Nodes are the affected nodes. The default is all, for kinds that allow that.
	Nodes []string `yaml:"nodes"`
	// Groups are the sides of a partition. Nodes that are not listed form one more side.
	Groups [][]string `yaml:"groups"`
	// From and To are the ends of the affected links.
	From []string `yaml:"from"`
	To   []string `yaml:"to"`
	// CPU is the percentage of one core to which a slow node is limited.
	CPU config.Percent `yaml:"cpu" default:"0%"`
	// Signal is how a restart stops a node: kill (SIGKILL) or term (SIGTERM). Default term.
	Signal Signal `yaml:"signal" default:"term"`
	// Every is the interval between the restarts of two nodes in a rolling restart, or between two
	// steps of a key rotation. 0 means all at once.
	Every time.Duration `yaml:"every" default:"0s"`
	// Rest is how long a restarted node stays down. Default 0.
	Rest time.Duration `yaml:"rest" default:"0s"`
	// Via is the node that receives the operator's admin request. The default is the first running
	// node.
	Via string `yaml:"via"`
	// Edit is the configuration change of a fault of kind apply.
	Edit Edit `yaml:"edit"`
	// Poison lists the invalid inputs that a fault of kind poison sends.
	Poison []Poison `yaml:"poison"`
	// Class is the class of the endless request that a fault of kind stream opens.
	Class string `yaml:"class"`
}

// FaultKind selects the action of a fault.
type FaultKind string

// The kinds of fault. Their comments refer to the fields of [Fault]. One-off kinds take no
// duration; all others last for the duration For.
const (
	// Partition blocks all links between different Groups.
	Partition FaultKind = "partition"
	// Cut blocks the links between the nodes in From and those in To, in both directions.
	Cut FaultKind = "cut"
	// OneWay blocks the links from the nodes in From to those in To, in that direction only.
	OneWay FaultKind = "one-way"
	// Isolate blocks all links between each of Nodes and all other nodes.
	Isolate FaultKind = "isolate"
	// Kill sends SIGKILL to Nodes. They restart when the fault ends, unless it lasts until the end
	// of the run. Recorded events: kill, start, ready.
	Kill FaultKind = "kill"
	// Stop sends SIGTERM to Nodes. They restart when the fault ends, unless it lasts until the end
	// of the run. Recorded events: stop (when the signal is sent), exit, start, ready.
	Stop FaultKind = "stop"
	// Restart stops each of Nodes with Signal and starts it again after Rest, with the interval
	// Every between nodes. It is a one-off action whose recorded period ends when the last node
	// starts. Recorded events: kill or stop, exit, start, ready.
	Restart FaultKind = "restart"
	// Pause suspends Nodes with SIGSTOP, and resumes them when the fault ends.
	Pause FaultKind = "pause"
	// Slow limits each of Nodes to the percentage CPU of one core.
	Slow FaultKind = "slow"
	// Join is a one-off action that starts the absent Nodes and adds them to the membership roster.
	// Recorded events: start, apply, in-force, ready.
	Join FaultKind = "join"
	// Leave is a one-off action that removes Nodes from the membership roster and then stops them.
	// Recorded events: apply, in-force, stop, exit.
	Leave FaultKind = "leave"
	// Forget is a one-off action that removes the dead Nodes from the membership roster, as `subak
	// forget` does. Recorded events: apply, in-force.
	Forget FaultKind = "forget"
	// Apply is a one-off action that applies the configuration change Edit. Recorded events: apply,
	// in-force.
	Apply FaultKind = "apply"
	// Rotate replaces the gossip key in three rolling restarts, with the interval Every between
	// them: the first adds the new key, the second makes it primary, and the third removes the old
	// key. It is a one-off action whose recorded period ends with the last restart. Recorded
	// events: stop, exit, start, ready.
	Rotate FaultKind = "rotate"
	// PoisonKind is a one-off action that sends the invalid inputs listed in Poison. It records a
	// refused or accepted event for each.
	PoisonKind FaultKind = "poison"
	// Stream opens a request of Class with an endless response at each of Nodes, and closes it when
	// the fault ends. It records an exit event if the response is aborted earlier.
	Stream FaultKind = "stream"
	// Doctor is a one-off action that runs `subak doctor` for each of Nodes. It records a doctor
	// event with "ok" or the reported problems.
	Doctor FaultKind = "doctor"
	// LoseBackend makes the backends located at Nodes close every connection.
	LoseBackend FaultKind = "lose-backend"
	// LoseWorkers disables three of the four workers of each backend located at Nodes.
	LoseWorkers FaultKind = "lose-workers"
)

// Choices lists the kinds.
func (FaultKind) Choices() []string { return choices(faultKinds) }

// Signal selects how a node's process is stopped.
type Signal string

// The signals that stop a node.
const (
	SIGTERM Signal = "term"
	SIGKILL Signal = "kill"
)

// Choices lists the valid signals.
func (Signal) Choices() []string { return []string{string(SIGTERM), string(SIGKILL)} }

// Edit is a change to the cluster-wide configuration. Empty fields are left unchanged.
type Edit struct {
	Limit   config.Amount `yaml:"limit" default:"0/s"`
	Classes []Class       `yaml:"classes"`
}

// Poison is a kind of invalid input that the nodes must refuse.
type Poison string

// The kinds of invalid input.
const (
	// Garbage sends random bytes and nearly valid packets to the gossip port of every node. It
	// counts as refused if all nodes still respond.
	Garbage Poison = "garbage"
	// BrokenFile is a configuration with errors.
	BrokenFile Poison = "broken-file"
	// ForeignFile is a valid configuration of another cluster.
	ForeignFile Poison = "foreign-file"
	// OldFile is a configuration that was in force earlier and has been replaced.
	OldFile Poison = "old-file"
	// Conflict is two different edits applied at two nodes at once: one wins.
	Conflict Poison = "conflict"
)

// Choices lists the kinds of invalid input.
func (Poison) Choices() []string {
	return []string{string(Garbage), string(BrokenFile), string(ForeignFile), string(OldFile), string(Conflict)}
}
