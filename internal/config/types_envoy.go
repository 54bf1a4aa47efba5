package config

import (
	"net/netip"
	"time"
)

// Envoy is a gRPC frontend for Envoy proxies. It serves version 3 of the rate limit service (RLS)
// and the rate limit quota service (RLQS).
type Envoy struct {
	// Name identifies the service in logs and metrics. Required, unique among services and
	// listeners.
	Name string `yaml:"name"`
	// Listen is IP:PORT or unix:/path/of/socket; port 0 picks a free port. Required.
	Listen Endpoint `yaml:"listen"`
	// TLS enables TLS, or mutual TLS with client_ca_file.
	TLS TLS `yaml:"tls,omitempty"`
	// TrustedPeers are the networks that may connect to listen and ratelimit.http, besides this
	// machine. Off loopback, it is required for ratelimit.http, and for listen without
	// tls.client_ca_file. Default none: any address may connect.
	TrustedPeers []netip.Prefix `yaml:"trusted_peers,omitempty"`
	// Shadow counts refusals but responds OK to every call. Default false.
	Shadow bool `yaml:"shadow" default:"false"`
	// OnUnknown handles descriptors that match no domain or rule: charge the default class, deny
	// them, or allow them subject only to key limits. Default default, or allow if there are no
	// budgets or ratelimit is set.
	OnUnknown OnUnknown `yaml:"on_unknown" default:"default"`
	// Default is the class charged for unmatched descriptors. Required unless on_unknown is deny or
	// allow.
	Default Target `yaml:"default,omitempty"`
	// RLS enables the rate limit service, which Envoy calls for each request. Default true.
	RLS bool `yaml:"rls" default:"true"`
	// Quota configures the rate limit quota service, with which Envoys decide locally.
	Quota Quota `yaml:"quota"`
	// ClientKey is the descriptor key that identifies a client, such as remote_address, so that
	// early retries of refused requests do not count as new demand. Default empty: every request
	// counts.
	ClientKey string `yaml:"client_key"`
	// Headers selects the rate-limit response headers, as for a listener. Default ietf.
	Headers Headers `yaml:"headers" default:"ietf"`
	// RetryJitter is the maximum random addition to Retry-After. 0s to 1m. Default 0s.
	RetryJitter time.Duration `yaml:"retry_jitter" default:"0s"`
	// Metadata returns each decision's budget, class and reason as dynamic metadata for Envoy's
	// access log, hidden from clients. Default false.
	Metadata bool `yaml:"metadata" default:"false"`
	// RateLimit enforces envoyproxy/ratelimit configuration. Admitted calls are also charged to
	// domains and key_limits. Its responses have rate-limit headers only with headers: draft03 or
	// x. Default none. See docs/reference/ratelimit.md.
	RateLimit *RateLimit `yaml:"ratelimit,omitempty"`
	// Domains map Envoy's rate limit domains to budgets. Default none: on_unknown handles every
	// descriptor.
	Domains []Domain `yaml:"domains"`

	// These are set only from the environment of subak ratelimit, never from a file.
	MaxAge, MaxAgeGrace time.Duration `yaml:"-"`
}

// Quota configures Envoy's rate limit quota service.
type Quota struct {
	// Enabled turns the quota service on. Default false.
	Enabled bool `yaml:"enabled" default:"false"`
	// TTL is how long a quota lasts without renewal, and so the longest that capacity takes to move
	// between Envoys. Whole seconds, 1s to 10s, below gossip.term. Default 2s. With 10s and a 13s
	// term, quotas survive a lost stream, or the restart of a single node.
	TTL time.Duration `yaml:"ttl" default:"2s"`
}

// Domain is one rate limit domain.
type Domain struct {
	// Name is the domain in Envoy's configuration. Required, unique in its service.
	Name string `yaml:"name"`
	// Budget names the budget to charge. Required unless every rule names one.
	Budget string `yaml:"budget,omitempty"`
	// Class is charged for descriptors that match no rule. Default the budget's only class; if it
	// has several, on_unknown applies.
	Class string `yaml:"class,omitempty"`
	// CostsAfterwards is for gateways that check with 0 or 1 hits and report the true cost after
	// the response. Budgets, tenants and key limits then count that cost even beyond their limits.
	// It needs no budget. Default false: only costs that fit count.
	CostsAfterwards bool `yaml:"costs_afterwards,omitempty" default:"false"`
	// Rules are tried in order for each descriptor; the first match applies. Default none.
	Rules []DescriptorRule `yaml:"rules"`
}

// DescriptorRule sends matching descriptors to a class.
type DescriptorRule struct {
	// Match maps descriptor keys to value patterns, where * matches any text. Required; at least
	// one key.
	Match map[string]string `yaml:"match"`
	// Allow exempts matching descriptors from all limits and charges. The rule may then set only
	// match. Default false.
	Allow bool `yaml:"allow,omitempty" default:"false"`
	// Budget names the budget to charge. Default the domain's.
	Budget string `yaml:"budget,omitempty"`
	// Class names a class of the budget. Default its only class, or else the domain's class.
	Class string `yaml:"class,omitempty"`
	// Cost is the number of budget units that one hit consumes. 1 to 1,000,000,000. Default 1.
	Cost int64 `yaml:"cost" default:"1"`
	// CostsAfterwards enables the domain's costs_afterwards behaviour for this rule alone. Default
	// false.
	CostsAfterwards bool `yaml:"costs_afterwards,omitempty" default:"false"`
	// Tenant is the descriptor key whose value names the tenant, such as
	// remote_address. Default none.
	Tenant string `yaml:"tenant,omitempty"`
	// TenantKey is a descriptor key, such as an API key, whose values split a tenant's fair share
	// equally. Default none.
	TenantKey string `yaml:"tenant_key,omitempty"`
	// TenantPriority is the descriptor key whose value (high, low, or u=0 to u=7) prioritizes
	// requests within one tenant of a fair class. Default none.
	TenantPriority string `yaml:"tenant_priority,omitempty"`
}
