package api

import (
	"fmt"
	"strings"
	"time"
)

// Idle is a part of a budget that the responding node and its live peers cannot use.
type Idle struct {
	Rate  float64   `json:"rate"`
	Cause Cause     `json:"cause"`
	Nodes []string  `json:"nodes"` // the nodes whose capacity is unusable
	Since time.Time `json:"since"` // never earlier than the responding node's start
	// Words summarizes the other fields, and Fix tells the operator what to do. All views show them
	// verbatim.
	Words string `json:"words"`
	Fix   string `json:"fix"`
	// Effect and State are parts of Words: what has become of the capacity, and the end of "NODE is ...".
	Effect, State string `json:"-"`
	// Remedy has the parts of Fix.
	Remedy Remedy `json:"-"`

	advice string // Fix without the advice on nodes that are gone
}

// Cause is a stable identifier of the reason why a node's capacity is not shared.
type Cause string

// The causes.
const (
	CauseDown     Cause = "down"     // the node went silent: dead or partitioned
	CauseStopped  Cause = "stopped"  // the node shut down cleanly
	CauseStopping Cause = "stopping" // the node is shutting down, and has given up its part
	CauseUnheard  Cause = "unheard"  // no message from the node has arrived since the responding node started
	CauseOneWay   Cause = "one_way"  // the peer's messages arrive, but it does not receive this node's
	CauseRefused  Cause = "refused"  // this node rejects the peer
	CauseStarting Cause = "starting" // the node has just started, and may not use its part of the budget yet
	CauseWithheld Cause = "withheld" // the node is frozen, or has no base after a restart; peers cannot tell which
	// The nodes' parts of the budget cannot increase until the node confirms a configuration
	// change.
	CauseChange Cause = "change"

	CauseUnconfirmed Cause = "unconfirmed" // the node started without saved state, and too few peers have confirmed it
	// The node cannot reach a majority, so it has given up the capacity that peers may take over,
	// or admits nothing at all.
	CauseNoMajority Cause = "no_majority"
)

// DownWords describes a node with [CauseDown], which may be running behind a partition.
const DownWords = "unreachable"

// Forget returns the advice for nodes that may be permanently gone.
func Forget(nodes []string) Remedy {
	return Remedy{Advice: "If permanently gone:", Command: "subak forget " + strings.Join(nodes, " ")}
}

// Advise replaces the advice to run subak forget with ifGone, for clusters in which that command is
// not possible.
func (i *Idle) Advise(ifGone Remedy) {
	ifGone.Advice = strings.TrimSuffix(i.advice+". "+ifGone.Advice, ". ")
	i.SetRemedy(ifGone)
}

// SetRemedy replaces all advice.
func (i *Idle) SetRemedy(r Remedy) { i.Remedy, i.Fix = r, r.Line() }

// phrases returns the end of "NODE is ..." and the advice for this cause.
func (c Cause) phrases() (state string, fix Remedy) {
	switch c {
	case CauseDown:
		return DownWords, Remedy{Advice: "Start NODE, or check the network: a node that is only cut off still serves its own part, and must not be forgotten"}
	case CauseStopped:
		return "stopped", Remedy{Advice: "Start NODE again; if it runs, subak status there says why it cannot join"}
	case CauseStopping:
		return "stopping", Remedy{Advice: "Start NODE again once it has stopped"}
	case CauseUnheard:
		return "missing", Remedy{Advice: "Start NODE, or run subak doctor there: no data has come since this node started"}
	case CauseOneWay:
		return "not receiving from this node", Remedy{Advice: "Run subak doctor on NODE: its address may have changed, or its gossip port may be closed for UDP or TCP"}
	case CauseRefused:
		return "not accepted by this node", Remedy{"To see why:", "subak members"}
	case CauseStarting:
		return "starting", Remedy{Advice: "This should take a few seconds. If it takes longer, run subak health on NODE"}
	case CauseWithheld:
		return "running, but sharing nothing", Remedy{Advice: "Run subak health on NODE to see why: it may be frozen, be starting, or have lost its saved state and wait for a change"}
	case CauseUnconfirmed:
		return "not confirmed", Remedy{Advice: "A node without saved state needs more than half of all nodes to confirm it, and other such nodes cannot. " +
			"Start the missing nodes. If half or more are new, leave them running and apply the old file, then the new one, both with --revert"}
	case CauseNoMajority:
		return "cut off from a majority", Remedy{Advice: "The majority, if there is one, uses the part that is given up. It comes back about a term after NODE reaches most nodes again"}
	case CauseChange:
		return "delaying a change", Remedy{"To see what it waits for:", "subak change"}
	}
	return string(c), Remedy{}
}

// Describe fills Words, Fix and their parts from the other fields.
func (i *Idle) Describe(unit string, now time.Time) {
	state, fix := i.Cause.phrases()
	i.Effect, i.State = i.Cause.effect(), state
	i.describe(unit, now)
	fix.Advice = strings.ReplaceAll(fix.Advice, "NODE", i.Who())
	i.advice = fix.Advice
	i.SetRemedy(fix)
	if i.Cause.Silent() || i.Cause == CauseStopped {
		i.Advise(Forget(i.Nodes))
	}
}

const idle = "idle"

// effect says what has become of the capacity. It is called idle only if no node can be using it.
func (c Cause) effect() string {
	switch c {
	case CauseDown, CauseUnheard, CauseOneWay, CauseRefused:
		return "out of reach"
	case CauseWithheld:
		return "not shared"
	case CauseNoMajority:
		return "given up"
	default:
		return idle
	}
}

// MayBeInUse reports whether another node may be using the capacity.
func (c Cause) MayBeInUse() bool { return c.effect() != idle }

func (i *Idle) describe(unit string, now time.Time) {
	i.Words = fmt.Sprintf("%s %s: %s since %s", RateWords(i.Rate, unit), i.Effect, i.Clause(), TimeWords(i.Since, now))
}

// Who names the nodes.
func (i *Idle) Who() string { return strings.Join(Abbreviate(i.Nodes, 8), ", ") }

// Clause names the nodes and their state, as in "ams is unreachable".
func (i *Idle) Clause() string {
	if len(i.Nodes) > 1 {
		return i.Who() + " are " + i.State
	}
	return i.Who() + " is " + i.State
}

// IdleRate is the total idle capacity.
func (b *Budget) IdleRate() (sum float64) {
	for i := range b.Idle {
		sum += b.Idle[i].Rate
	}
	return sum
}

// Absence returns why a listed member is not live, or "" if it is. live is the age above which a
// peer's last gossip message is ignored.
func (m *Member) Absence(live time.Duration) Cause {
	switch {
	case m.Live || m.Self || !m.Listed:
		return ""
	case m.Refused != "":
		return CauseRefused
	case m.Gossip == "left":
		return CauseStopped
	case m.Provisional && m.Gossip == "alive":
		return CauseStarting
	case m.AgeMillis < 0:
		return CauseUnheard
	// Recent messages from a member that is not live mean that the link works in one direction
	// only. Use half the maximum age, because a dead node stops being live shortly before its last
	// message reaches that age.
	case m.AgeMillis < float64(live.Milliseconds())/2:
		return CauseOneWay
	}
	return CauseDown
}
