package api

import (
	"context"
	"fmt"
	"net/url"
	"time"
)

// UsagePath is the route of a month's bill.
const UsagePath = "/v1/usage"

// Usage is what the teams have used of each model in one month, at all nodes.
type Usage struct {
	Month string `json:"month"`
	// Months lists those of which the node has anything, newest first.
	Months []string `json:"months"`
	// Since is the time of the first call that is counted.
	Since time.Time `json:"since,omitzero"`
	// USD is the exact dollars for all lines, as a decimal number in a string.
	USD   string      `json:"usd"`
	Lines []UsageLine `json:"lines"`
	Nodes []UsageNode `json:"nodes"`
	// Complete says that no call is known to be missing. Otherwise Gaps say what may be.
	Complete bool     `json:"complete"`
	Gaps     []string `json:"gaps,omitempty"`
	// Tenants is absent in a cluster without fair classes. The fields above are only about calls to models.
	Tenants *TenantUsage `json:"tenants,omitempty"`
}

// TenantUsage is what the tenants of fair classes have used in the same month, at all nodes.
type TenantUsage struct {
	// Months lists those of which the node has anything, newest first.
	Months []string `json:"months"`
	// Lines are sorted by budget and class, and then by falling use.
	Lines []TenantUsageLine `json:"lines"`
	Nodes []UsageNode       `json:"nodes"`
	// Complete says that no request is known to be missing. Otherwise Gaps say what may be.
	Complete bool     `json:"complete"`
	Gaps     []string `json:"gaps,omitempty"`
}

// TenantUsageLine is what one tenant has used in one class.
type TenantUsageLine struct {
	Budget string `json:"budget"`
	Class  string `json:"class"`
	// Tenant is its id, or other for all that have no line of their own.
	Tenant string `json:"tenant"`
	// Name needs usage.names, and is escaped as in the usage file.
	Name  string `json:"name,omitempty"`
	Total Totals `json:"total"`
}

// CSV returns a header and the lines, with the columns of a node's usage file but for the node.
func (u *TenantUsage) CSV(month string) []string {
	rows := []string{"month,budget,class,tenant,name,requests,used,refusals,refused"}
	for _, l := range u.Lines {
		t := l.Total
		rows = append(rows, fmt.Sprintf("%s,%s,%s,%s,%s,%d,%d,%d,%d", month, l.Budget, l.Class, l.Tenant, l.Name, t.Requests, t.Used, t.Refusals, t.Refused))
	}
	return rows
}

// UsageLine is what one team has used of one model. Their names are escaped as those of tenants are.
type UsageLine struct {
	Team  string `json:"team"`
	Model string `json:"model"`
	Calls int64  `json:"calls"`
	// Guessed is the calls whose answers did not state their tokens, so that an estimate stands in.
	Guessed int64 `json:"guessed,omitempty"`
	// Unpriced is the calls at nodes without prices. They have tokens, and no money.
	Unpriced int64       `json:"unpriced,omitempty"`
	USD      string      `json:"usd"`
	Kinds    []UsageKind `json:"kinds"`
}

// UsageKind is the tokens of one kind. No token is of two kinds.
type UsageKind struct {
	// Kind is input, cached_input, cache_write, cache_write_hour, audio_input, output, reasoning,
	// audio_output, image_output, or searches, which are counted by the piece.
	Kind   string `json:"kind"`
	Tokens int64  `json:"tokens"`
	USD    string `json:"usd"`
}

// UsageNode says how much of one node's calls a bill has.
type UsageNode struct {
	Name  string     `json:"name"`
	State UsageState `json:"state"`
	// Until is the time up to which the calls of a node that has not answered, or has crashed, are counted.
	Until time.Time `json:"until,omitzero"`
}

// UsageState is current, stopped, crashed, old or missing.
type UsageState string

// The states. A bill has all calls of a node in the first two.
const (
	UsageCurrent UsageState = "current" // it has answered
	UsageStopped UsageState = "stopped" // as planned
	UsageCrashed UsageState = "crashed" // and runs again
	UsageOld     UsageState = "old"     // it does not answer, and a copy stands in
	UsageMissing UsageState = "missing" // it does not answer, and there is no copy
)

// Usage asks for the bill of a month, or of the present one for "".
func (c *Client) Usage(ctx context.Context, month string) (Usage, error) {
	return get[Usage](ctx, c, UsagePath, url.Values{"month": {month}})
}

// CSV returns a header, and a line for each team, model and kind of token. The names are escaped
// already, so no field needs quotes. The kind calls has their number, and no money.
func (u *Usage) CSV() []string {
	rows := []string{"month,team,model,kind,count,usd"}
	for _, l := range u.Lines {
		for _, k := range append([]UsageKind{{"calls", l.Calls, "0.00"}}, l.Kinds...) {
			rows = append(rows, fmt.Sprintf("%s,%s,%s,%s,%d,%s", u.Month, l.Team, l.Model, k.Kind, k.Tokens, k.USD))
		}
	}
	return rows
}
