// Package api defines the JSON types of a node's admin interface, and a client for it.
//
// Package web serves these types, and the subak commands consume them. Type names and comments here
// also generate the OpenAPI description. Start with [Status] in api.go and [Client] in client.go;
// the other files each cover one feature.
//
// Rates are floating-point units per second. They are for display only: no decision of a node
// depends on them.
package api

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
)

// Status is one node's view of itself, its peers and its budgets.
type Status struct {
	Time    time.Time `json:"time"`
	Node    string    `json:"node"`
	Cluster string    `json:"cluster"`
	Version string    `json:"version"`
	// Baseline is "static" or "naive" in builds made for benchmark comparisons. A naive node can
	// exceed the budget.
	Baseline string  `json:"baseline,omitempty"`
	Uptime   float64 `json:"uptime_seconds"`
	Ready    bool    `json:"ready"`
	Reason   string  `json:"reason"` // why the node is or is not ready
	// Readiness has the parts of Reason.
	Readiness fault.Fault `json:"readiness,omitzero"`
	Join      JoinState   `json:"join"`
	Frozen    bool        `json:"frozen"`
	// Quarantine is the remaining wait after a restart, until the capacity leases of the previous
	// process have expired; 0 when over.
	Quarantine float64 `json:"quarantine_seconds"`
	Proved     bool    `json:"proved"`
	Epoch      Epoch   `json:"epoch"` // zero while Provisional
	// Provisional is set while a node that started without saved state fetches the cluster
	// configuration (the epoch) from its peers. It admits nothing meanwhile.
	Provisional bool `json:"provisional"`
	// StartedEmpty is set if this process has formed a new cluster with its peers, because none of the listed nodes had
	// stored state.
	StartedEmpty bool `json:"started_empty,omitempty"`
	// Member is set if the cluster configuration lists this node. An unlisted node admits nothing.
	Member bool `json:"member"`
	// Membership is absent unless membership is automatic (nodes: auto).
	Membership *Membership `json:"membership,omitempty"`
	// FileDiffers lists the differences between this node's file and the cluster's active
	// configuration, except for overridden limits.
	FileDiffers []string `json:"file_differs,omitempty"`
	// Overridden lists the limits of this node's file that `subak limit` has replaced. A reload leaves
	// them alone.
	Overridden []string `json:"overridden,omitempty"`
	// Pins lists the values that `subak limit --pin` has set.
	Pins []Pin `json:"pins,omitempty"`
	// SetElsewhere lists the limits of this node's file or code whose values another source has set: a program, or
	// the operators' file. A reload leaves them alone.
	SetElsewhere []string `json:"set_elsewhere,omitempty"`
	// RollingOut is set if this node runs inside a program whose limits are not all deployed yet.
	RollingOut bool `json:"rolling_out,omitempty"`
	// DifferingReplicas lists, while RollingOut is set, the reachable members that run a program of the same name
	// with other limits. Outside a deploy, they are another service, which needs its own Options.Program.
	DifferingReplicas []string `json:"differing_replicas,omitempty"`
	// ChangedFile is set while only some of the running members have a changed configuration file.
	ChangedFile *ChangedFile `json:"changed_file,omitempty"`
	Reload      Reload       `json:"reload"`
	// Change describes a configuration change that is not active on this node yet, or is being
	// tried on a canary node.
	Change     string  `json:"change,omitempty"`
	TickMillis float64 `json:"tick_ms"`
	TermMillis float64 `json:"term_ms"`
	Alarms     []Alarm `json:"alarms,omitempty"`
	// PausedConnections is how many connections this node does not read because of limits.refusals.
	// The requests that they hold back are not counted as refused.
	PausedConnections int64 `json:"paused_connections,omitempty"`
	// Unpriced describes what this node could not price in the last day's calls to models.
	Unpriced []string `json:"unpriced,omitempty"`
	// Tenants is true if /v1/tenants has data.
	Tenants bool `json:"tenants,omitempty"`
	// Digests is the number of distinct views of the cluster among the live nodes, including this
	// one. 1 means that all agree.
	Digests int      `json:"digests"`
	Members []Member `json:"members"`
	Budgets []Budget `json:"budgets"`
	// Summary is set only in a paginated response.
	Summary *Summary `json:"summary,omitempty"`
	// Steering lists the listeners that route requests by their backends' latency and load.
	Steering []SteeredListener `json:"steering,omitempty"`
	// Keys is absent in a cluster without key limits.
	Keys *KeyCounter `json:"keys,omitempty"`
	// RateLimitCalls counts the calls to Envoy services that have a ratelimit section.
	RateLimitCalls uint64 `json:"ratelimit_calls,omitempty"`
	// RateLimitDomains is absent unless an Envoy service has a ratelimit section.
	RateLimitDomains *Domains `json:"ratelimit_domains,omitempty"`
	// Dropped counts refused messages and queue overflows, by reason.
	Dropped map[string]uint64 `json:"dropped"`
	// DroppedWords describes the dropped messages in sentences.
	DroppedWords []string `json:"dropped_words,omitempty"`
}

