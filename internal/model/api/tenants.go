package api

import (
	"context"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// Tenants is the answer of GET /v1/tenants.
type Tenants struct {
	Node  string `json:"node"`
	Month string `json:"month"` // of the totals, named after its first day, such as 2026-03
	// Names says whether this node shows the names of tenants beside their ids.
	Names      bool          `json:"names"`
	Classes    []TenantClass `json:"classes"`
	Allowances []Allowance   `json:"allowances"`
}

// TenantClass is the tenants of one class. Rates are in units per second.
type TenantClass struct {
	Budget string `json:"budget"`
	Class  string `json:"class"`
	Unit   string `json:"unit"`
	// PeriodSeconds is as in [Budget].
	PeriodSeconds int64 `json:"period_s,omitempty"`
	// RefusalsOnly marks a class with tenants.each that is not fair. It lists only whom this node
	// has refused most lately, with that rate and the refusals since the tenant is listed.
	RefusalsOnly bool `json:"refusals_only,omitempty"`
	// Part is what a busy tenant of weight 1 gets over all nodes; 0 while all demand is met.
	Part    float64  `json:"part"`
	Known   int      `json:"known"` // tenants, including those not listed
	Total   Totals   `json:"total"` // of all tenants
	Tenants []Tenant `json:"tenants"`
}

// Tenant is one tenant of a class.
type Tenant struct {
	ID     string  `json:"id"`             // the first 16 hexadecimal digits of the name's SHA-256
	Name   string  `json:"name,omitempty"` // percent-encoded where it is not plain text
	Weight float64 `json:"weight"`
	Limit  float64 `json:"limit,omitempty"` // over all nodes
	// Blocked says that all requests of the tenant are refused.
	Blocked bool `json:"blocked,omitempty"`
	// LimitPeriodSeconds is the time that Limit was written for, or 0 for a second.
	LimitPeriodSeconds int64 `json:"limit_period_s,omitempty"`
	// Rate and RefusedRate are recent, and sums over the nodes that report the tenant.
	Rate        float64 `json:"rate"`
	RefusedRate float64 `json:"refused_rate"`
	Nodes       int     `json:"nodes"`
	Total       Totals  `json:"total"`
	// Words explain the figures. They are set only if this tenant was asked for.
	Words []string `json:"words,omitempty"`
}

// Unnamed is shown as the name of the tenant of requests that name none.
const Unnamed = "(unnamed)"

// Totals are counted at the answering node since the start of the month.
type Totals struct {
	Requests int64 `json:"requests"` // admitted
	Used     int64 `json:"used"`     // what they cost, in units
	Refusals int64 `json:"refusals"`
	Refused  int64 `json:"refused"` // what they would have cost
}

// Allowance is the present day or month of a budget, or of one tenant of it.
type Allowance struct {
	Budget string    `json:"budget"`
	Tenant string    `json:"tenant,omitempty"` // its id
	Name   string    `json:"name,omitempty"`
	Unit   string    `json:"unit"`
	Per    string    `json:"per"`
	Ends   time.Time `json:"ends"`
	Amount int64     `json:"amount"`
	Used   int64     `json:"used"` // by all nodes
	Here   int64     `json:"here"` // what this node can still spend without its peers
	// State is ok, spent, waiting (for peers) or unsaved.
	State string `json:"state"`
}

// AlarmAllowance says that a budget's allowance is spent, or that this node cannot claim
// more of an allowance.
const AlarmAllowance AlarmKind = "allowance"

// The alarms of counts that are in danger, gone or doubted.
const (
	AlarmUsage  AlarmKind = "usage"  // the tenants' totals cannot be saved
	AlarmLoss   AlarmKind = "loss"   // a file is lost with its spare, or counts may be missing
	AlarmReport AlarmKind = "report" // a proxy reported more than it can have admitted
)

// TenantQuery selects tenants. Empty names select all.
type TenantQuery struct {
	Budget, Class string
	ID            string
	By            string // one of TenantOrders
	Top           int    // in each class, 1 to TenantsMax
}

// Bounds of TenantQuery.Top.
const (
	TenantsDefault = 20
	TenantsMax     = 10_000
)

// TenantOrders lists the orders of tenants: by recent use, by recent refusals, and by the
// month's cost and requests.
func TenantOrders() []string { return []string{"use", "refusals", "cost", "requests"} }

// Tenants asks for the heaviest tenants and the allowances.
func (c *Client) Tenants(ctx context.Context, q TenantQuery) (Tenants, error) {
	query := url.Values{"budget": {q.Budget}, "class": {q.Class}, "id": {q.ID}, "by": {q.By}, "top": {strconv.Itoa(q.Top)}}
	return get[Tenants](ctx, c, "/v1/tenants", query)
}

// AmountWords writes a number of a budget's units.
func AmountWords(n int64, unit string) string {
	if unit == "B/s" {
		return humanize.SIWithDigits(float64(n), 2, "B")
	}
	return humanize.Comma(n) + strings.TrimSuffix(unit, "/s")
}

// RateWords writes a rate per second in the period of the class's limit.
func (c *TenantClass) RateWords(x float64) string {
	return RateWords(x, InPeriod(c.Unit, c.PeriodSeconds))
}

// Of returns the class with the period in which a tenant's rates are shown: that of its own limit,
// if it has one.
func (c *TenantClass) Of(t *Tenant) *TenantClass {
	shown := *c
	if t.Limit > 0 {
		shown.PeriodSeconds = t.LimitPeriodSeconds
	}
	return &shown
}
