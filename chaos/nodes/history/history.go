// Package history records the responses that a cluster's clients and operator received, and checks
// them against the documented guarantees.
//
// Its API may change at any time.
//
// A [History] has two sources. The responses come from the product: decisions, counts, bills and
// alarms. The [Event] values come from the test harness that injected the faults. Whether a copy of
// some state has survived is computed from the events alone (faults.go), so the product's own
// reports cannot justify a loss.
//
// The package is pure, and imports no product code. It works the same for nodes in virtual time and
// for real processes.
package history

import (
	"fmt"
	"math/bits"
	"strings"
	"time"
)

// Mode is the value of membership.without_majority.
type Mode string

// The values of membership.without_majority.
const (
	Refuse  Mode = "refuse"
	Regroup Mode = "regroup"
	Witness Mode = "witness"
)

// Setup is the part of a cluster's configuration that the guarantees depend on.
type Setup struct {
	Nodes int  // the number of machines; scaling may take some of them out of the cluster
	Auto  bool // "nodes: auto" instead of a fixed list
	Mode  Mode
	Disks bool
	// Skew is how far the wall clock of SkewedMachine is ahead, throughout the run.
	Skew time.Duration
}

// SkewedMachine is the machine whose clock may be wrong.
const SkewedMachine = 1

// All returns the set of all machines.
func (s Setup) All() Set { return 1<<s.Nodes - 1 }

// Set is a set of machines. Bit 0 is machine a.
type Set uint8

// One returns the set of one machine.
func One(machine int) Set { return 1 << machine }

// Name returns the name of a machine's node.
func Name(machine int) string { return string(rune('a' + machine)) }

// Has reports whether the machine is in the set.
func (s Set) Has(machine int) bool { return s&One(machine) != 0 }

// Len returns the number of machines.
func (s Set) Len() int { return bits.OnesCount8(uint8(s)) }

// Each yields the machines in order.
func (s Set) Each(yield func(int) bool) {
	for machine := range bits.Len8(uint8(s)) {
		if s.Has(machine) && !yield(machine) {
			return
		}
	}
}

func (s Set) String() string {
	var names []string
	for machine := range s.Each {
		names = append(names, Name(machine))
	}
	return strings.Join(names, ",")
}

// Limit names the one limit that a request is subject to.
type Limit string

// The limits of the workload.
const (
	Rate      Limit = "rate"      // a budget of RatePerSecond, with a burst of one second
	Allowance Limit = "allowance" // a budget's monthly allowance
	Plain     Limit = "plain"     // a monthly key limit that keys soon exhaust
	Large     Limit = "large"     // a monthly key limit that is rarely exhausted; the operator blocks some of its keys
	Strict    Limit = "strict"    // a strict monthly key limit
	Sliding   Limit = "sliding"   // a strict sliding window of SlidingPeriod
	Dollars   Limit = "dollars"   // a monthly key limit in dollars; each call costs $1, far above its estimate
	Leased    Limit = "leased"    // a monthly key limit so large that the key's owner leases tokens to other nodes
	Called    Limit = "called"    // a large monthly limit at the limit API, whose clients retry at another node
	Held      Limit = "held"      // the same, but each call takes a [Hold]
	Slots     Limit = "slots"     // a limit on concurrent requests, each of which takes SlotTime at the backend
	Login     Limit = "login"     // a limit on failed logins, with a ban that outlasts the run
	Batch     Limit = "batch"     // no limit: the request starts a batch, whose ID is the key
	Poll      Limit = "poll"      // no limit: the request fetches a finished batch, which costs $1
)

// Invoiced returns the limits whose monthly usage the operator exports.
func Invoiced() []Limit { return []Limit{Plain, Large, Strict, Dollars, Leased, Called, Held} }

// RatePerSecond is the limit of the budget Rate.
const RatePerSecond = 6

// Amount returns how much a key, or the allowance, may use per month (per SlidingPeriod for
// Sliding, at a time for Slots, and before a ban for Login).
func (l Limit) Amount() int {
	switch l {
	case Allowance:
		return 80
	case Plain:
		return 18
	case Large:
		return 480
	case Strict:
		return 10
	case Sliding:
		return 4
	case Dollars:
		return 6
	case Slots, Login:
		return 2
	default:
		return 1_000_000
	}
}

