package api

import (
	"context"
	"strings"
	"time"
)

// OverviewPath is the route of the [Overview].
const OverviewPath = "/v1/overview"

// Overview says who is refused, where and why, and what to do, for the whole cluster. All views show
// its sentences verbatim, and the wording may change.
type Overview struct {
	Level    Level  `json:"level"`
	Headline string `json:"headline"`
	// Requests counts each request once, however many limits it is subject to. A request that passes
	// because of shadow mode is admitted.
	Requests Rates `json:"requests"`
	// Seconds is the longest period over which the rates are averaged.
	Seconds int `json:"seconds"`
	// Nodes is how many nodes the figures include.
	Nodes int `json:"nodes"`
	// Missing are the nodes that did not respond.
	Missing Some `json:"missing,omitzero"`
	// Totals describes Requests, Seconds, Nodes and Missing.
	Totals string `json:"totals"`
	// Limits lists the budgets and the key limits. If there are too many, the last entry of a kind counts the rest.
	Limits []NamedLimit `json:"limits,omitempty"`
	// Problems lists the worst first. If there are too many, the last entry counts the rest.
	Problems []Problem `json:"problems"`
	// Refusals lists the limits that refuse most first. Omitted says what the list leaves out, if anything.
	Refusals []Refusal `json:"refusals"`
	Omitted  string    `json:"omitted,omitempty"`
	// Change is absent unless a limit that refuses has been changed in the last day, in a way that can refuse more.
	Change *RecentChange `json:"change,omitempty"`
	// Chart is absent unless it was requested.
	Chart *Chart `json:"chart,omitempty"`
}

// NamedLimit is a limit in words, such as "budget api" and "limit 30/s".
type NamedLimit struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Level says how urgently an operator is needed.
type Level string

// The levels.
const (
	LevelOK   Level = "ok"
	LevelWarn Level = "warn"
	LevelBad  Level = "bad"
)

// Remedy is what an operator can do.
type Remedy struct {
	// Advice ends with a colon if there is a Command. Words in capitals in a command are placeholders.
	Advice  string `json:"advice,omitempty"`
	Command string `json:"command,omitempty"`
}

// Line returns the advice with its command.
func (r Remedy) Line() string { return strings.TrimSpace(r.Advice + " " + r.Command) }

// Problem is one cause of trouble, however many nodes report it.
type Problem struct {
	// Kind is broken, missing, idle, reload, alarm, roster, unready, frozen, lowered, paused, restart,
	// empty-key, shared-address or more.
	Kind  string `json:"kind"`
	Level Level  `json:"level"`
	// Limit is the key limit that counts other requests than were meant, for empty-key and shared-address.
	Limit string `json:"limit,omitempty"`
	// Words says what is wrong, where, and what it costs.
	Words string `json:"words"`
	Remedy
}

// The kinds of problem that say that a limit may count other requests than were meant. Clients can cause
// them, so they are only warnings, and raise no alarm.
const (
	ProblemEmptyKey      = "empty-key"
	ProblemSharedAddress = "shared-address"
)

// IsMiscount reports whether p is of one of those kinds.
func (p *Problem) IsMiscount() bool {
	return p.Kind == ProblemEmptyKey || p.Kind == ProblemSharedAddress
}

// LimitKind tells apart limits that have the same name.
type LimitKind string

// The kinds of limit.
const (
	OfBudget   LimitKind = "budget"
	OfKeyLimit LimitKind = "key-limit" // also a rule of a ratelimit listener
	OfListener LimitKind = "listener"  // its bounds on concurrent requests
)

// Refusal is what one limit refuses of one class or key.
type Refusal struct {
	Kind  LimitKind `json:"kind"`
	Name  string    `json:"name"` // of the limit
	Class string    `json:"class,omitempty"`
	// Fingerprint identifies the key. It is absent for the sum of a limit's less refused keys.
	Fingerprint string `json:"fingerprint,omitempty"`
	// Cause is the most frequent cause, as named in the access log.
	Cause  string `json:"cause"`
	Shadow bool   `json:"shadow,omitempty"` // the requests were admitted, because of shadow mode
	// Level is ok for shadow mode, for a block, and for up to 1 % of the requests.
	Level Level `json:"level"`
	// Refused is in requests per second, or in Unit if that is set.
	Refused float64 `json:"refused"`
	Unit    string  `json:"unit,omitempty"`
	// Nodes lists the nodes that refuse most.
	Nodes []NodeRefusals `json:"nodes"`
	// Rate, Who, Limit, Where and Why are the same in words. Who has the key only if that is no secret.
	Rate  string `json:"rate"`
	Who   string `json:"who"`
	Limit string `json:"limit"`
	Where string `json:"where"`
	Why   string `json:"why"`
	Remedy
}

// NodeRefusals is one node's part of a [Refusal].
type NodeRefusals struct {
	Name    string  `json:"name"`
	Refused float64 `json:"refused"`
}

// RecentChange is a change that may have caused the refusals. Its command undoes it.
type RecentChange struct {
	Time  time.Time `json:"time"`
	Words string    `json:"words"`
	Remedy
}

// Chart is the traffic of one limit over all nodes, in intervals of up to the last five minutes, newest first.
type Chart struct {
	Kind  LimitKind `json:"kind"`
	Name  string    `json:"name"`
	Title string    `json:"title"`
	// Unit and PeriodSeconds are as in a budget's status.
	Unit          string    `json:"unit"`
	PeriodSeconds int64     `json:"period_s,omitempty"`
	StepSeconds   int       `json:"step_seconds"`
	Admitted      []float64 `json:"admitted"`
	Refused       []float64 `json:"refused"` // in shadow mode, what would have been refused
	// Limit is the configured limit of a budget in each interval.
	Limit []float64 `json:"limit,omitempty"`
	// Offered is what has arrived, and is set only for a budget with a Gap. Within the gap it includes the
	// lacking nodes, as far as the responding node has recorded their traffic from gossip.
	Offered []float64 `json:"offered,omitempty"`
	// Gap is absent while the chart has the past of all nodes.
	Gap *ChartGap `json:"gap,omitempty"`
}

// ChartGap is the part of a chart whose rates are only lower bounds, because a node that ran then has
// stopped, has restarted or does not respond.
type ChartGap struct {
	// Age is the index of the newest such interval. All older ones may lack a node too.
	Age   int    `json:"age"`
	Words string `json:"words"`
}

// OverviewQuery selects the chart of an overview.
type OverviewQuery struct {
	// Chart requests a chart of Budget or, if there is no such budget, of the limit that refuses most.
	Chart  bool
	Budget string
}

// Overview returns the overview without a chart.
func (c *Client) Overview(ctx context.Context) (Overview, error) {
	return get[Overview](ctx, c, OverviewPath, nil)
}
