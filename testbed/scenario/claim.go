package scenario

import (
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/testbed/evidence"
)

// Expectation is one figure against one bound.
type Expectation struct {
	Kind ExpectationKind `yaml:"kind"`
	// Variant whose run it is about. Default subak.
	Variant VariantName `yaml:"variant" default:"subak"`
	// Phase it looks at. Default the whole run.
	Phase string `yaml:"phase"`
	// Versus is the phase to compare with.
	Versus string `yaml:"versus"`
	// Than is the variant to compare with.
	Than VariantName `yaml:"than"`
	// Fault it is about, by name.
	Fault string `yaml:"fault"`
	// Class and Nodes narrow it down. Default all.
	Class string   `yaml:"class"`
	Nodes []string `yaml:"nodes"`
	// Within, Least and Most are the bound. Some kinds have a default.
	Within time.Duration  `yaml:"within" default:"0s"`
	P95    time.Duration  `yaml:"p95" default:"0s"`
	Least  config.Percent `yaml:"least" default:"0%"`
	Most   config.Percent `yaml:"most" default:"0%"`
	Count  int64          `yaml:"count" default:"0"`
	// Counter is a Prometheus counter, with labels as in the text format.
	Counter string `yaml:"counter"`
}

// ExpectationKind is what is claimed.
type ExpectationKind string

// The kinds. A claim fails if the event that it is about did not happen.
const (
	// BoundKept: in no window of any length did more reach the origin than the
	// limit in force allows.
	BoundKept ExpectationKind = "bound-kept"
	// BoundBroken: it did, by Least at least. For baselines.
	BoundBroken ExpectationKind = "bound-broken"
	// Served: of what was offered to nodes that were up, at least Least was
	// admitted (Class, Nodes, Phase).
	Served ExpectationKind = "served"
	// Simulated: of what was offered of Class, at most Most less was admitted
	// than the allocation alone gives on the same trace, one cycle late.
	Simulated ExpectationKind = "simulated"
	// Used: while a fault cuts nodes off from each other, each side serves at
	// least Least of what it is offered or can reach, whichever is less, and
	// enforces at least its own base. From one term after the cut on.
	Used ExpectationKind = "used"
	// OwnBase: from one lease after the cut on, each of Nodes enforces at most its
	// own base.
	OwnBase ExpectationKind = "own-base"
	// Unseen: nodes that are cut off from each other stop counting each other
	// as live Within. Default the live window and a tick.
	Unseen ExpectationKind = "unseen"
	// Reconverged: Within after the end of Fault every node that is up sees all
	// others that are, and Least (default 99%) of what could be used is.
	Reconverged ExpectationKind = "reconverged"
	// Live: Within after the end of Fault every node that is up sees all others
	// that are.
	Live ExpectationKind = "live"
	// Digest: Within after the end of Fault the nodes have agreed on one view.
	Digest ExpectationKind = "digest"
	// Reaction: the mean of the timed demand steps is at most Within, their
	// 95th percentile at most P95 (0: not judged).
	Reaction ExpectationKind = "reaction"
	// Silence: a running node under load never goes longer than Within without admitting a
	// request. After a restart it is allowed the time to become ready.
	Silence ExpectationKind = "silence"
	// Errors: at most Count requests to nodes that were up had no answer or
	// one of 500 and above.
	Errors ExpectationKind = "errors"
	// Steady: at no time in Phase does the share of any of Nodes lie further
	// than Most from its median.
	Steady ExpectationKind = "steady"
	// Changes: in Phase the share of none of Nodes changes by more than 1% of
	// its base more than Count times.
	Changes ExpectationKind = "changes"
	// Latency: the 99th percentile of answers in Phase is at most Within; with
	// Versus, at most Within above that of the phase Versus.
	Latency ExpectationKind = "latency"
	// Ready: each node that Fault restarted is ready Within after its start. The default
	// allows for the quarantine and the proof.
	Ready ExpectationKind = "ready"
	// InForce: what Fault applied is in force at every node Within.
	InForce ExpectationKind = "in-force"
	// LeaveSeen: peers stop counting a node that Fault stops Within of the TERM.
	LeaveSeen ExpectationKind = "leave-seen"
	// Exit: a node that Fault stops has ended Within of the TERM.
	Exit ExpectationKind = "exit"
	// Reuse: what a killed node had borrowed is used by others after the term
	// and the guard, and not before.
	Reuse ExpectationKind = "reuse"
	// TakenOver: Within after Fault begins, each side enforces its hard parts, and a
	// majority all soft parts too. From then on it serves that, to 2% of the limit.
	TakenOver ExpectationKind = "taken-over"
	// BaseBack: the nodes that start at the end of Fault borrow as much as their bases,
	// and keep them from Within on.
	BaseBack ExpectationKind = "base-back"
	// OneShort: in Phase the shares never lack more than one base for longer than Within.
	OneShort ExpectationKind = "one-short"
	// Refused: everything that Fault sent was refused, and nothing came in force.
	Refused ExpectationKind = "refused"
	// Doctored: subak doctor finds nothing to complain of.
	Doctored ExpectationKind = "doctored"
	// CounterAtLeast: the counter's sum over Nodes is at least Count.
	CounterAtLeast ExpectationKind = "counter-at-least"
	// Memory: the resident memory of every node stays at or below Count MB.
	Memory ExpectationKind = "memory"
	// CPU: no node uses more than Most of a core in Phase.
	CPU ExpectationKind = "cpu"
	// Gossip: no node sends more than Count bytes/s in Phase (0: reported only).
	Gossip ExpectationKind = "gossip"
	// Idle: at most Most of the limit is left unused in Phase while more is
	// offered.
	Idle ExpectationKind = "idle"
	// Faster: the mean latency of admitted requests in Phase is at most Most of that of Than.
	Faster ExpectationKind = "faster"
	// CapacityKept: no backend gets more than its capacity in any window of length Within.
	CapacityKept ExpectationKind = "capacity-kept"
	// Ejected: the backends of Fault get no request from Within after its start until its end,
	// and get requests again afterwards.
	Ejected ExpectationKind = "ejected"
	// KeysAtHand: at least Least of the decisions on keys wait for no other node.
	KeysAtHand ExpectationKind = "keys-at-hand"
	// KeysKept: no key gets more than the windows of the run hold, and none within one is refused.
	KeysKept ExpectationKind = "keys-kept"
)

// Choices lists the kinds.
func (ExpectationKind) Choices() []string { return choices(expectationKinds) }

// Of is the variant that the claim is about.
func (c *Expectation) Of() evidence.Variant { return evidence.Variant(c.Variant) }