// SetReadiness sets Readiness and Reason.
func (s *Status) SetReadiness(f fault.Fault) { s.Readiness, s.Reason = f, f.String() }

// The IDs of the Readiness of a node that waits for the end of its quarantine, or is shutting down.
const (
	InQuarantine        = "quarantine"
	InQuarantineUnsaved = "quarantine, unsaved"
	Stopping            = "stopping"
)

// Budget returns the budget with the given name or title, or nil.
func (s *Status) Budget(name string) *Budget {
	for i := range s.Budgets {
		if b := &s.Budgets[i]; b.Name == name || b.ShownName() == name {
			return b
		}
	}
	return nil
}

// JoinState says whether this node has ever reached its peers.
type JoinState string

// The join states. Alone is for a node that is configured with cluster.single.
const (
	NeverJoined JoinState = "never-joined"
	Joined      JoinState = "joined"
	LostPeers   JoinState = "lost-peers"
	Alone       JoinState = "alone"
)

// Epoch identifies a version of the cluster's configuration.
type Epoch struct {
	Version     uint64 `json:"version"`
	Hash        string `json:"hash"`
	Fingerprint string `json:"fingerprint"`
	Acked       bool   `json:"acked"`
	Active      bool   `json:"active"`
}

// Member is a listed cluster member, or an unlisted node seen through gossip.
type Member struct {
	Name        string  `json:"name"`
	Address     string  `json:"address"`
	Self        bool    `json:"self"`
	Listed      bool    `json:"listed"` // the cluster configuration lists this node
	Weight      int64   `json:"weight"`
	Gossip      string  `json:"gossip"` // alive, suspect, dead, left, unknown
	Live        bool    `json:"live"`   // recent gossip flows in both directions, so the node takes part in allocation
	AgeMillis   float64 `json:"age_ms"` // age of the node's newest gossip message; -1 if none
	RTTMillis   float64 `json:"rtt_ms"` // -1 when unknown
	Incarnation string  `json:"incarnation"`
	Sequence    uint64  `json:"sequence"`
	Digest      string  `json:"digest"`
	Agrees      bool    `json:"agrees"` // the node's view of the cluster equals the responding node's
	Refused     string  `json:"refused,omitempty"`
	Clock       *Clock  `json:"clock,omitempty"`       // nil until measured
	Provisional bool    `json:"provisional,omitempty"` // the node has no cluster configuration yet
	Note        string  `json:"note,omitempty"`        // the node's problem, if any; completes "NAME is ..."
	// State is the first part of Note, if that goes on to name the nodes of TakenOverBy.
	State string `json:"-"`
	// Retiring means that the responding node's file, which is being deployed, removes this member.
	Retiring bool `json:"retiring,omitempty"`
	// Keys are the IDs of the node's gossip keys, starting with the one it encrypts with. Tokens is
	// a single ID for all its admin tokens.
	Keys   []string `json:"keys,omitempty"`
	Tokens string   `json:"tokens,omitempty"`
	// TakenOverBy lists the nodes that use part of this absent node's capacity.
	TakenOverBy []string `json:"taken_over_by,omitempty"`
}

// Budget is one budget as this node sees it.
type Budget struct {
	Name         string  `json:"name"`
	Unit         string  `json:"unit"` // "/s" or "B/s"
	Limit        float64 `json:"limit"`
	BurstSeconds float64 `json:"burst_seconds"`
	Mode         string  `json:"mode"`
	Shadow       bool    `json:"shadow"`
	// Title is BUDGET/NAME if this budget is one tenant's limit and usage.names is set. Name then
	// contains the tenant's id.
	Title string `json:"title,omitempty"`
	// Blocked is true if this budget is the limit of a blocked tenant. Limit is then meaningless.
	Blocked bool `json:"blocked,omitempty"`
	// PeriodSeconds is the period in which the limit was written, such as 60 for 600/min, or 0 for
	// a second. It is for display: all rates here are per second.
	PeriodSeconds int64 `json:"period_s,omitempty"`
	// LargestCost is the largest request cost that this node's buckets are sized for; 0 means 1.
	LargestCost int64 `json:"largest_cost,omitempty"`
	// Refills is true if the nodes' demand is derived from how empty their token buckets are,
	// rather than from their traffic.
	Refills bool `json:"refills,omitempty"`
	// Base is the responding node's own part of the limit, by weight.
	Base    float64 `json:"base"`
	Ceiling float64 `json:"ceiling"`
	Share   float64 `json:"share"` // the rate that this node currently enforces
	Target  float64 `json:"target"`
	Lent    float64 `json:"lent"`     // an upper bound on the capacity lent to peers under all unexpired leases
	Borrow  float64 `json:"borrowed"` // the rate currently borrowed from peers
	// SumDemand and SumShare are the total demand and the total enforced rate of the live nodes.
	// SumShare counts lent capacity at the lending node, so gossip delay does not affect it. The
	// per-node shares in Cells are affected, and may not add up to SumShare.
	SumDemand float64    `json:"sum_demand"`
	SumShare  float64    `json:"sum_share"`
	Classes   []Class    `json:"classes"` // the responding node's figures
	Cells     []Location `json:"cells"`   // one entry per cluster member
	Loans     []Loan     `json:"loans"`
	// SumAdmitted and SumRefused are the total rates over the live nodes. Figures for peers that do
	// not report them are estimated from demand and targets. In shadow mode, refused requests reach
	// the backend too.
	SumAdmitted float64 `json:"sum_admitted"`
	SumRefused  float64 `json:"sum_refused"`
	// SumOffered is what arrives at the live nodes. Unlike SumDemand, it includes all repeats of refused requests.
	SumOffered float64 `json:"sum_offered"`
	// RefusesMore marks SumRefused as a lower bound, because a peer refuses more early retries than
	// its gossip can report.
	RefusesMore bool `json:"refuses_more,omitempty"`
	// Adapt is absent unless the budget has adapt.
	Adapt *Adapt `json:"adapt,omitempty"`
	// ShedTo is the effective limit while it is below the configured one, because the origin is
	// overloaded (see Adapt) or the healthy backends lack capacity.
	ShedTo float64 `json:"shed_to,omitempty"`
	// Idle lists the capacity that the live nodes cannot use, by cause.
	Idle []Idle `json:"idle,omitempty"`
	// Takeover describes how peers use the capacity of absent nodes. It is omitted unless the
	// budget's takeover setting is active.
	Takeover *Takeover `json:"takeover,omitempty"`
}

