package schedule

import (
	"errors"
	"fmt"
	"strings"
)

// Kind is what an action does.
type Kind uint8

// The kinds of action. Node is whom it happens to.
const (
	// Publish: the process makes its cycle and sends a row. Arg is a sum of the
	// flags below. The row is known by the action's ID.
	Publish Kind = iota
	// Deliver: the row of action Ref arrives at Node, with the body of an epoch:
	// Arg is the ID of the action that made it, or one of the marks below.
	Deliver
	// Pass: Arg ns of true time pass.
	Pass
	// Wake: time passes until the process's ledger has something to do, at most
	// Arg ns, and it does that.
	Wake
	// Control: the process does what time allows; its data plane follows.
	Control
	// Demand of the process for budget Ref becomes Arg micro-units/s.
	Demand
	// Skew: the process's clock runs at 1 + Arg/1,000,000 from now on.
	Skew
	// Pause stops the process's control; its data plane goes on. Resume ends it.
	Pause
	Resume
	// Watchdog: the process's control stands still, and its watchdog enforces the
	// share that needs no peer, if that is safe by its clock.
	Watchdog
	// Crash ends the process.
	Crash
	// Hang makes the process a ghost: its control never comes back, its data plane
	// goes on, and its name may be started again.
	Hang
	// Lose deletes the disk of the name, whose process does not run.
	Lose
	// Fill makes the disk of the name refuse all writes; Empty ends that.
	Fill
	Empty
	// Start starts the name with the config of the epoch made by action Ref. Arg
	// seeds the details; odd: the wall clock was set back.
	Start
	// Amnesia starts the name as if for the first time, which is not true: the
	// operator forgot the flag.
	Amnesia
	// Edit: the operator changes the config at the process. Arg seeds the
	// details, Ref is a sum of the flags below.
	Edit
	// Freeze and Thaw are the operator's kill switch.
	Freeze
	Thaw
	// Heal: all faults end and everybody talks. It is the last action.
	Heal
	// Leave begins a planned stop of the process. It runs on until a Crash.
	Leave

	kindCount
)

// String returns the word for k in a schedule.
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
	LowerFirst   = 1 << iota // the data plane also follows the settlement before the row is made
	DieUnwritten             // crash after Publish, before state is written
	DieUnsent                // crash after state is written, before the row leaves
)

// Values of Arg in Deliver, in place of an epoch.
const (
	NoBody  = -1 // the row comes without any epoch's body
	OwnBody = -2 // with the body of the epoch it was published at
)

// Flags of Edit.
const (
	ForceOut   = 1 << iota // force out nodes that are really dead
	Roster                 // members join and leave
	Budgets                // budgets come and go
	OnTop                  // the version is above the adopted epoch's, not only the parent's
	DropForced             // forced members leave the roster
	Heavy                  // one member gets nearly everything
)

// leaves, added to a name in Action.Then, makes an edit leave it out.
const leaves = 128

// Action is one event of a schedule.
type Action struct {
	// ID is unique in a schedule and stays when others are taken out. Rows and
	// epochs are known by the ID of the action that made them. IDs start at 1;
	// epoch 0 is the first one.
	ID   int32
	Ref  int32
	Arg  int64
	Kind Kind
	Node uint8
	// Then is, for Deliver, a sum of the flags below. For Edit it is 1 + the node to add, or
	// leaves + the node to remove.
	Then uint8
}

// How a row is delivered.
const (
	thenControl = 1 << iota // then the process does what the news allows
	thenInstall             // then its data plane follows
	learnOnly               // the epoch is remembered and not adopted, as one on trial elsewhere
	copyForOne              // as a copy that carries only what the publisher heard of Node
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
