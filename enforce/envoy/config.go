package envoy

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/ratelimit"
)

// Config describes one rate limit service. Name is required, and so is Default under
// gate.UnknownDefault.
type Config struct {
	// Name labels the service in metrics.
	Name string
	// Shadow decides and counts as usual, but responds OK to every call.
	Shadow bool
	// OnUnknown says what happens to descriptors that get no class from a domain or rule: they are
	// charged to Default, refused with OVER_LIMIT, or admitted uncharged.
	OnUnknown gate.Unknown
	// Default is the budget class that unmatched descriptors are charged to if OnUnknown is
	// gate.UnknownDefault.
	Default Target
	// Domains are looked up by name.
	Domains []Domain
	// Client is a descriptor key that identifies a client, such as remote_address. If a descriptor
	// with this key is refused, an identical one that arrives before its Retry-After can count as
	// an early retry instead of new demand. With "", every request counts as new.
	Client string
	// Headers selects the format of the rate limit headers that are added to responses.
	Headers answer.Fields
	// QuietAdmitted omits the quota headers for admitted requests.
	QuietAdmitted bool
	// QuietStatus leaves only the code in each descriptor's status.
	QuietStatus bool
	// NoBody omits the problem document from refusals.
	NoBody bool
	// Metadata adds budget, class and reason of the decision as dynamic
	// metadata, for access logs. Clients do not see it.
	Metadata bool
	// RetryJitter adds a random delay of up to this duration to Retry-After, in whole seconds.
	RetryJitter time.Duration
}

// Domain is the rules of one rate limit domain.
type Domain struct {
	Name string
	// Budget is charged for the domain's rules that name no budget of their own.
	Budget string
	// Class is charged for a descriptor that matches none of the rules; with "", OnUnknown applies
	// instead. If the domain has rules, the metrics count such a descriptor as unknown in both
	// cases.
	Class string
	// Rules are tried in order for each descriptor; the first that matches
	// decides.
	Rules []Rule
	// CostsAfterwards sets Rule.CostsAfterwards for all descriptors of the domain.
	CostsAfterwards bool
}

// Rule says which budget class the descriptors that Match selects are charged to.
type Rule struct {
	// Match maps descriptor keys to patterns, where * stands for any run of
	// characters; "" matches every value. The descriptor must have every key;
	// where it has one more than once, each of its values must match. It may
	// have other keys besides. An empty Match matches every descriptor.
	Match  map[string]string
	Budget string // "" means the domain's
	Class  string // "" means the domain's
	Cost   int64  // units for each hit, 1..enforce.MaxCost; 0 means 1
	Tenant string // descriptor key whose value names the tenant; "" means none
	// TenantKey and TenantPriority name the descriptor keys whose values give a request's sub-key
	// within its tenant and its priority (see [enforce.Flow]); "" means none.
	TenantKey, TenantPriority string
	// Allow lets matching descriptors pass uncharged. All other fields except Match are then
	// ignored.
	Allow bool
	// CostsAfterwards treats a descriptor with more than one hit as reporting the cost of a
	// finished request. That cost is always charged, even if it overdraws the limit.
	CostsAfterwards bool
}

// Target is what descriptors are charged to.
type Target struct {
	Budget, Class string
	Cost          int64  // units for each hit; 0 means 1
	Tenant        string // descriptor key whose value names the tenant; "" means none
	// TenantKey and TenantPriority are as in a Rule.
	TenantKey, TenantPriority string
	// Allow is set for the target of a rule that admits requests without charging them
	// (Rule.Allow). Such a target has no budget, and is not among Matcher.Targets.
	Allow bool

	at int // index in Matcher.Targets
}

// Deps are a service's dependencies.
type Deps struct {
	Limits enforce.Limits
	// Missing is called by New and Renew for each configured budget class that is not in Limits.
	// If [gate.Unknown.ClassFor] finds no other class, OnUnknown applies to the descriptors that
	// would be charged to it. If the default's budget is missing too, they are refused. If Missing is
	// nil, a missing class is an error.
	Missing func(Target)
	// Now returns the time in nanoseconds on the lease clock, the clock that the limiters' rate
	// schedules use.
	Now func() int64
	// Hash hashes a tenant's name. All frontends of a node must use the same secret seed. nil means
	// a random seed.
	Hash func(string) uint64
	// Rand returns random bits for jitter; nil means none. Called concurrently.
	Rand func() uint64
	// Log gets panics, with their stack, and warnings; nil discards.
	Log *slog.Logger
	// Access is the access log of a node, or nil.
	Access *accesslog.Log
	// Keys has the key limits of a node, or is nil.
	Keys *keylimit.Service
	// RateLimit enforces limits that are written in the configuration format of
	// envoyproxy/ratelimit. It is nil if the node has none.
	RateLimit *ratelimit.Service
}

// Validate returns every error in the configuration that does not depend on the
// limiters.
func (c Config) Validate() error {
	_, err := NewMatcher(c)
	return err
}

// validate checks the fields that NewMatcher does not compile.
func (c Config) validate() error {
	var errs []error
	if c.Headers > answer.Off || c.OnUnknown > gate.UnknownAllow {
		errs = append(errs, errors.New("headers or on_unknown: no such choice"))
	}
	if c.RetryJitter < 0 {
		errs = append(errs, fmt.Errorf("retry_jitter: %v is negative", c.RetryJitter))
	}
	return errors.Join(errs...)
}
