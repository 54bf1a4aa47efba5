// Package history records what the clients and the operator of a cluster were told, and checks
// that against the documented guarantees.
//
// A [History] has two sources. The answers come from the product: decisions, counts, bills and
// alarms. The [Event] values come from whoever caused the faults. Whether a copy of some fact has
// survived is computed from the events alone (faults.go), so the product cannot excuse itself.
//
// The package is pure, and imports nothing of the product. It does not know whether the nodes ran
// in virtual time or as real processes.
package history

import (
	"fmt"
	"math/bits"
	"strings"
	"time"
)

// Mode is the value of membership.without_majority.
type Mode string

// The modes.
const (
	Refuse  Mode = "refuse"
	Regroup Mode = "regroup"
	Witness Mode = "witness"
)

// Setup is the part of a cluster's configuration that the guarantees depend on.
type Setup struct {
	Nodes int
	Auto  bool // nodes: auto, and not a list
	Mode  Mode
	Disks bool
}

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
	Plain     Limit = "plain"     // a monthly key limit that keys soon reach
	Large     Limit = "large"     // one that they rarely reach; its keys get blocked
	Strict    Limit = "strict"    // a strict monthly key limit
	Sliding   Limit = "sliding"   // a strict sliding window of SlidingPeriod
	Dollars   Limit = "dollars"   // a monthly key limit in dollars; each call costs $1, far above its estimate
)

// RatePerSecond is the limit of the budget Rate.
const RatePerSecond = 6

// Amount returns what a key, or the allowance, may use in a month. None is above 500, so the
// documentation promises that no node holds spare tokens, and that counts are exact.
func (l Limit) Amount() int {
	return map[Limit]int{Allowance: 80, Plain: 18, Large: 480, Strict: 10, Sliding: 4, Dollars: 6}[l]
}

// Span is the time in which an operation took effect, if it did.
type Span struct{ Sent, Done time.Time }

// Outcome is what a client learned about its request.
type Outcome string

// The outcomes.
const (
	Admitted Outcome = "admitted"
	Refused  Outcome = "refused"
	Unknown  Outcome = "no answer" // it may have been counted
)

// Request is a client's request that reached a node.
type Request struct {
	Span
	Node       int
	Limit      Limit
	Key        string
	Outcome    Outcome
	Cause      string // of a refusal
	RetryAfter time.Duration
}

// Reading is the answer to subak key show.
type Reading struct {
	Span
	Node  int
	Limit Limit
	Key   string
	Used  float64 // at most the limit's amount
}

// Override is a subak key block or unset, of a key of Large.
type Override struct {
	Span
	Node  int
	Key   string
	Block bool
	// Confirmed are the nodes that have it in force, according to the answer. It is empty without one.
	Confirmed Set
	// Unanswered says that the operator gave up waiting. A paused node makes the change when it resumes.
	Unanswered bool
}

// Bill is the answer to subak usage for the present month.
type Bill struct {
	Span
	Node     int
	Complete bool
	Calls    int
	USD      float64
}

// Event is something that was done to the cluster, or that its operator saw.
type Event struct {
	At    time.Time
	Kind  EventKind
	Nodes Set
	Note  string
}

// EventKind says what happened to the nodes of an [Event].
type EventKind string

// What was done.
const (
	Started      EventKind = "started"
	Stopping     EventKind = "got SIGTERM"
	Stopped      EventKind = "stopped"
	Killed       EventKind = "killed"
	Separated    EventKind = "separated" // paused, or cut off from the other nodes in one or both directions
	Rejoined     EventKind = "rejoined"
	DiskLost     EventKind = "disk lost"
	DiskOld      EventKind = "disk replaced by an old copy"
	DiskDamaged  EventKind = "disk damaged"
	FoundedAgain EventKind = "founded again" // the operator has given up the cluster's state
	Noted        EventKind = "note"          // it changes no guarantee
)

// What the operator saw.
const (
	Ready          EventKind = "ready"
	Settled        EventKind = "settled"    // no fault lasts, and all nodes have been ready together for a while
	Stuck          EventKind = "stuck"      // no fault lasts, but they do not get there
	LossAlarm      EventKind = "alarm loss" // in the status of these nodes
	SnapshotFailed EventKind = "snapshot failed"
	LossAccepted   EventKind = "loss accepted" // by the operator
)

// Restore is a snapshot that was saved without a gap, and restored with success.
type Restore struct{ Saved, Restored Span }

// History is everything that is known about one run. Each list is in the order of completion.
type History struct {
	Setup
	Events    []Event
	Requests  []Request
	Readings  []Reading
	Overrides []Override
	Bills     []Bill
	Restores  []Restore
	// Served has the time of each call that the model provider has answered.
	Served []time.Time
	// Stalls are pauses of real processes that were observed from outside, and not planned.
	Stalls []Span
}

// Violation is a broken guarantee.
type Violation struct {
	// Rule names the guarantee, in a few words that are the same for all runs.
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
	c.checkCounts()
	c.checkSliding()
	c.checkBlocks()
	c.checkBills()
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

// monthOf numbers the months of UTC.
func monthOf(t time.Time) int { return t.UTC().Year()*12 + int(t.UTC().Month()) }

// monthEnd returns the first instant of the next month.
func monthEnd(t time.Time) time.Time {
	return time.Date(t.UTC().Year(), t.UTC().Month()+1, 1, 0, 0, 0, 0, time.UTC)
}

// months returns the first and the last month in which an operation may have been counted. A
// node may pass a count on to its owner a little after the answer.
func (s Span) months() (first, last int) {
	return monthOf(s.Sent.Add(-time.Second)), monthOf(s.Done.Add(3 * time.Second))
}

// within reports whether the operation was certainly counted in this month.
func (s Span) within(month int) bool {
	first, last := s.months()
	return first == month && last == month
}
