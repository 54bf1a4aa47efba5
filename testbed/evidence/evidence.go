// Package evidence defines the record of one run of a testbed scenario. Package checker and package
// render work from this record alone, so checks and reports can be repeated without running
// anything.
//
// Its API may change at any time.
//
// Units: times are time.Duration since the start of the load (negative before it), rates are
// requests/s, and counts are requests unless a name says bytes. Series have one value for each bin
// (sampling interval) of length Run.Bin, from time 0. Nodes and classes are identified by their
// index in Run.Nodes and Run.Classes; -1 means none in particular. A Run holds plain data and is
// stored as JSON.
package evidence

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/bound"
	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/report"
)

// Variant is how the nodes of a run share the budget.
type Variant string

// The product and its baselines.
const (
	// Subak is the unmodified product.
	Subak Variant = "subak"
	// Static gives every node a fixed share of the budget, with no lending between nodes.
	Static Variant = "static"
	// Naive uses gossip but no leases. Each node enforces the share that it computes from its own
	// view of the live nodes.
	Naive Variant = "naive"
)

// Run is the record of one run of one scenario variant.
type Run struct {
	Scenario string    `json:"scenario"`
	Title    string    `json:"title"`
	Why      string    `json:"why,omitempty"` // what the scenario is meant to test
	Variant  Variant   `json:"variant"`
	Version  string    `json:"version"` // of the binary
	Started  time.Time `json:"started"`
	Seed     uint64    `json:"seed"`

	Topology string        `json:"topology"`
	MaxRTT   time.Duration `json:"max_rtt_ns"`
	Nodes    []string      `json:"nodes"` // including those that join later
	Weights  []int64       `json:"weights"`
	Classes  []string      `json:"classes"` // by priority
	Reserve  []int64       `json:"reserve_ppm"`
	Burst    time.Duration `json:"burst_ns"`
	Tick     time.Duration `json:"tick_ns"`
	Term     time.Duration `json:"term_ns"`
	Limit    int64         `json:"limit"`  // at the start
	Limits   []Limit       `json:"limits"` // changes of the limit, in time order

	Length time.Duration `json:"length_ns"`
	Bin    time.Duration `json:"bin_ns"`
	Phases []Phase       `json:"phases"`
	Bands  []Band        `json:"bands"`  // faults, with their actual times
	Events []Event       `json:"events"` // point-in-time events

	// Load holds the load generator's results, indexed as Load.Streams[class*len(Nodes)+node].
	Load load.Report `json:"load"`
	// LegitOffered and LegitAdmitted count the legitimate requests in the lowest class of a demand
	// trace, which also carries a flood. Nodes cannot tell the two apart, so each node's admissions
	// in each cycle are divided in proportion to the offered requests.
	LegitOffered  float64 `json:"legit_offered,omitempty"`
	LegitAdmitted float64 `json:"legit_admitted,omitempty"`

	Origin Origin   `json:"origin"`
	Series []Series `json:"series"` // one for each node
	// Keys has the results for each client key, most frequent first, if the scenario has a key
	// limit.
	Keys []Key `json:"keys,omitempty"`
	// Backends has the arrivals at each backend, if the scenario lists backends. Origin has their
	// sum.
	Backends []Backend `json:"backends,omitempty"`
	// Earlier has [Run.MeanLatencies] of the scenario's variants that ran before this one.
	Earlier map[Variant]map[string]time.Duration `json:"earlier_ns,omitempty"`
	// Steps has the measured reaction to each step increase in demand.
	Steps []Step `json:"steps,omitempty"`
	// Network has the packet counters of the emulated WAN.
	Network map[string]int64 `json:"network,omitempty"`
	// Machine is the capacity measured before the run, or zero if it was not measured.
	Machine Machine `json:"machine,omitzero"`
	// Busy lists any signs that the machine was too slow for reliable measurements.
	Busy []string `json:"busy,omitempty"`
	// Logs is the directory with the log of every node, or "" if the logs were not kept.
	Logs string `json:"logs,omitempty"`
}

// Machine is the machine's capacity, in bare HTTP requests over loopback, and the scenario size
// chosen for it.
type Machine struct {
	Rate int64         `json:"rate"`         // per second, on all cores
	Cost time.Duration `json:"cost_ns"`      // CPU time per request
	Size int           `json:"size_percent"` // percent of the scenario's full size
}

// Reduced reports whether the scenario ran below its full size.
func (m Machine) Reduced() bool { return m.Size > 0 && m.Size < 100 }

