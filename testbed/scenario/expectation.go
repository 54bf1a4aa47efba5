package scenario

import (
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/testbed/evidence"
)

// Expectation is one entry of a scenario's claims: a bound that one measurement of the run must
// satisfy.
type Expectation struct {
	Kind ExpectationKind `yaml:"kind"`
	// Variant selects the run that is checked. Default subak.
	Variant VariantName `yaml:"variant" default:"subak"`
	// Phase restricts the check to one phase. Default the entire run.
	Phase string `yaml:"phase"`
	// Versus is the phase to compare with.
	Versus string `yaml:"versus"`
	// Than is the variant to compare with.
	Than VariantName `yaml:"than"`
	// Fault is the name of the fault that the expectation refers to.
	Fault string `yaml:"fault"`
	// Class and Nodes restrict the check to one class and to some nodes. Default all.
	Class string   `yaml:"class"`
	Nodes []string `yaml:"nodes"`
	// Within, P95, Least, Most and Count give the bound. Which of them apply depends on the kind,
	// and some kinds have a default.
	Within time.Duration  `yaml:"within" default:"0s"`
	P95    time.Duration  `yaml:"p95" default:"0s"`
	Least  config.Percent `yaml:"least" default:"0%"`
	Most   config.Percent `yaml:"most" default:"0%"`
	Count  int64          `yaml:"count" default:"0"`
	// Counter is a Prometheus counter, with labels as in the text format.
	Counter string `yaml:"counter"`
}

// ExpectationKind selects the measurement that an expectation checks.
type ExpectationKind string

