// Package policy represents the configured key limits as validated, normalized data.
//
// Package config creates these values, the config epoch distributes them as JSON (json.go), and
// package keylimit and the frontends enforce them. They are immutable once created. policy.go has
// the types, and validate.go their bounds. key.go, host.go, normalize.go, mistake.go and
// fingerprint.go handle the text of keys. pending.go covers configuration changes in progress, and proxy.go serves
// proxies that make their own decisions.
package policy

import (
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/matchspec"
)

// Limit is one entry of key_limits.
type Limit struct {
	Name  string `json:"name"`
	Match Match  `json:"match,omitzero"`
	// OrMatch has further conditions. The limit applies to a request that meets Match or any of
	// these. See json.go.
	OrMatch []Match `json:"-"`
	// Per lists the parts of the key. If it is empty, the limit applies only to callers that name it.
	Per []Source `json:"per"`
	// IPv6Prefix is how many bits of a client's IPv6 address count; 0 means 64. See json.go.
	IPv6Prefix int `json:"-"`
	// IPv4Prefix is how many bits of a client's IPv4 address count; 0 means 32.
	IPv4Prefix int `json:"ipv4_prefix,omitempty"`

	Default Allowed            `json:"default"`
	PlanBy  Source             `json:"plan_by,omitzero"`
	Plans   map[string]Allowed `json:"plans,omitempty"`
	Keys    map[string]Allowed `json:"keys,omitempty"` // by the key's text; several parts are joined by Separator

	// Burst turns the default amount with the shortest period into a token bucket of this size. For
	// a plan or key with a different rate, the size is scaled in proportion.
	Burst   int64 `json:"burst,omitempty"`
	Sliding bool  `json:"sliding,omitempty"`
	Strict  bool  `json:"strict,omitempty"`
	Shadow  bool  `json:"shadow,omitempty"` // count and report, but refuse nothing
	// Conserved records that a token bucket's configuration says "conserved: true". That is the default, so it has no
	// effect here. It is stored for a reader whose default differs.
	Conserved bool `json:"conserved,omitempty"`
	// Unconserved lets each side of a partition use all that a key has left. See json.go.
	Unconserved bool `json:"-"`

	// Classes divide the amount with the shortest period, which is then a token bucket.
	Classes []Class `json:"classes,omitempty"`

	// Concurrent is how many requests of one key may be in progress in the cluster; 0 means any
	// number. If it is set, Default may have no amounts.
	Concurrent int64 `json:"concurrent,omitempty"`
	// CountStatus lists, in ascending order, the response statuses that count. A request holds its
	// cost until the status is known, and any other status frees it. If empty, all requests count.
	CountStatus []int `json:"count_status,omitempty"`
	// Ban is how long a key stays refused once it has exceeded an amount.
	Ban time.Duration `json:"ban,omitempty"`

	// CostOf names a budget. A request then costs the same as in that budget, in the budget's unit,
	// including any later correction. If CostOf is empty, each request costs 1.
	CostOf string `json:"cost_of,omitempty"`
	// Unit is what the amounts count, such as tokens or bytes. It is empty for requests, and
	// money.Unit for microdollars.
	Unit string `json:"unit,omitempty"`
}

// Matches returns the alternative conditions of the limit, of which there is at least one.
func (l *Limit) Matches() []Match { return append([]Match{l.Match}, l.OrMatch...) }

// SetMatches is the inverse of Matches. With an empty list, the limit applies to all requests.
func (l *Limit) SetMatches(all []Match) {
	l.Match, l.OrMatch = (Match{}), nil
	if len(all) > 0 {
		l.Match, l.OrMatch = all[0], append(l.OrMatch, all[1:]...)
	}
}

// IsConserved reports whether the sides of a partition divide what a key has left.
func (l *Limit) IsConserved() bool { return !l.Unconserved && !l.Strict }

// OnlyCallers reports whether the limit reads no key from requests, so that it applies only to
// programs that name it.
func (l *Limit) OnlyCallers() bool { return len(l.Per) == 0 }

// Sources returns the parts of the key: Per, or the single part that a caller supplies.
func (l *Limit) Sources() []Source {
	if l.OnlyCallers() {
		return []Source{{From: Caller}}
	}
	return l.Per
}

// Priced is the CostOf of a limit in dollars. No budget can have this name.
const Priced = "$"

// Separator separates the parts of a multi-part key in text.
const Separator = ","

// Match selects the requests that a limit applies to.
type Match = matchspec.Match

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
	Client     From = "client" // the client's address; see Limit.AppendClient
	Query      From = "query"
	Cookie     From = "cookie"
	Path       From = "path"
	Tenant     From = "tenant"
	Host       From = "host"
	Clearance  From = "clearance" // the identity of a clearance cookie; the limit skips requests without one
	Descriptor From = "descriptor"
	Caller     From = "caller's key" // never in Per; see Limit.Sources
)

// Allowed is the set of amounts that a key may use. With no amounts, the key is unlimited, unless
// Blocked is set.
type Allowed struct {
	Amounts []Amount `json:"amounts,omitempty"` // all apply; no two have the same period
	Blocked bool     `json:"blocked,omitempty"`
}

// Amount is a number of units per period, such as 100/min.
type Amount struct {
	Units    int64           `json:"units"`
	Period   time.Duration   `json:"period,omitempty"`   // 0 if Calendar is set
	Calendar calendar.Period `json:"calendar,omitempty"` // a day or a month in the cluster's time zone
}
