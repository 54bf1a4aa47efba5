package api

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/money"
)

// UsagePath is the route of a month's bill.
const UsagePath = "/v1/usage"

// Usage is each team's use of each model in one month, summed over all nodes.
type Usage struct {
	Month string `json:"month"`
	// Months lists the months for which the node has data, newest first.
	Months []string `json:"months"`
	// Since is the time of the first call that is counted.
	Since time.Time `json:"since,omitzero"`
	// USD is the exact total of all lines in dollars, as a decimal string.
	USD string `json:"usd"`
	// EstimatedUSD is the part of USD that is an estimate. It is absent if there is none.
	EstimatedUSD string      `json:"estimated_usd,omitempty"`
	Lines        []UsageLine `json:"lines"`
	Nodes        []UsageNode `json:"nodes"`
	// Complete is true if no call is known to be missing. Otherwise Gaps describes what may be
	// missing.
	Complete bool     `json:"complete"`
	Gaps     []string `json:"gaps,omitempty"`
	// Missing lists the times whose calls may be missing, oldest first. If there are any, USD minus
	// EstimatedUSD is a lower bound.
	Missing []Interval `json:"missing,omitempty"`
	// Tenants is absent in a cluster without fair classes. The other fields cover only calls to
	// models.
	Tenants *TenantUsage `json:"tenants,omitempty"`
}

// TenantUsage is the month's usage by the tenants of fair classes, summed over all nodes.
type TenantUsage struct {
	// Months lists the months for which the node has data, newest first.
	Months []string `json:"months"`
	// Lines are sorted by budget and class, and then by falling use.
	Lines []TenantUsageLine `json:"lines"`
	Nodes []UsageNode       `json:"nodes"`
	// Complete is true if no request is known to be missing. Otherwise Gaps describes what may be
	// missing.
	Complete bool     `json:"complete"`
	Gaps     []string `json:"gaps,omitempty"`
	// Missing lists the times whose requests may be missing, oldest first.
	Missing []Interval `json:"missing,omitempty"`
}

// TenantUsageLine is what one tenant has used in one class.
type TenantUsageLine struct {
	Budget string `json:"budget"`
	Class  string `json:"class"`
	// Tenant is the tenant's id, or "other" for the sum of all tenants without their own line.
	Tenant string `json:"tenant"`
	// Name is set only with usage.names, and is escaped as in the usage file.
	Name  string `json:"name,omitempty"`
	Total Totals `json:"total"`
}

// CSV returns a header and one row per line, with the columns of a node's usage file except the
// node column.
func (u *TenantUsage) CSV(month string) []string {
	rows := []string{"month,budget,class,tenant,name,requests,used,refusals,refused"}
	for _, l := range u.Lines {
		t := l.Total
		rows = append(rows, fmt.Sprintf("%s,%s,%s,%s,%s,%d,%d,%d,%d", month, l.Budget, l.Class, l.Tenant, l.Name, t.Requests, t.Used, t.Refusals, t.Refused))
	}
	return rows
}

// UsageLine is one team's use of one model. Team and model names are escaped like tenant names.
type UsageLine struct {
	Team  string `json:"team"`
	Model string `json:"model"`
	Calls int64  `json:"calls"`
	// Guessed counts the calls whose responses did not report token usage, so that an estimate was
	// billed.
	Guessed int64 `json:"guessed,omitempty"`
	// Pending counts those of the guessed calls whose usage may still replace the estimate, such as
	// batches that nobody has fetched yet.
	Pending int64 `json:"pending,omitempty"`
	// Unpriced counts the calls that had no price at all. Their tokens are counted, but cost nothing.
	Unpriced int64 `json:"unpriced,omitempty"`
	// UnpricedReasons says why calls were unpriced, entirely or in part. A call can have several.
	UnpricedReasons []UsageReason `json:"unpriced_reasons,omitempty"`
	// IgnoredFields lists the price fields in the model's table entry that had no effect.
	IgnoredFields []string `json:"ignored_fields,omitempty"`
	USD           string   `json:"usd"`
	// EstimatedUSD is the part of USD that is an estimate. It is absent if there is none.
	EstimatedUSD string      `json:"estimated_usd,omitempty"`
	Kinds        []UsageKind `json:"kinds"`
}

// UsageReason counts the calls that lacked a price for one reason.
type UsageReason struct {
	// Reason is no_prices, or names what had no price, as in tier:turbo or tool:x_search.
	Reason string `json:"reason"`
	Calls  int64  `json:"calls"`
}

// UsageKind is the usage of one kind of token or other unit. Each token belongs to exactly one kind.
type UsageKind struct {
	// Kind is a kind of token, such as input, cached_input or output, or another unit, such as
	// searches, images or input_seconds. Tokens is the count in either case.
	Kind   string `json:"kind"`
	Tokens int64  `json:"tokens"`
	USD    string `json:"usd"`
}

// UsageNode says how completely a bill covers one node's calls.
type UsageNode struct {
	Name  string     `json:"name"`
	State UsageState `json:"state"`
	// Until is the time up to which calls are counted, for a node that did not respond or has
	// crashed.
	Until time.Time `json:"until,omitzero"`
}

// UsageState is current, stopped, crashed, old or missing.
type UsageState string

// The states. The bill includes all calls of a current or stopped node.
const (
	UsageCurrent UsageState = "current" // the node responded
	UsageStopped UsageState = "stopped" // the node shut down cleanly
	UsageCrashed UsageState = "crashed" // the node crashed and has restarted
	UsageOld     UsageState = "old"     // the node did not respond, so an older copy of its data is used
	UsageMissing UsageState = "missing" // the node did not respond, and there is no copy of its data
)

// Usage returns the bill of a month, or of the current month if month is "".
func (c *Client) Usage(ctx context.Context, month string) (Usage, error) {
	return get[Usage](ctx, c, UsagePath, url.Values{"month": {month}})
}

// CSV returns a header and one row per team, model and kind of token. Names are already escaped, so
// no field needs quotes. Extra rows give the number of calls, and what is estimated or unpriced.
// Their cost is 0, so that the column usd adds up to the total.
func (u *Usage) CSV() []string {
	rows := []string{"month,team,model,kind,count,usd"}
	for _, l := range u.Lines {
		for _, k := range slices.Concat([]UsageKind{{"calls", l.Calls, "0.00"}}, l.Kinds, l.remarks()) {
			rows = append(rows, fmt.Sprintf("%s,%s,%s,%s,%d,%s", u.Month, l.Team, l.Model, k.Kind, k.Tokens, k.USD))
		}
	}
	return rows
}

func (l *UsageLine) remarks() (rows []UsageKind) {
	add := func(kind string, count int64) {
		if count > 0 {
			rows = append(rows, UsageKind{kind, count, "0.00"})
		}
	}
	add("estimated_calls", l.Guessed)
	add("estimated_microdollars", money.ParseSum(l.EstimatedUSD).CeilMicro())
	add("pending_calls", l.Pending)
	for _, r := range l.UnpricedReasons {
		add("unpriced:"+r.Reason, r.Calls)
	}
	for _, field := range l.IgnoredFields {
		add("ignored:"+field, l.Calls)
	}
	return rows
}
