package api

import (
	"context"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// Tenants is the response of GET /v1/tenants.
type Tenants struct {
	Node string `json:"node"`
	// The month of the totals, such as 2026-03; a month with a custom first day is named after that
	// day.
	Month string `json:"month"`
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
	// PeriodSeconds is the period in which the budget's limit was written, or 0 for a second.
	PeriodSeconds int64 `json:"period_s,omitempty"`
	// RefusalsOnly marks a class that caps its tenants (tenants.each) without sharing fairly among
	// them. For such a class, the list has only the tenants that this node recently refused most,
	// with their refusal rate and the refusals since they entered the list.
	RefusalsOnly bool `json:"refusals_only,omitempty"`
	// Part is the cluster-wide rate that fair sharing gives a tenant of weight 1 with unmet demand;
	// 0 while all demand is met.
	Part    float64  `json:"part"`
	Known   int      `json:"known"` // number of tenants, including those not listed
	Total   Totals   `json:"total"` // totals over all tenants
	Tenants []Tenant `json:"tenants"`
}

// Tenant is one tenant of a class.
type Tenant struct {
	ID     string  `json:"id"`             // the first 16 hexadecimal digits of the name's SHA-256
	Name   string  `json:"name,omitempty"` // percent-encoded where it is not plain text
	Weight float64 `json:"weight"`
	Limit  float64 `json:"limit,omitempty"` // the tenant's cluster-wide limit
	// Blocked is true if all requests of the tenant are refused.
	Blocked bool `json:"blocked,omitempty"`
	// LimitPeriodSeconds is the period in which Limit was written, or 0 for a second.
	LimitPeriodSeconds int64 `json:"limit_period_s,omitempty"`
	// Rate and RefusedRate are recent rates, summed over the nodes that report the tenant.
	Rate        float64 `json:"rate"`
	RefusedRate float64 `json:"refused_rate"`
	Nodes       int     `json:"nodes"`
	Total       Totals  `json:"total"`
	// Words explains the figures. It is set only if the query selected this tenant.
	Words []string `json:"words,omitempty"`
}

// Unnamed is the display name of the tenant for requests that identify no tenant.
const Unnamed = "(unnamed)"

// Totals are counted at the responding node since the start of the month.
type Totals struct {
	Requests int64 `json:"requests"` // admitted requests
	Used     int64 `json:"used"`     // cost of the admitted requests, in budget units
	Refusals int64 `json:"refusals"`
	Refused  int64 `json:"refused"` // cost of the refused requests, in budget units
}

// Allowance is the current day's or month's quota of a budget, or of one of its tenants.
type Allowance struct {
	Budget string    `json:"budget"`
	Tenant string    `json:"tenant,omitempty"` // the tenant's id
	Name   string    `json:"name,omitempty"`
	Unit   string    `json:"unit"`
	Per    string    `json:"per"`
	Ends   time.Time `json:"ends"`
	Amount int64     `json:"amount"`
	Used   int64     `json:"used"` // total used by all nodes
	Here   int64     `json:"here"` // the amount that this node can still spend without contacting its peers
	// State is ok, spent, waiting (for peers) or unsaved.
	State string `json:"state"`
}

// AlarmAllowance means that a budget's allowance is spent, or that this node cannot obtain more of
// an allowance.
const AlarmAllowance AlarmKind = "allowance"

// The alarms about counts that are unsaved, lost or implausible.
const (
	AlarmUsage  AlarmKind = "usage"  // the tenants' totals cannot be saved
	AlarmLoss   AlarmKind = "loss"   // a file and its spare copy are lost, or counts may be missing
	AlarmReport AlarmKind = "report" // a proxy reported more requests than its quota could have admitted
)

// TenantQuery selects tenants. Empty names select all.
type TenantQuery struct {
	Budget, Class string
	ID            string
	By            string // one of TenantOrders
	Top           int    // tenants to list per class, 1 to TenantsMax
}

// Bounds of TenantQuery.Top.
const (
	TenantsDefault = 20
	TenantsMax     = 10_000
)

// TenantOrders lists the sort orders for tenants: by recent use, by recent refusals, and by the
// month's cost or requests.
func TenantOrders() []string { return []string{"use", "refusals", "cost", "requests"} }

// Tenants returns the heaviest tenants and the allowances.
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

// Of returns a copy of the class for displaying one tenant's rates. If the tenant has its own
// limit, the copy uses that limit's period, such as a minute.
func (c *TenantClass) Of(t *Tenant) *TenantClass {
	shown := *c
	if t.Limit > 0 {
		shown.PeriodSeconds = t.LimitPeriodSeconds
	}
	return &shown
}
