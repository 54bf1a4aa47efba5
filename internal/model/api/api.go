// Package api defines the JSON of the admin interface, and a client for it. Rates are
// floating-point units per second. They are for display only: no decision of a node
// depends on them.
package api

import (
	"cmp"
	"time"
)

// Status is one node's view of itself, its peers and its budgets.
type Status struct {
	Time    time.Time `json:"time"`
	Node    string    `json:"node"`
	Cluster string    `json:"cluster"`
	Version string    `json:"version"`
	// Baseline is "static" or "naive" in builds for comparisons. A naive node can exceed
	// the budget.
	Baseline   string    `json:"baseline,omitempty"`
	Uptime     float64   `json:"uptime_seconds"`
	Ready      bool      `json:"ready"`
	Reason     string    `json:"reason"` // explains Ready
	Join       JoinState `json:"join"`
	Frozen     bool      `json:"frozen"`
	Quarantine float64   `json:"quarantine_seconds"` // left; 0 when over
	Proved     bool      `json:"proved"`
	Epoch      Epoch     `json:"epoch"` // zero while Provisional
	// Provisional is set while a node that started without state asks its peers for the
	// epoch. It enforces 0 meanwhile.
	Provisional bool `json:"provisional"`
	// Member is set if the epoch lists this node. Otherwise it enforces 0.
	Member bool `json:"member"`
	// Membership is nil if an operator lists the nodes.
	Membership *Membership `json:"membership,omitempty"`
	// FileDiffers says what this node's file would change in the epoch.
	FileDiffers []string `json:"file_differs,omitempty"`
	Reload      Reload   `json:"reload"`
	// Change describes an epoch that is not in force here yet, or is on trial at a canary.
	Change     string  `json:"change,omitempty"`
	TickMillis float64 `json:"tick_ms"`
	TermMillis float64 `json:"term_ms"`
	Alarms     []Alarm `json:"alarms,omitempty"`
	// Tenants says that /v1/tenants has something to show.
	Tenants bool `json:"tenants,omitempty"`
	// Digests counts the distinct view digests among live peers, this node
	// included: 1 is agreement.
	Digests int      `json:"digests"`
	Members []Member `json:"members"`
	Budgets []Budget `json:"budgets"`
	// Summary is set only in a page; see [PageQuery].
	Summary *Summary `json:"summary,omitempty"`
	// Steering lists the listeners that steer.
	Steering []SteeredListener `json:"steering,omitempty"`
	// Keys is nil in a cluster without key limits.
	Keys *KeyCounter `json:"keys,omitempty"`
	// RateLimitCalls is how many calls the doors with ratelimit have had.
	RateLimitCalls uint64 `json:"ratelimit_calls,omitempty"`
	// RateLimitDomains is absent without a door with ratelimit.
	RateLimitDomains *Domains `json:"ratelimit_domains,omitempty"`
	// Dropped counts refused messages and queue overflows, by reason.
	Dropped map[string]uint64 `json:"dropped"`
	// DroppedWords says the same for people.
	DroppedWords []string `json:"dropped_words,omitempty"`
}

// Budget returns the budget of a name or a title, or nil.
func (s *Status) Budget(name string) *Budget {
	for i := range s.Budgets {
		if b := &s.Budgets[i]; b.Name == name || b.ShownName() == name {
			return b
		}
	}
	return nil
}

// JoinState says whether this node has ever met its peers.
type JoinState string

// The join states. Alone means cluster.single.
const (
	NeverJoined JoinState = "never-joined"
	Joined      JoinState = "joined"
	LostPeers   JoinState = "lost-peers"
	Alone       JoinState = "alone"
)

// Epoch identifies a node's version of the cluster's configuration.
type Epoch struct {
	Version     uint64 `json:"version"`
	Hash        string `json:"hash"`
	Fingerprint string `json:"fingerprint"`
	Acked       bool   `json:"acked"`
	Active      bool   `json:"active"`
}

