// Package policy is key limits as the operator wrote them, checked and in one spelling. The
// configuration makes these values, the epoch carries them as JSON, and the doors follow them.
// They are plain data, and are not changed once they are made.
package policy

import (
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
)

// Limit is one entry of key_limits.
type Limit struct {
	Name  string   `json:"name"`
	Match Match    `json:"match,omitzero"`
	Per   []Source `json:"per"` // together they are the key
	// IPv6Prefix is how many bits of a client's IPv6 address count; 0 means 64. See json.go.
	IPv6Prefix int `json:"-"`

	Default Allowed            `json:"default"`
	PlanBy  Source             `json:"plan_by,omitzero"`
	Plans   map[string]Allowed `json:"plans,omitempty"`
	Keys    map[string]Allowed `json:"keys,omitempty"` // by the key's text; several parts are joined by Separator

	Burst   int64 `json:"burst,omitempty"` // makes the default's amount of the shortest period a token bucket; that of a plan or key scales with its rate
	Sliding bool  `json:"sliding,omitempty"`
	Strict  bool  `json:"strict,omitempty"`
	Shadow  bool  `json:"shadow,omitempty"` // count and report, but refuse nothing

	// CostOf names a budget. A request then costs what it is charged there, in that budget's unit,
	// with the same correction afterwards. Without it a request costs 1.
	CostOf string `json:"cost_of,omitempty"`
	// Unit is what the amounts count, such as tokens or bytes. It is empty for requests, and
	// money.Unit for microdollars.
	Unit string `json:"unit,omitempty"`
}

// Priced is the CostOf of a limit in dollars. No budget can have this name.
const Priced = "$"

// Separator stands between the parts of a key where a person writes one.
const Separator = ","

// Match says which requests a limit applies to. The zero value matches all. The fields mean what
// they mean in a listener's rule.
type Match struct {
	Methods  []string          `json:"methods,omitempty"`
	Host     string            `json:"host,omitempty"`
	Path     string            `json:"path,omitempty"`
	Headers  map[string]string `json:"headers,omitempty"`
	Networks []string          `json:"networks,omitempty"`
	// Descriptor has entries that an Envoy descriptor must have.
	Descriptor map[string]string `json:"descriptor,omitempty"`
}

// Source is a part of a request that a key or a plan is read from.
type Source struct {
	From From   `json:"from"`
	Name string `json:"name,omitempty"` // of the header, parameter, cookie or descriptor entry
}

// From is a kind of source.
type From string

// The kinds of sources.
const (
	Header     From = "header"
	Client     From = "client" // its address; see Limit.AppendClient
	Query      From = "query"
	Cookie     From = "cookie"
	Path       From = "path"
	Tenant     From = "tenant"
	Descriptor From = "descriptor"
)

// Allowed is what a key may use. Without amounts it is unlimited, or else blocked.
type Allowed struct {
	Amounts []Amount `json:"amounts,omitempty"` // all apply; no two have the same period
	Blocked bool     `json:"blocked,omitempty"`
}

// Amount is so many units in a period.
type Amount struct {
	Units    int64           `json:"units"`
	Period   time.Duration   `json:"period,omitempty"`   // 0 under a calendar
	Calendar calendar.Period `json:"calendar,omitempty"` // a day or a month of the cluster's zone
}