// Limit is a change of the budget's limit. No node enforces the new value before the time At, and
// all nodes do from the time In. In between, the larger of the old and new values applies.
type Limit struct {
	At    time.Duration `json:"at_ns"`
	In    time.Duration `json:"in_ns"`
	Limit int64         `json:"limit"`
}

// Phase is a named time interval of the load.
type Phase struct {
	Name string        `json:"name"`
	From time.Duration `json:"from_ns"`
	To   time.Duration `json:"to_ns"`
}

// Band is the period of a fault. Groups lists the nodes on each side of a partition.
type Band struct {
	Kind   string        `json:"kind"` // partition, kill, pause, loss, ...
	Label  string        `json:"label"`
	Nodes  []int         `json:"nodes"`
	Groups [][]int       `json:"groups,omitempty"`
	From   time.Duration `json:"from_ns"`
	To     time.Duration `json:"to_ns"`
}

// Event is an action or observation at one point in time.
type Event struct {
	At   time.Duration `json:"at_ns"`
	Node int           `json:"node"`
	Kind string        `json:"kind"` // start, ready, kill, stop, apply, in-force, exit, ...
	Text string        `json:"text"`
}

// Origin records the requests that the origin server received.
type Origin struct {
	// Arrivals counts [class][bin].
	Arrivals [][]uint32 `json:"arrivals"`
	// Bound is the result of checking all arrivals against the limit in force, or against the
	// larger limit during a change. Its timestamps count from the start of the load. Spread is the
	// check's tolerance for variation in transit time.
	Bound  bound.Report  `json:"bound"`
	Spread time.Duration `json:"spread_ns"`
	// Slower counts the arrivals excluded because their transit exceeded Spread.
	Slower uint64 `json:"slower"`
}

// Series is the time series of one node. All slices have one value per bin. A bin in which the node
// did not respond repeats the last value, and has Up set to 0.
type Series struct {
	Up     []uint8   `json:"up"`    // 1 if the process is running and responded
	Ready  []uint8   `json:"ready"` // 1 if the node reports that it is ready
	Share  []float64 `json:"share"`
	Target []float64 `json:"target"`
	// Ceiling is the rate that the node may use or lend without borrowing.
	Ceiling []float64   `json:"ceiling,omitempty"`
	Demand  [][]float64 `json:"demand"` // [class][bin], the product's own estimate
	// Offered, Admitted and Refused are the load generator's counts, by scheduled send time. Errors
	// counts requests with no response or a status of 500 or above. Requests for a node that is not
	// running count only as Away in Run.Load.
	Offered  [][]uint32 `json:"offered"`  // [class][bin]
	Admitted [][]uint32 `json:"admitted"` // [class][bin]
	Refused  [][]uint32 `json:"refused"`  // [class][bin]
	Errors   [][]uint32 `json:"errors"`   // [class][bin]
	Live     []int      `json:"live"`     // live members that are not leaving, including this node
	Digest   []string   `json:"digest"`   // hash of the node's view of the cluster; "" while down
	Epoch    []uint64   `json:"epoch"`    // version of the active configuration
	// GossipSent and GossipReceived are bytes since the process started.
	GossipSent     []int64 `json:"gossip_sent_bytes"`
	GossipReceived []int64 `json:"gossip_received_bytes"`
	RSS            []int64 `json:"rss_bytes"`
	CPU            []int64 `json:"cpu_ns"` // used since the process started
	// Counters has the final values of the Prometheus counters that expectations refer to.
	Counters map[string]float64 `json:"counters,omitempty"`
}

// Step is a demand step that starts at At. Took is the time until the node's enforced share
// reached 99 % of its final target.
type Step struct {
	Node   int           `json:"node"`
	At     time.Duration `json:"at_ns"`
	Before float64       `json:"before"` // share before the step
	Target float64       `json:"target"`
	Took   time.Duration `json:"took_ns"` // -1 if the share never got there
}

// StepExpectation is the prefix of the text of each expectation about reaction time to demand
// steps.
const StepExpectation = "a demand step reaches 99 % of its target, "

// Outcome is a run with its verdicts.
type Outcome struct {
	Run      Run            `json:"run"`
	Verdicts []report.Claim `json:"verdicts"`
	// Simulated is the simulator's result for the same demand trace, if the run used a trace.
	Simulated *contention.Score `json:"simulated,omitempty"`
}

// Kept reports whether every expectation was met.
func (o *Outcome) Kept() bool {
	return !slices.ContainsFunc(o.Verdicts, func(v report.Claim) bool { return !v.Kept })
}
