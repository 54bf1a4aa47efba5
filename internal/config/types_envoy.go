package config

import "time"

// Envoy is one door for Envoy proxies: gRPC, with the rate limit service (RLS)
// and the rate limit quota service (RLQS) of version 3.
type Envoy struct {
	// Name of the door, shown in logs and metrics. Required, unique among doors.
	Name string `yaml:"name"`
	// Listen is IP:PORT or unix:/path/of/socket; port 0 takes a free one.
	// Required.
	Listen Endpoint `yaml:"listen"`
	// TLS makes the door speak TLS; with client_ca_file, mutual TLS.
	TLS TLS `yaml:"tls,omitempty"`
	// Shadow decides and counts and answers OK to everything. Default false.
	Shadow bool `yaml:"shadow" default:"false"`
	// OnUnknown is what happens to descriptors of a domain that is not listed
	// or that no rule matches: default (the class below), deny, or allow under
	// the key limits alone. Default default; allow without budgets, or with ratelimit.
	OnUnknown OnUnknown `yaml:"on_unknown" default:"default"`
	// Default is where such descriptors go. Required unless on_unknown is deny
	// or allow.
	Default Target `yaml:"default,omitempty"`
	// RLS serves the rate limit service: one call for each request. Default
	// true.
	RLS bool `yaml:"rls" default:"true"`
	// Quota serves the rate limit quota service: Envoys decide locally from assigned quotas.
	Quota Quota `yaml:"quota"`
	// ClientKey is the descriptor key that identifies a client, such as remote_address, so
	// that its repeats of refused requests do not count as new demand. Default empty:
	// every request is new.
	ClientKey string `yaml:"client_key"`
	// Headers are the rate-limit headers that Envoy adds to responses, as for a listener:
	// ietf, draft03, x or off. Default ietf.
	Headers Headers `yaml:"headers" default:"ietf"`
	// RetryJitter adds up to this much at random to Retry-After. 0s to 1m. Default
	// 0s: none.
	RetryJitter time.Duration `yaml:"retry_jitter" default:"0s"`
	// Metadata adds budget, class and reason of each decision as dynamic metadata
	// for access logs; clients do not see it. Default false.
	Metadata bool `yaml:"metadata" default:"false"`
	// RateLimit answers by the configuration of envoyproxy/ratelimit. Calls that it admits
	// are also charged to the domains below and to key_limits. Its own answers have headers
	// only with headers: draft03 or x. Default none.
	RateLimit *RateLimit `yaml:"ratelimit,omitempty"`
	// Domains are the rate limit domains of the Envoys' configurations. Default
	// none: everything is unknown.
	Domains []Domain `yaml:"domains"`

	// These come from the environment of subak ratelimit, and from no file.
	MaxAge, MaxAgeGrace time.Duration `yaml:"-"`
}

// Quota is the rate limit quota service of an Envoy door.
type Quota struct {
	// Enabled serves it. Default false.
	Enabled bool `yaml:"enabled" default:"false"`
	// TTL is how long an assignment lasts without renewal, and how long
	// capacity takes at most to move from one Envoy to another. Whole seconds, from
	// 1s to 10s and below gossip.term. Default 2s. With 10s, a term of 13s and a data
	// directory, Envoys keep their quotas over a lost stream or a restart of the node.
	TTL time.Duration `yaml:"ttl" default:"2s"`
}

// Domain is one rate limit domain.
type Domain struct {
	// Name of the domain, as in the Envoys' configuration. Required, unique in
	// its door.
	Name string `yaml:"name"`
	// Budget is the name of an entry of budgets. Required unless every rule names
	// one.
	Budget string `yaml:"budget,omitempty"`
	// Class is for descriptors that match no rule of the domain. Default
	// the budget's only class; if it has several, they go where on_unknown says.
	Class string `yaml:"class,omitempty"`
	// CostsAfterwards is for a gateway that checks with 0 or 1 hits, and reports the true cost when
	// the answer is done. Budgets, tenants and key limits then book each such cost, as a debt if need
	// be. A domain needs no budget for it. Default false: a cost counts only if it fits.
	CostsAfterwards bool `yaml:"costs_afterwards,omitempty" default:"false"`
	// Rules are tried in order for each descriptor; the first match decides.
	// Default none.
	Rules []DescriptorRule `yaml:"rules"`
}

// DescriptorRule sends matching descriptors to a class.
type DescriptorRule struct {
	// Match maps keys of the descriptor to the pattern that their values must
	// fit, where * stands for any text. Required; at least one key.
	Match map[string]string `yaml:"match"`
	// Allow lets the descriptors pass without any limit or charge. Such a rule has only match
	// besides. Default false.
	Allow bool `yaml:"allow,omitempty" default:"false"`
	// Budget is the name of an entry of budgets. Default none: the domain's.
	Budget string `yaml:"budget,omitempty"`
	// Class is the name of a class of that budget. Default its only class, or else
	// the domain's.
	Class string `yaml:"class,omitempty"`
	// Cost is what one hit takes from the budget, in whole units. From 1 to
	// 1,000,000,000. Default 1.
	Cost int64 `yaml:"cost" default:"1"`
	// CostsAfterwards is the domain's setting, for this rule alone. Default false: as in the domain.
	CostsAfterwards bool `yaml:"costs_afterwards,omitempty" default:"false"`
	// Tenant is the descriptor key whose value names the tenant, such as
	// remote_address. Default none.
	Tenant string `yaml:"tenant,omitempty"`
	// TenantKey is the descriptor key whose values share a tenant's part of a fair class
	// equally. Default none.
	TenantKey string `yaml:"tenant_key,omitempty"`
	// TenantPriority is the descriptor key whose value (high, low, or u=0 to u=7) orders the
	// requests of one tenant in a fair class. Default none.
	TenantPriority string `yaml:"tenant_priority,omitempty"`
}