// Member is a node of the roster, or an unlisted node known to gossip.
type Member struct {
	Name        string  `json:"name"`
	Address     string  `json:"address"`
	Self        bool    `json:"self"`
	Listed      bool    `json:"listed"` // in the roster of the epoch
	Weight      int64   `json:"weight"`
	Gossip      string  `json:"gossip"` // alive, suspect, dead, left, unknown
	Live        bool    `json:"live"`   // fresh rows both ways: takes part in the allocation
	AgeMillis   float64 `json:"age_ms"` // of its newest row; -1 when none
	RTTMillis   float64 `json:"rtt_ms"` // -1 when unknown
	Incarnation string  `json:"incarnation"`
	Sequence    uint64  `json:"sequence"`
	Digest      string  `json:"digest"`
	Agrees      bool    `json:"agrees"` // its digest equals this node's
	Refused     string  `json:"refused,omitempty"`
	Clock       *Clock  `json:"clock,omitempty"`       // nil until measured
	Provisional bool    `json:"provisional,omitempty"` // it has no epoch yet
	Note        string  `json:"note,omitempty"`        // its problem, if any; completes "NAME is ..."
	// Keys are the IDs of its gossip keys; it encrypts with the first. Tokens is one ID for all
	// its admin tokens. Older releases announce neither.
	Keys   []string `json:"keys,omitempty"`
	Tokens string   `json:"tokens,omitempty"`
	// TakenOverBy are the nodes that use part of its base.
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
	// Title is BUDGET/NAME for the limit of a tenant, if this node has usage.names. Name has the tenant's id.
	Title string `json:"title,omitempty"`
	// Blocked says that this is the limit of a tenant that is blocked. Limit then means nothing.
	Blocked bool `json:"blocked,omitempty"`
	// PeriodSeconds is the time that the limit was written for, such as 60, or 0 for a second.
	// It is for display: all rates here are per second.
	PeriodSeconds int64 `json:"period_s,omitempty"`
	// LargestCost is the cost that this node's buckets are made for, or 0 for 1.
	LargestCost int64 `json:"largest_cost,omitempty"`
	// Refills says that demand follows the nodes' buckets instead of their traffic.
	Refills bool `json:"refills,omitempty"`
	// This node's own figures.
	Base    float64 `json:"base"`
	Ceiling float64 `json:"ceiling"`
	Share   float64 `json:"share"` // enforced now
	Target  float64 `json:"target"`
	Lent    float64 `json:"lent"`     // outstanding bound, not just the newest row
	Borrow  float64 `json:"borrowed"` // in force now
	// Sums over the live nodes, in this node's view. SumShare counts a loan at its lender, so it
	// does not depend on the ages of the rows. The cells' shares do, and need not add up to it.
	SumDemand float64    `json:"sum_demand"`
	SumShare  float64    `json:"sum_share"`
	Classes   []Class    `json:"classes"` // this node
	Cells     []Location `json:"cells"`   // every roster node
	Loans     []Loan     `json:"loans"`
	// The rates that the live nodes admit and refuse: counted on this node, and for the others
	// estimated from demand and targets unless they report them. In shadow mode both reach the backend.
	SumAdmitted float64 `json:"sum_admitted"`
	SumRefused  float64 `json:"sum_refused"`
	// RefusesMore marks SumRefused as a lower bound: a peer gets more repeats than it can
	// report.
	RefusesMore bool `json:"refuses_more,omitempty"`
	// Adapt is nil unless the budget has adapt.
	Adapt *Adapt `json:"adapt,omitempty"`
	// ShedTo replaces Limit while adapt has lowered it, or the healthy backends of a steered listener can take less.
	ShedTo float64 `json:"shed_to,omitempty"`
	// Idle lists the capacity that the live nodes cannot use, by cause.
	Idle []Idle `json:"idle,omitempty"`
	// Takeover is nil unless the setting is in force for this budget.
	Takeover *Takeover `json:"takeover,omitempty"`
}

// ShownName returns what people call the budget.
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
	Borrowed     uint64  `json:"borrowed_total"` // admitted on another class's unused tokens
	RefusedRate  float64 `json:"refused_rate"`   // over the last second or two; longer in a slow budget
	AdmittedRate float64 `json:"admitted_rate"`  // likewise
}

// Location is one node's part of a budget. The slices are indexed by class.
type Location struct {
	Node    string    `json:"node"`
	Live    bool      `json:"live"`
	Ceiling float64   `json:"ceiling"` // 0 for another node that is outside the pool: frozen, or without a base after a restart
	Share   float64   `json:"share"`   // ceiling - lent + borrowed, by the rows seen
	Demand  []float64 `json:"demand"`
	Target  []float64 `json:"target"`
	Refused []float64 `json:"refused"` // counted; for peers that do not report it, demand plus repeats minus share
}

// Loan is one loan seen in the rows.
type Loan struct {
	From   string  `json:"from"`
	To     string  `json:"to"`
	Amount float64 `json:"amount"`
}

// Explanation shows how the target of one class on one node was computed.
type Explanation struct {
	Budget   string   `json:"budget"`
	Class    string   `json:"class"`
	Node     string   `json:"node"`
	Demand   float64  `json:"demand"`
	Base     float64  `json:"base"`
	Kept     float64  `json:"kept"`     // of its own base
	Level1   float64  `json:"level1"`   // from the same class on other nodes
	Borrowed float64  `json:"borrowed"` // from other classes
	Lent     float64  `json:"lent"`     // to other classes and nodes
	Headroom float64  `json:"headroom"`
	Repeats  float64  `json:"repeats,omitempty"` // spare capacity for repeats of refused requests
	Tenants  float64  `json:"tenants,omitempty"` // moved between nodes for the parts of tenants; may be negative
	Credits  float64  `json:"credits,omitempty"` // moved between classes by their credits; may be negative
	Target   float64  `json:"target"`
	Share    float64  `json:"share"` // enforced; known for the answering node only, else -1
	Words    []string `json:"words"`
}

// Error is the JSON body of every refusal of the admin interface.
type Error struct {
	Error string `json:"error"`
}
