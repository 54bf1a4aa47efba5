package schedule

import (
	"errors"
	"fmt"
	"strings"
)

// Kind is the type of an [Action].
type Kind uint8

// The kinds of action. Action.Node is the affected node.
const (
	// Publish makes the process run one control cycle and send a gossip row. Arg is a sum of the
	// flags below. The action's ID identifies the row.
	Publish Kind = iota
	// Deliver delivers to Node the gossip row that the action with ID Ref published, together with
	// the body of a config epoch. Arg selects that epoch: the ID of the action that created it, or
	// NoBody or OwnBody.
	Deliver
	// Pass advances simulated time by Arg ns.
	Pass
	// Wake advances time to the next deadline of the process's ledger, if that is at most Arg ns
	// away, and runs the ledger's control step.
	Wake
	// Control runs the ledger's control step, and installs the resulting rates in the data plane.
	Control
	// Demand sets the process's demand for budget Ref to Arg micro-units/s.
	Demand
	// Skew sets the rate of the process's clock to 1 + Arg/1,000,000.
	Skew
	// Pause stops the process's control loop, while its data plane keeps running. Resume ends the
	// pause.
	Pause
	Resume
	// Watchdog stalls the process's control loop and runs its watchdog. The watchdog switches the
	// process to its fallback share, which needs no peer, if enough time has passed by the
	// process's clock for that to be safe.
	Watchdog
	// Crash ends the process.
	Crash
	// Hang turns the process into a ghost: its control loop never resumes, its data plane keeps
	// running, and another process may start under its name.
	Hang
	// Lose deletes the disk of a stopped node.
	Lose
	// Fill makes the node's disk reject all writes, until Empty.
	Fill
	Empty
	// Start, if Then is 1, follows the stop so closely that it may be a quick restart.
	// It starts the node with the configuration of the epoch that action Ref created. Arg seeds
	// the random details; an odd Arg sets the wall clock back.
	Start
	// Amnesia restarts the node as if for the first time, as when the operator has left the
	// bootstrap flag on.
	Amnesia
	// Edit changes the configuration at the process. Arg seeds the random details, and Ref is a sum
	// of the flags below.
	Edit
	// Freeze and Thaw turn the operator's kill switch for lending on and off.
	Freeze
	Thaw
	// Heal ends all faults and lets all nodes gossip. It is always the last action.
	Heal
	// Leave begins a graceful stop of the process, which keeps running until a Crash.
	Leave

	kindCount
)

// String returns the name of k in a printed schedule.
func (k Kind) String() string {
	if k >= kindCount {
		return "unknown"
	}
	return [kindCount]string{
		Publish: "publish", Deliver: "deliver", Pass: "pass", Wake: "wake", Control: "control", Demand: "demand",
		Skew: "skew", Pause: "pause", Resume: "resume", Watchdog: "watchdog", Crash: "crash", Hang: "hang",
		Lose: "lose", Fill: "fill", Empty: "empty", Start: "start", Amnesia: "amnesia", Edit: "edit",
		Freeze: "freeze", Thaw: "thaw", Heal: "heal", Leave: "leave",
	}[k]
}

// Flags of Publish.
const (
	LowerFirst   = 1 << iota // install the new rates in the data plane before the row is built, as well as after
	DieUnwritten             // crash after Publish, before state is written
	DieUnsent                // crash after state is written, before the row is sent
)

// Values of Arg in Deliver, in place of an epoch.
const (
	NoBody  = -1 // the row arrives without the body of any epoch
	OwnBody = -2 // the row arrives with the body of the epoch under which it was published
)

// Flags of Edit.
const (
	ForceOut   = 1 << iota // force out nodes that are really dead
	Roster                 // members join and leave
	Budgets                // budgets are added and removed
	OnTop                  // give the edit a version above that of the newest adopted epoch, not only above its parent's
	DropForced             // forced-out members are also removed from the roster
	Heavy                  // one member gets nearly the entire budget
	Amend                  // start from the budgets of the adopted epoch instead of the parent's, and change little
)

// leaves is an offset in Action.Then: an Edit with Then = leaves + n removes node n from the
// roster.
const leaves = 128

// Action is one event of a schedule.
type Action struct {
	// ID is unique within a schedule, and does not change when other actions are removed. Rows and
	// epochs are identified by the ID of the action that created them. IDs start at 1; the initial
	// epoch has the ID 0.
	ID   int32
	Ref  int32
	Arg  int64
	Kind Kind
	Node uint8
	// Then holds options. For Deliver it is a sum of the flags below. For Edit, 1 + n adds node n
	// to the roster, and leaves + n removes node n.
	Then uint8
}

// Flags of Deliver, in Action.Then.
const (
	thenControl = 1 << iota // run the ledger's control step after the delivery
	thenInstall             // install the ledger's rates in the data plane after the delivery
	learnOnly               // store the epoch without adopting it, like an epoch on trial at a canary
	copyForOne              // deliver a per-peer copy, which carries only the publisher's acknowledgement of Node
)

// String returns the action as one line: ID, kind, node, ref, arg, then.
func (a Action) String() string {
	return fmt.Sprintf("%d %s n%d %d %d %d", a.ID, a.Kind, a.Node, a.Ref, a.Arg, a.Then)
}

// Parse reads what [chaos.Format] wrote. Empty lines and lines that start with # are
// skipped. The error names the line.
func Parse(text string) (schedule []Action, err error) {
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		var a Action
		var kind string
		_, err := fmt.Sscanf(line+"\n", "%d %s n%d %d %d %d\n", &a.ID, &kind, &a.Node, &a.Ref, &a.Arg, &a.Then)
		for ; err == nil && a.Kind.String() != kind; a.Kind++ {
			if a.Kind == kindCount {
				err = errors.New("unknown kind")
			}
		}
		if err != nil {
			return nil, fmt.Errorf("line %d, %q, is not the six fields of an action: %w", i+1, line, err)
		}
		schedule = append(schedule, a)
	}
	return schedule, nil
}