// Small reports whether the limit is a monthly key limit of at most 500. For those, the
// documentation guarantees that no node holds spare tokens, so "subak key show" is exact.
func (l Limit) Small() bool { return l == Plain || l == Large || l == Strict || l == Dollars }

// Span is the interval from sending a request to its response or failure. If the operation took
// effect, it did so in this interval.
type Span struct{ Sent, Done time.Time }

func (s Span) overlaps(other Span) bool {
	return !s.Sent.After(other.Done) && !other.Sent.After(s.Done)
}

// Outcome is the result of a request, as the client observed it.
type Outcome string

// The possible outcomes of a request.
const (
	Admitted Outcome = "admitted"
	Refused  Outcome = "refused"
	Unknown  Outcome = "no answer" // the request may still have been counted
)

// Request is a client's request that reached a node.
type Request struct {
	Span
	Node       int
	Limit      Limit
	Key        string
	Outcome    Outcome
	Cause      string // set only for a refusal
	RetryAfter time.Duration
	// Call is the same for all attempts of one call that a client retries, and otherwise empty.
	Call string
}

// The costs of a call under the limit [Held].
const (
	HoldEstimate = 10
	HoldCost     = 1
)

// Hold is a call under the limit [Held] that was charged HoldEstimate, and the client's attempts to
// settle it at HoldCost before it expires.
type Hold struct {
	Request
	Settling Span
	// Result is Admitted if a node settled the hold, Refused if the hold had ended without the
	// client's doing, and Unknown if an attempt without a response may have settled it.
	Result Outcome
}

// Reading is a key's usage, as reported by "subak key show".
type Reading struct {
	Span
	Node  int
	Limit Limit
	Key   string
	Used  float64 // at most the limit's amount
}

// Override records one "subak key block" or "subak key unset" for a key of the limit [Large].
type Override struct {
	Span
	Node  int
	Key   string
	Block bool
	// Confirmed holds the nodes that have applied the override, according to the response. It is
	// empty if there was no response.
	Confirmed Set
	// Unanswered is true if the request timed out. A paused node still applies the override when it
	// resumes.
	Unanswered bool
}

// Bill is the usage of the current month, as reported by "subak usage".
type Bill struct {
	Span
	Node     int
	Complete bool
	Missing  []Span // the times whose calls an incomplete bill may lack
	// Calls and USD cover the requests under the limit [Dollars], and BatchUSD the batches.
	Calls         int
	USD, BatchUSD float64
	Note          string
}

// Export is one key's usage in a month, as reported by "subak key usage".
type Export struct {
	Span
	Node    int
	Limit   Limit
	Key     string
	Month   time.Time // the start of the month
	AtLeast float64   // in requests or dollars
	Exact   bool
	Missing []Span // the times whose usage an inexact export may lack
	Note    string
}

// Loss is an entry of "subak loss list" at one node.
type Loss struct {
	Seen     time.Time
	Node     int
	ID, Kind string
	Covers   Span // the time whose records may be missing; Sent is zero if the start is unknown
	Cause    string
	// Lasting is true if the loss still raised the alarm when the cluster had settled, and the
	// operator had waited for it to close.
	Lasting bool
}

// Event is a fault or action applied to the cluster, or an observation by its operator.
type Event struct {
	At    time.Time
	Kind  EventKind
	Nodes Set
	Note  string
}

// EventKind says what happened to the nodes of an [Event].
type EventKind string

