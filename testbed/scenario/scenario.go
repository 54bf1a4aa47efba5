// Package scenario reads and validates the testbed's scenarios. Each is a YAML file in the
// directory files that describes the nodes, the load, the faults and the expectations (the field
// claims) of a run. Package run runs a scenario, and package checker checks its expectations.
//
// Its API may change at any time.
//
// scenario.go, fault.go and expectation.go define the file format.
//
// # Model
//
// A run has one timeline that begins with the load (time 0) and is divided into phases. The load in
// a phase is the scenario's load plus the phase's own. A fault begins at an offset into a phase, or
// into the run, and lasts for a given duration or until the end of its phase.
//
// A scenario may be run in several variants for comparison. In each, the nodes share the budget in
// a different way, and the phases may be shorter. [Scenario.For] resolves a scenario for one
// variant, with explicit times, names and nodes. The runner and the checker both use that form.
//
// # Units
//
// Rates of load are requests/s summed over the listed nodes, or a percentage of the budget's
// initial limit. Times count from the start of the load.
//
// [Parse] reports all problems of a file at once, each with its line, field and fix. The package is
// pure, and a Scenario is not modified after Parse.
package scenario

import (
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/testbed/evidence"
)

// Scenario is the content of one scenario file.
type Scenario struct {
	// Name must equal the file name without .yaml. Required.
	Name string `yaml:"name"`
	// Title describes the scenario in one line. Required.
	Title string `yaml:"title"`
	// Why describes the failure that the scenario is meant to catch. Required.
	Why string `yaml:"why"`
	// Group names a set of scenarios that can be run by themselves. It may be empty.
	Group string `yaml:"group"`
	// CI includes the scenario in the short list that runs for every change.
	CI bool `yaml:"ci" default:"false"`
	// Topology is four, five, cities22 or the path of a CSV of round trips. Default
	// five.
	Topology string `yaml:"topology" default:"five"`
	// Replicas is the number of nodes at each location of the topology. The second node at ams is
	// named ams2, and so on; each has the location's weight. Default 1.
	Replicas int `yaml:"replicas" default:"1"`
	// Variants lists the variants to run and compare. Default subak only.
	Variants []Variant `yaml:"variants"`
	// Absent lists the nodes that are initially neither running nor in the roster, so that they can
	// join later.
	Absent []string `yaml:"absent"`

	// Watch is how often the nodes are polled; 0 lets the runner choose. Raise it when
	// measuring idle nodes, since polling is then most of their work.
	Watch time.Duration `yaml:"watch" default:"0s"`

	Budget  Budget  `yaml:"budget"`
	Cluster Cluster `yaml:"cluster"`
	// Keys adds a key limit.
	Keys *Keys `yaml:"keys,omitempty"`
	// Backends replaces the single origin with several queueing servers, between which the nodes
	// steer requests. Links to them have the topology's delay and no faults.
	Backends []Backend `yaml:"backends"`
	// Links adds jitter and loss to every link between nodes for the entire run.
	Links Rule `yaml:"links"`

	// Visitors names a class whose load is sent as pages: bursts of 8 to 80 requests at one node,
	// which add up to the load's rate. Default none.
	Visitors string `yaml:"visitors"`
	// Load is offered during the entire run.
	Load []Load `yaml:"load"`
	// Phases divide the run. Required unless there is a Trace.
	Phases []Phase `yaml:"phases"`
	// Trace replays a contention demand trace instead of Load and Phases. The run then has one
	// phase, "trace".
	Trace *Trace `yaml:"trace,omitempty"`
	// Steps adds step increases in demand after the phases, to measure reaction time. They become
	// the phases "rest 1", "step 1", "rest 2" and so on.
	Steps        *Steps        `yaml:"steps,omitempty"`
	Faults       []Fault       `yaml:"faults"`
	Expectations []Expectation `yaml:"claims"`

	// Dropped lists the nodes that [Scenario.Sized] removed. It cannot be set in a file.
	Dropped []string
}

// Variant is one way to run the scenario.
type Variant struct {
	// Name is subak, static or naive; with Backends also by-capacity or nearest; with adapt also fixed-limit.
	Name VariantName `yaml:"name"`
	// Lengths overrides the lengths of phases, by name, because a baseline for comparison needs
	// less time than the product's run.
	Lengths map[string]time.Duration `yaml:"lengths"`
}

// VariantName is the name of an [evidence.Variant].
type VariantName string

