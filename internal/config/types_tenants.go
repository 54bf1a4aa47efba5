package config

import "time"

// Tenants configures how the tenants of one class share it, and the cap on each tenant.
type Tenants struct {
	// Fair shares the class among competing tenants by weight; a lone tenant may use all of it.
	// Default false, unless named, unnamed, retry_budget or credits is set.
	Fair bool `yaml:"fair,omitempty" default:"false"`
	// Named lists up to 1000 tenants with their own settings. Default none.
	Named []NamedTenant `yaml:"named,omitempty"`
	// Unnamed decides how unlisted tenants count: separate gives each weight 1; together treats
	// them as a single tenant, so inventing names gains nothing. Default separate.
	Unnamed Unnamed `yaml:"unnamed,omitempty"`
	// RetryBudget limits the refused traffic of one key at one address, as a percentage of its
	// tenant's fair share. A client that exceeds it is served last. 200% to 10000%. Default none.
	RetryBudget Percent `yaml:"retry_budget,omitempty"`
	// Credits is how long a tenant's unused share is tracked for repayment. The tenant's weight is
	// doubled until it has caught up. 10s to 24h. Default 0s: off.
	Credits time.Duration `yaml:"credits,omitempty" default:"0s"`
	// Each caps every tenant on each node, as a percentage above 0 or as a rate such as
	// "50/s per node". A rate without those two words is an error. A percentage is of
	// the class's available or reserved rate on that node, whichever is higher, so it roughly holds
	// cluster-wide too. A class with no reserve needs a rate. Required, unless fair is true. For a
	// cluster-wide cap, use key_limits.
	Each TenantBound `yaml:"each,omitzero"`
	// Burst is how many seconds of its rate a tenant can accumulate, at least two requests. Under
	// tenants.each, a new tenant starts full. 10ms to 1h. Default 0s: that rate's period if above a
	// second (5/min admits five at once), otherwise the budget's burst.
	Burst time.Duration `yaml:"burst" default:"0s"`
	// Keys is how many tenants the node tracks in this class before evicting the least active. A
	// tenant takes 28 bytes with fair, and 64 with tenants.each. 1 to 16,000,000. Default 100000.
	Keys int `yaml:"keys" default:"100000"`
}

// NamedTenant is the settings of one tenant.
type NamedTenant struct {
	// Name is the tenant's header value, descriptor value or address, at most 64 bytes. All nodes
	// store it, so avoid secrets. Required, unique.
	Name string `yaml:"name"`
	// Weight is the tenant's relative share, 1 to 1000. Default 1.
	Weight int64 `yaml:"weight" default:"1"`
	// Limit is the tenant's cluster-wide maximum rate. It overrides tenants.each, and may be
	// higher. blocked or 0/s refuses all the tenant's requests. Default none.
	Limit *Limit `yaml:"limit,omitempty"`
	// Allowances are the tenant's totals per calendar day or month. Default none.
	Allowances []Allowance `yaml:"allowances,omitempty"`
}

// Unnamed is how a class counts the tenants that it does not list.
type Unnamed string

// The values of tenants.unnamed.
const (
	Separate Unnamed = "separate"
	Together Unnamed = "together"
)

func (Unnamed) Choices() []string { return []string{string(Separate), string(Together)} }