// Kinds of event for faults and actions applied to the cluster.
const (
	Started      EventKind = "started"
	Stopping     EventKind = "got SIGTERM"
	Stopped      EventKind = "stopped"
	Killed       EventKind = "killed"
	Paused       EventKind = "paused"
	Separated    EventKind = "separated"  // cut off from the other nodes in one or both directions
	Rejoined     EventKind = "rejoined"   // ends a pause or a separation
	ScaledIn     EventKind = "scaled in"  // the stopped nodes are no longer expected to return
	ScaledOut    EventKind = "scaled out" // the nodes are about to start and join
	DiskFull     EventKind = "disk full"  // until the episode ends or the node stops
	Replaced     EventKind = "replaced"   // the nodes are about to be killed, and to start with new names and addresses
	DiskLost     EventKind = "disk lost"
	DiskOld      EventKind = "disk replaced by an old copy"
	DiskDamaged  EventKind = "disk damaged"
	FoundedAgain EventKind = "founded again" // the operator discarded the cluster's state and bootstrapped it again
	Noted        EventKind = "note"          // informational; ignored by the checks
)

// Kinds of event for the operator's observations.
const (
	Ready          EventKind = "ready"
	Settled        EventKind = "settled"    // all faults have ended, and all nodes have been ready together for a while
	Stuck          EventKind = "stuck"      // all faults have ended, but the cluster did not settle in time
	LossAlarm      EventKind = "alarm loss" // in the status of these nodes
	SnapshotFailed EventKind = "snapshot failed"
	NoClockAlarm   EventKind = "no node raises the alarm clock"
	CauseNotNamed  EventKind = "cause not named" // by the status of these sick nodes
	ExportFailed   EventKind = "export failed"
	LossAccepted   EventKind = "loss accepted" // by the operator
)

// Restore records when a snapshot with no absent parts was saved, and when it was successfully
// restored.
type Restore struct{ Saved, Restored Span }

// Measurement is the percentage of a flooded budget that the members admitted together.
type Measurement struct {
	Span
	Members, Sick Set
	Percent       int
}

// History is the complete record of one run. Each list is in order of completion.
type History struct {
	Setup
	Events       []Event
	Requests     []Request
	Readings     []Reading
	Overrides    []Override
	Holds        []Hold
	Bills        []Bill
	Exports      []Export
	Losses       []Loss
	Restores     []Restore
	Measurements []Measurement
	// Served holds the time of each call that the model provider served.
	Served []time.Time
	// Stalls are pauses of real processes that were observed from outside, and not planned.
	Stalls []Span
}

// Violation is a broken guarantee.
type Violation struct {
	// Rule is the short name of the violated guarantee. It contains no details of the run.
	Rule   string
	At     time.Time
	Limit  Limit // with Key, it selects the operations that Explain shows
	Key    string
	Detail string
}

func (v *Violation) String() string { return fmt.Sprintf("%s: %s", v.Rule, v.Detail) }

// Check returns the first violation of each rule.
func (h *History) Check() []Violation {
	c := &checker{History: h, faults: newFaults(h)}
	c.checkService()
	c.checkRate()
	c.checkMachines()
	c.checkCounts()
	c.checkSliding()
	c.checkBlocks()
	c.checkSlots()
	c.checkHolds()
	c.checkBans()
	c.checkBills()
	c.checkExports()
	c.checkAlarms()
	return c.found
}

type checker struct {
	*History
	faults *faults
	found  []Violation
}

func (c *checker) fail(v Violation, format string, args ...any) {
	for _, earlier := range c.found {
		if earlier.Rule == v.Rule {
			return
		}
	}
	v.Detail = fmt.Sprintf(format, args...)
	c.found = append(c.found, v)
}

// monthOf returns a sequential number for the UTC calendar month that contains t.
func monthOf(t time.Time) int { return t.UTC().Year()*12 + int(t.UTC().Month()) }

// monthEnd returns the start of the UTC month after t.
func monthEnd(t time.Time) time.Time {
	return time.Date(t.UTC().Year(), t.UTC().Month()+1, 1, 0, 0, 0, 0, time.UTC)
}

// months returns the first and the last month in which an operation may have been counted. The
// range has a margin, because a node may forward a count to the key's owner shortly after it
// responds.
func (s Span) months() (first, last int) {
	return monthOf(s.Sent.Add(-time.Second)), monthOf(s.Done.Add(3 * time.Second))
}

// within reports whether the operation can only have been counted in the given month.
func (s Span) within(month int) bool {
	first, last := s.months()
	return first == month && last == month
}