// Choices lists the variants.
func (VariantName) Choices() []string {
	return []string{string(evidence.Subak), string(evidence.Static), string(evidence.Naive), string(evidence.ByCapacity), string(evidence.Nearest), string(evidence.FixedLimit)}
}

// Budget configures the budget that the nodes share.
type Budget struct {
	// Limit must be an integer number of requests/s. Default 2000/s.
	Limit config.Amount `yaml:"limit" default:"2000/s"`
	// Insurance is headroom for the first class. Default 10%.
	Insurance config.Percent `yaml:"insurance" default:"10%"`
	// Takeover is the percentage of each node's base that a majority may take over while the node
	// is unreachable. Default none.
	Takeover *config.Percent `yaml:"takeover,omitempty"`
	// Adapt makes the limit follow the capacity of the backends. The nodes then do not steer
	// between backends.
	Adapt bool `yaml:"adapt" default:"false"`
	// Classes are listed in priority order. Default confirmed 60%, uncleared 40%.
	Classes []Class `yaml:"classes"`
	// Extra is the number of additional budgets, which have the same classes and no load. Default
	// 0.
	Extra int `yaml:"extra" default:"0"`
}

// Class is one class of the budget.
type Class struct {
	Name    string         `yaml:"name"`
	Reserve config.Percent `yaml:"reserve"`
}

// Cluster holds the node settings that a scenario can vary.
type Cluster struct {
	Tick time.Duration `yaml:"tick" default:"200ms"`
	Term time.Duration `yaml:"term" default:"3s"`
	// Profile selects the failure detector's timeouts: wan, lan or local. Default wan.
	Profile config.Profile `yaml:"profile" default:"wan"`
	// IPv6 makes all nodes use IPv6 addresses. Default false.
	IPv6 bool `yaml:"ipv6" default:"false"`
	// NAT lists the nodes behind a port-mapping router. Their peers reach them at a different
	// address and port than they listen on.
	NAT []string `yaml:"nat"`
}

// Rule is the jitter and packet loss of a link, in addition to the topology's delay.
type Rule struct {
	Jitter time.Duration  `yaml:"jitter" default:"0s"` // maximum extra delay per packet
	Loss   config.Percent `yaml:"loss" default:"0%"`
}

// Phase is a named time interval of the run.
type Phase struct {
	Name   string        `yaml:"name"`
	Length time.Duration `yaml:"length"` // a multiple of 100 ms
	Load   []Load        `yaml:"load"`   // in addition to Scenario.Load
}

// Load is a stream of requests of one class.
type Load struct {
	Class string `yaml:"class"`
	// Nodes receive the requests. The default is all nodes that are not absent.
	Nodes []string `yaml:"nodes"`
	// Rate is the total over Nodes: a percentage of the limit, or a rate such as 800/s.
	Rate config.Portion `yaml:"rate"`
	// Spread is how the rate is divided among Nodes: weight (default) or equal.
	Spread Spread `yaml:"spread" default:"weight"`
	// Even spaces the requests evenly. By default they arrive at random, as from independent
	// clients.
	Even bool `yaml:"even" default:"false"`
}

// Spread is how nodes divide a load.
type Spread string

// The ways to divide a load among nodes.
const (
	ByWeight Spread = "weight"
	Equally  Spread = "equal"
)

// Choices lists the valid spreads.
func (Spread) Choices() []string { return []string{string(ByWeight), string(Equally)} }

// Trace selects one of the simulator's contention traces as the load.
type Trace struct {
	Name   string        `yaml:"name"`              // one of the names in internal/sim/contention
	Cycle  time.Duration `yaml:"cycle"`             // how long each cycle of the trace is offered
	Cycles int           `yaml:"cycles"`            // number of cycles to offer
	First  int           `yaml:"first" default:"0"` // index of the first cycle
	// Hasten speeds up the slowly changing traces (S5, S7) by this factor. Default 1.
	Hasten int `yaml:"hasten" default:"1"`
}

// Each is the trace name that expands into one scenario per contention trace.
const Each = "each"

// Steps describes Count step increases in demand. Each step begins with a pause of length Rest. It
// then offers the extra load Rate, in class Class, to the next node in Nodes for the duration Gap.
// Only the reaction to the increase is timed.
type Steps struct {
	Count int            `yaml:"count"`
	Gap   time.Duration  `yaml:"gap"`
	Rest  time.Duration  `yaml:"rest"`
	Nodes []string       `yaml:"nodes"` // used round-robin
	Class string         `yaml:"class"`
	Rate  config.Portion `yaml:"rate"`
}