// ShownName returns the budget's display name.
func (b *Budget) ShownName() string { return cmp.Or(b.Title, b.Name) }

// ShownUnit returns the unit for [RateWords].
func (b *Budget) ShownUnit() string { return InPeriod(b.Unit, b.PeriodSeconds) }

// Class is one class of one budget on this node.
type Class struct {
	Name         string  `json:"name"`
	Reservation  float64 `json:"reservation"`
	Demand       float64 `json:"demand"`
	Target       float64 `json:"target"`
	Share        float64 `json:"share"`
	Offered      uint64  `json:"offered_total"`
	Admitted     uint64  `json:"admitted_total"`
	Refused      uint64  `json:"refused_total"`
	Borrowed     uint64  `json:"borrowed_total"` // admitted using another class's unused tokens
	RefusedRate  float64 `json:"refused_rate"`   // over the last second or two; longer if the budget's rate is low
	AdmittedRate float64 `json:"admitted_rate"`  // over the same interval as the refused rate
}

// Location is one node's part of a budget. The slices are indexed by class.
type Location struct {
	Node string `json:"node"`
	Live bool   `json:"live"`
	// Ceiling is the node's own capacity, before lending and borrowing. It is 0 for a peer that an
	// operator has frozen, or that may not use its capacity yet after a restart.
	Ceiling float64   `json:"ceiling"`
	Share   float64   `json:"share"` // ceiling - lent + borrowed, according to the latest gossip
	Demand  []float64 `json:"demand"`
	Offered []float64 `json:"offered"` // what arrives, whether it is admitted or refused
	Target  []float64 `json:"target"`
	Refused []float64 `json:"refused"` // measured, or for peers that do not report it, demand plus early retries minus share
}

// Loan is a lease of capacity from one node to another, as seen in gossip.
type Loan struct {
	From   string  `json:"from"`
	To     string  `json:"to"`
	Amount float64 `json:"amount"`
}

// Explanation shows how the target rate of one class on one node was computed.
type Explanation struct {
	Budget   string   `json:"budget"`
	Class    string   `json:"class"`
	Node     string   `json:"node"`
	Demand   float64  `json:"demand"`
	Base     float64  `json:"base"`
	Kept     float64  `json:"kept"`     // the part of the node's own capacity that it keeps for itself
	Level1   float64  `json:"level1"`   // received from the same class on other nodes
	Borrowed float64  `json:"borrowed"` // received from other classes
	Lent     float64  `json:"lent"`     // given to other classes and nodes
	Headroom float64  `json:"headroom"`
	Repeats  float64  `json:"repeats,omitempty"` // spare capacity for early retries of refused requests
	Tenants  float64  `json:"tenants,omitempty"` // moved between nodes to give tenants their fair shares; may be negative
	Credits  float64  `json:"credits,omitempty"` // moved between classes to repay earlier lending; may be negative
	Target   float64  `json:"target"`
	Share    float64  `json:"share"` // the enforced rate; -1 for any node but the responding one
	Words    []string `json:"words"`

	// DemandReason names the rule that decided the demand, such as "traffic" or "refill". It is absent
	// for any node but the responding one, and while that node is frozen.
	DemandReason string `json:"demand_reason,omitempty"`
}

// Error is the JSON body of every error response of the admin interface.
type Error struct {
	Error string `json:"error"`
	// Fault has the parts of some errors that end with a fix.
	Fault fault.Fault `json:"fault,omitzero"`
}