// The kinds of expectation. Their comments refer to the fields of [Expectation]. An expectation
// fails if the event that it refers to did not happen.
const (
	// BoundKept expects that no time window of any length had more arrivals at the origin than the
	// limit in force allows.
	BoundKept ExpectationKind = "bound-kept"
	// BoundBroken expects that the arrivals at the origin exceeded the bound by at least the
	// percentage Least. It is for baseline variants.
	BoundBroken ExpectationKind = "bound-broken"
	// Served expects that running nodes admitted at least the percentage Least of the requests
	// offered to them. Class, Nodes and Phase select the requests.
	Served ExpectationKind = "served"
	// PagesWhole expects that the visitors get at least the percentage Least of the whole pages
	// that one central limiter would serve from the same arrivals, at the initial limit. Phase
	// selects the pages by their start.
	PagesWhole ExpectationKind = "pages-whole"
	// Simulated expects that real nodes admit nearly as many of Class's requests as an offline run
	// of the allocator on the same demand trace. The offline run allocates each cycle from the
	// previous cycle's demand. The real nodes may be up to Most percentage points lower.
	Simulated ExpectationKind = "simulated"
	// Used expects that each side of a partition serves at least the percentage Least of its demand
	// or of its nodes' bases (guaranteed capacity), whichever is smaller. The side's shares must
	// also add up to at least those bases. The check starts one lease term after the partition
	// begins.
	Used ExpectationKind = "used"
	// OwnBase expects that each of Nodes enforces at most its own base (guaranteed capacity),
	// starting one lease term after it is cut off.
	OwnBase ExpectationKind = "own-base"
	// Unseen expects that partitioned nodes stop counting each other as live within the duration
	// Within. The default is one term plus the time for propagation and sampling.
	Unseen ExpectationKind = "unseen"
	// Reconverged expects that, at most Within after Fault ends, all running nodes count each other
	// as live, and the percentage Least (default 99%) of the usable capacity is in use.
	Reconverged ExpectationKind = "reconverged"
	// Live expects that, at most Within after Fault ends, all running nodes count each other as
	// live.
	Live ExpectationKind = "live"
	// Digest expects that, at most Within after Fault ends, all nodes report the same view of the
	// cluster.
	Digest ExpectationKind = "digest"
	// Reaction expects that the mean reaction time to the demand steps is at most Within, and that
	// its 95th percentile is at most P95, unless P95 is 0.
	Reaction ExpectationKind = "reaction"
	// Silence expects that a running node under load never goes longer than Within without
	// admitting a request. After a restart, the node is allowed the time to become ready.
	Silence ExpectationKind = "silence"
	// Errors expects that at most Count requests to running nodes got no response or a status of
	// 500 or above.
	Errors ExpectationKind = "errors"
	// Steady expects that, during Phase, the share of each of Nodes stays within the percentage
	// Most of its median.
	Steady ExpectationKind = "steady"
	// Changes expects that, during Phase, the share of each of Nodes changes by more than 1% of its
	// base at most Count times.
	Changes ExpectationKind = "changes"
	// Latency expects that the p99 response time in Phase is at most Within or, if Versus is set,
	// at most Within above the p99 in the phase Versus.
	Latency ExpectationKind = "latency"
	// Ready expects that each node that Fault restarted is ready at most Within after its start.
	// The default allows the time that a restarted node must wait to be sure that its previous
	// process's capacity loans have ended.
	Ready ExpectationKind = "ready"
	// InForce expects that the change that Fault applied is in force at every node after at most
	// Within.
	InForce ExpectationKind = "in-force"
	// LeaveSeen expects that peers stop counting a node as live at most Within after Fault sends it
	// SIGTERM.
	LeaveSeen ExpectationKind = "leave-seen"
	// Exit expects that a node exits at most Within after Fault sends it SIGTERM.
	Exit ExpectationKind = "exit"
	// Reuse expects that other nodes use the capacity that a killed node had borrowed once the
	// lease term and its safety margin have passed, and not before.
	Reuse ExpectationKind = "reuse"
	// TakenOver checks the takeover of unreachable nodes' capacity. Each node's base (guaranteed
	// capacity) has a soft part, which a majority may take over, and a hard part, which it may not.
	// At most Within after Fault begins, each side must enforce the hard parts of its own nodes,
	// and a majority side also the soft parts of all nodes. From then on, each side must serve that
	// rate, to within 2% of the limit.
	TakenOver ExpectationKind = "taken-over"
	// BaseBack expects that the nodes that restart at the end of Fault first borrow the amount of
	// their bases (guaranteed capacity) from peers. They must regain the bases themselves after at
	// most Within.
	BaseBack ExpectationKind = "base-back"
	// OneShort expects that, during Phase, more than one node's base (guaranteed capacity) is never
	// missing from the sum of all shares for longer than Within.
	OneShort ExpectationKind = "one-short"
	// Refused expects that all invalid input that Fault sent was refused, and that none of it took
	// effect.
	Refused ExpectationKind = "refused"
	// Doctored expects that subak doctor reports no problem.
	Doctored ExpectationKind = "doctored"
	// CounterAtLeast expects that the sum of Counter over Nodes is at least Count.
	CounterAtLeast ExpectationKind = "counter-at-least"
	// Memory expects that the resident memory of every node stays at or below Count MB.
	Memory ExpectationKind = "memory"
	// CPU expects that no node uses more than the percentage Most of a core during Phase.
	CPU ExpectationKind = "cpu"
	// Gossip expects that no node sends more than Count bytes/s of gossip during Phase. If Count is
	// 0, the figure is only reported.
	Gossip ExpectationKind = "gossip"
	// Idle expects that at most the percentage Most of the limit is unused during Phase while
	// demand exceeds the limit.
	Idle ExpectationKind = "idle"
	// Faster expects that the mean latency of admitted requests in Phase is at most the percentage
	// Most of that in the variant Than.
	Faster ExpectationKind = "faster"
	// CapacityKept expects that no backend gets more than its capacity in any window of length
	// Within.
	CapacityKept ExpectationKind = "capacity-kept"
	// Ejected expects that the backends that Fault kills stop getting requests at most Within after
	// the fault begins, and get requests again after it ends.
	Ejected ExpectationKind = "ejected"
	// KeysAtHand expects that at least the percentage Least of key limit decisions do not wait for
	// another node.
	KeysAtHand ExpectationKind = "keys-at-hand"
	// KeysKept expects that no key is admitted more often than its limit allows over the run, and
	// that a key that stays within its limit is never refused.
	KeysKept ExpectationKind = "keys-kept"
)

// Choices lists the kinds.
func (ExpectationKind) Choices() []string { return choices(expectationKinds) }

// Of returns the variant whose run the expectation checks.
func (c *Expectation) Of() evidence.Variant { return evidence.Variant(c.Variant) }
