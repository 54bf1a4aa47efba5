package config

import "time"

// Tenants says how the tenants of one class share it, and what bounds each of them.
type Tenants struct {
	// Fair shares the class by weight: a tenant alone may use all of it, and tenants that
	// compete get their parts. Default false, unless named, unnamed, retry_budget or
	// credits is set.
	Fair bool `yaml:"fair,omitempty" default:"false"`
	// Named lists the tenants that have settings, at most 1000. Default none.
	Named []NamedTenant `yaml:"named,omitempty"`
	// Unnamed is how the other tenants count: separate, each with weight 1, or together as
	// one tenant of weight 1 with one bound, so that invented names gain nothing. Default separate.
	Unnamed Unnamed `yaml:"unnamed,omitempty"`
	// RetryBudget is how much of the work of one key at one address may be refused, as a
	// percentage of its tenant's fair part. Beyond that, it is served last. Range 200% to
	// 10000%. Default none: refusals are free.
	RetryBudget Percent `yaml:"retry_budget,omitempty"`
	// Credits is for how long a tenant's unused part is remembered; its weight is doubled
	// until it has caught up. Range 10s to 24h. Default 0s: no such memory.
	Credits time.Duration `yaml:"credits,omitempty" default:"0s"`
	// Each is the most that one tenant gets at each node, as a rate or a percentage. A
	// percentage is of what the class could get at the node, or of its base there if that is
	// more. Over all nodes, a tenant then gets about that part of the class. A class with a
	// reserve of 0 has no base, and needs a rate. Above 0. Required, unless the class is fair.
	// For a limit over all nodes, use key_limits.
	Each Portion `yaml:"each,omitzero"`
	// Burst is how many seconds of its rate or fair part a tenant can save up, at least
	// two requests. Under each, a new tenant has that many seconds at once. Range 10ms to 1h.
	// Default 0s: the period of each if that is longer than a second, so that 5/min lets five
	// pass at once, and else the budget's burst.
	Burst time.Duration `yaml:"burst" default:"0s"`
	// Keys is how many tenants the node tracks at once in this class, 1 to 16,000,000.
	// Each takes 28 bytes for fair and 64 for each. Default 100000. Beyond that, the least
	// active tenants are forgotten.
	Keys int `yaml:"keys" default:"100000"`
}

// NamedTenant is the settings of one tenant.
type NamedTenant struct {
	// Name is the tenant as a door finds it: the value of the header or descriptor, or an
	// address. At most 64 bytes. All nodes store it, so it should be no secret. Required, unique.
	Name string `yaml:"name"`
	// Weight is the tenant's part relative to others, a whole number from 1 to 1000.
	// Default 1.
	Weight int64 `yaml:"weight" default:"1"`
	// Limit is the most that the tenant gets at all nodes together. It replaces each, so it
	// may be higher. blocked, or 0/s, refuses all of the tenant's requests. Default none.
	Limit *Limit `yaml:"limit,omitempty"`
	// Allowances are the tenant's own, like those of a budget. Default none.
	Allowances []Allowance `yaml:"allowances,omitempty"`
}

// Unnamed is how a class counts the tenants that it does not list.
type Unnamed string

// The two ways.
const (
	Separate Unnamed = "separate"
	Together Unnamed = "together"
)

func (Unnamed) Choices() []string { return []string{string(Separate), string(Together)} }
