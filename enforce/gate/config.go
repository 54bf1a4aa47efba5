package gate

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/charging"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/proxy"
	"github.com/subak-io/subak/enforce/route"
	"github.com/subak-io/subak/enforce/shed"
	"github.com/subak-io/subak/enforce/tlsfiles"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/base/capacity"
	"github.com/subak-io/subak/internal/base/matchspec"
	"github.com/subak-io/subak/internal/edge/clearance"
	"github.com/subak-io/subak/internal/gateway/forecast"
	"github.com/subak-io/subak/internal/gateway/objects"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/gateway/teams"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/queue"
)

// Config describes one listener's gate. Name is required; a gate without backends serves
// the check path only.
type Config struct {
	// Name labels the listener in metrics.
	Name string
	// Backends get the admitted requests, in proportion to their weights.
	Backends []Backend
	// Steering, if not nil, chooses the backends in place of their weights.
	Steering *proxy.Steering
	// Check configures the forward-auth endpoint.
	Check Check
	// TrustedHops is how many proxies in front of this listener append to X-Forwarded-For.
	// The client is that many entries from the right; entries further left may be forged. 0
	// reads no forwarding header at all.
	TrustedHops int
	// AutoHops, in place of TrustedHops, skips entries from the right while they are in
	// TrustedPeers. The first other entry is the client.
	AutoHops bool
	// TrustedPeers, if not empty, are the only addresses whose headers are trusted. From
	// others, forwarding headers are ignored and rules on headers do not match.
	TrustedPeers []netip.Prefix
	// OnlyForwarding says that no peer is known to overwrite its clients' other headers. None of those then selects
	// a rule, class, plan or tenant.
	OnlyForwarding bool
	// ClientHeader, if not empty, names a header with the client's address. It is read only if the
	// address that would otherwise be the client's is in TrustedPeers, which must not be empty.
	ClientHeader string
	// BehindCache says that the TrustedPeers are caches, and that the backend is a second listener of such a cache.
	// They describe each visitor in the headers Subak-Client, Subak-Scheme, Subak-Host and Subak-Cookie, and the
	// listener adds no forwarding headers.
	BehindCache bool
	// ProxyProtocolFrom are the peers whose connections begin with a PROXY protocol header. The
	// client address in that header replaces the peer's address. Used by NewServer.
	ProxyProtocolFrom []netip.Prefix
	// Headers selects the format of the rate limit headers in responses.
	Headers answer.Fields
	// QuietAdmitted omits the quota headers from responses to admitted requests, which saves about
	// 0.4 us each.
	QuietAdmitted bool
	// OnUnknown says what happens to a request that no rule matches.
	OnUnknown Unknown
	// Default is charged for requests that no rule matches, if OnUnknown is UnknownDefault.
	Default Target
	// Rules are tried in order; the first that matches decides.
	Rules []Rule
	// RetryBy says which requests count as repeats (early retries) of a refused request.
	RetryBy RetryBy
	// RetryJitter adds a random delay of up to this duration to Retry-After, so that refused
	// clients do not all retry together. Whole seconds are sent.
	RetryJitter time.Duration
	// ResponseTimeout is how long a backend may take to start its response. 0 means one minute; a
	// negative value means no limit.
	ResponseTimeout time.Duration
	// AddHeaders are added to the responses that the gate generates itself, such as CORS headers on
	// refusals. The value $http_origin stands for the request's Origin header. If the request has
	// no Origin, a header with that value is omitted.
	AddHeaders map[string]string
	// FreePreflights lets the preflights of browsers (CORS) pass uncharged, whatever the
	// rules say. Any client can send them.
	FreePreflights bool
	// Debug adds the X-Subak-Decision header with the reason for each decision. It reveals to
	// clients how they are classified, so do not use it on the open internet.
	Debug bool
	// TLS, if not nil, makes this a listener for TLS, with HTTP/2 and HTTP/1.1.
	// Used by NewServer.
	TLS *tlsfiles.Config
	// Limits bound the resources that clients can use.
	Limits Limits
	// Retry says when a request is tried at another backend.
	Retry Retry
	// Charges are budget classes that each request is charged to in addition to its rule's Target.
	Charges []Charge
	// Concurrency limits the requests in flight by tenant and backend.
	Concurrency proxy.Concurrency
	// Shed is the process load above which requests get 503, starting with the class of lowest
	// priority.
	Shed shed.Load
	// Wait is how long a proxied request may wait for its budgets and key limits. With 0, it waits
	// only for tokens that the node fetches from peers, for at most a second. A check waits only
	// for such tokens: for Wait, at most a second, and within the timeout that its query states. If it
	// states none, the default is 200 ms. A negative value disables waiting.
	Wait time.Duration
	// RewriteHost sends the backend's own name as Host, in place of the client's.
	RewriteHost bool
	// Egress, if set, names a budget in bytes per second that paces response bodies, in
	// addition to the request's charge. Its Cost is ignored.
	Egress Target
	// Tenant identifies a request's tenant, for classes that limit tenants.
	Tenant charging.TenantSource
	// Teams, if not nil, holds the API keys of the teams. Every request must present one, and the
	// key's team becomes the request's tenant.
	Teams *teams.Keys
	// Isolate confines each of the Teams to inference and to its own objects at the model provider.
	Isolate bool
	// Clearance, if not nil, makes the gate check and issue clearance cookies, with Deps.ClearanceKeys.
	Clearance *clearance.Config
	// RefusalPage gives a browser's refused navigation a page instead of a problem document.
	// RefusalHTML, if not empty, replaces the built-in page.
	RefusalPage bool
	RefusalHTML string
	// PageIsDefault is set if the operator has not asked for the RefusalPage. See Gate.withholdsPage.
	PageIsDefault bool

	// SpentStatus, if not 0, replaces 429 where a client should give up instead of waiting.
	SpentStatus int
}

// Backend is one upstream. Weight 0 means 1.
type Backend struct {
	URL    *url.URL // scheme http, https or h2c
	Weight int
	// SetHeaders, if not nil, override the client's headers in requests to this backend only. An
	// empty value removes a header. With SetHeaders, TRACE requests are refused and credentials are
	// redacted from error responses.
	SetHeaders *http.Header
	// Budgets, if not nil, are charged only for requests that go to this backend. If any backend in
	// a list has budgets, a request goes to a backend with free capacity, and fails over to another
	// after a 429 or 5xx. The request may then be processed twice.
	Budgets *BackendBudgets
	// Name tells apart backends with the same URL, such as two accounts at one provider, so that
	// conversations and stored objects stay with theirs if the list is reordered. It may be empty,
	// and appears in the log.
	Name string
}

// Address returns the backend's host and port, with the scheme's port as the default.
func (b Backend) Address() string { return proxy.Backend{URL: b.URL}.Address() }

// Check configures the forward-auth endpoint.
//
// The original request is described by X-Original-Method and X-Original-URI (nginx) or by
// X-Forwarded-Method, -Uri and -Host (Traefik, Caddy). These headers are accepted only from a
// trusted hop: with TrustedHops 0, the check request itself is classified. A request that carries
// both kinds of header is forged and is refused. With the first kind, an X-Subak-Host header must
// name the same host as the request.
type Check struct {
	Enabled bool
	Path    string // "" means /v1/check
	// RefusalStatus is the status of a refusal; 0 means 429. Use 403 for nginx, whose auth_request
	// turns anything but 2xx, 401 and 403 into a 500.
	RefusalStatus int
	// AdmittedFields adds the rate limit headers to admitted checks too. That costs time, and
	// proxies pass them on only if configured to.
	AdmittedFields bool
}

// Target is the budget and class that a request is charged to. Cost is in the budget's units; 0
// means 1.
type Target struct {
	Budget, Class string
	Cost          int64
}

// Charge is a cost that a request pays to a budget class in addition to its Target. Either all
// charges of a request are made, or none. A Charge with the same budget and class as the Target
// replaces the Target's cost.
//
// A forward-auth check sees neither the body nor the response, so it pays the fixed Cost.
type Charge struct {
	Budget, Class string
	cost.Rule
	// Timeout aborts a request with a measured cost once its total duration exceeds this value. 0
	// means never.
	Timeout time.Duration
	// AskUsage makes OpenAI's completion streams report their token usage, and hides the resulting
	// extra event from the client.
	AskUsage bool
}

// Rule says how the requests that Match selects are charged and forwarded.
type Rule struct {
	// Match must have no Descriptor and no Except, which only key limits support.
	Match matchspec.Match
	// Target may be zero in a rule that sets Backends, Wait or Tenant. With UnknownDefault, its
	// requests are then charged to Config.Default. Key limits apply in any case.
	Target  Target
	Charges []Charge              // nil means the listener's
	Egress  Target                // zero means the listener's
	Tenant  charging.TenantSource // zero means the listener's
	// Wait overrides Config.Wait for the rule's requests. 0 keeps the listener's value; a negative
	// value disables waiting.
	Wait time.Duration
	// Backends receive the rule's requests; nil means the listener's backends. If the backends have
	// their own budgets, Target may be zero. Likewise, Config.Default may be zero if the listener's
	// backends have budgets.
	Backends []Backend
	// Allow lets matching requests pass uncharged. All other fields except Match are then ignored.
	Allow bool
}

// matchName identifies a match across configurations.
func matchName(m matchspec.Match) string {
	type fields matchspec.Match // String describes a match for people, and may describe two alike
	cleared := m.Cleared
	m.Cleared = nil // it would be printed as an address
	return fmt.Sprint(fields(m), cleared != nil, cleared != nil && *cleared)
}

// Unknown says what happens to a request that no rule matches.
type Unknown uint8

// The values of Unknown.
const (
	UnknownDefault Unknown = iota // charge the default target
	UnknownDeny                   // 403
	UnknownAllow                  // let it through uncharged
)

// ClassFor returns the class that a rule for the given class charges. Under UnknownDefault, the
// budget's lowest class stands in for a class that is not in limits, so that removing a class neither
// stops its traffic nor lifts its limit. That needs the names of the classes, which only [Budgets] has.
func (u Unknown) ClassFor(limits enforce.Limits, budget, class string) string {
	budgets, _ := limits.(Budgets)
	if _, _, ok := limits.Limiter(budget, class); ok || u != UnknownDefault {
		return class
	}
	for _, b := range budgets {
		if b.Name == budget && len(b.Classes) > 0 {
			return b.Classes[len(b.Classes)-1]
		}
	}
	return class
}

// RetryBy selects how the gate recognises a repeat: a refused request that is retried before its
// Retry-After.
type RetryBy uint8

// The values of RetryBy.
const (
	// RetryByRequest treats a request as a retry of a refused one if it has the same client
	// address, method, host and URI.
	RetryByRequest RetryBy = iota
	// RetryByAddress treats a request as a retry of a refused one if it has the same client
	// address, even if many users share that address.
	RetryByAddress
	// RetryOff disables the detection of early retries, so every request counts as new demand.
	RetryOff
)

// Budget is a limiter together with the names of its budget and classes.
type Budget struct {
	Name    string
	Classes []string // in the limiter's order
	Limiter *enforce.Limiter
}

// Budgets is a fixed set of budgets.
type Budgets []Budget

// Limiter implements enforce.Limits.
func (bs Budgets) Limiter(budget, class string) (*enforce.Limiter, int, bool) {
	for _, b := range bs {
		if b.Name == budget {
			k := slices.Index(b.Classes, class)
			return b.Limiter, k, k >= 0
		}
	}
	return nil, 0, false
}

// Deps are a gate's dependencies.
type Deps struct {
	Limits enforce.Limits
	// Missing is called by New and Renew for each configured budget class that is not in Limits.
	// If [Unknown.ClassFor] finds no other class, requests whose rule names such a class are treated
	// as matching no rule, so OnUnknown applies. If the default's budget is missing too, they are
	// refused. If Missing is nil, a missing class is an error.
	Missing func(Target)
	// Abandoned, if not nil, is called when a proxy that states no timeout has given up on a check. It must
	// be safe for concurrent use.
	Abandoned func()
	// Now returns the time in nanoseconds on the lease clock, the clock that the limiters' rate
	// schedules use.
	Now func() int64
	// Hash hashes a tenant's name. All frontends of a node must use the same secret seed. nil means
	// a random seed.
	Hash func(string) uint64
	// Rand returns random bits for jitter; nil means none. Called concurrently.
	Rand func() uint64
	// Transport carries requests to backends. nil means one tuned transport per backend address.
	Transport http.RoundTripper
	// Resolver resolves the names of backends unless Transport is set. nil means the system
	// resolver.
	Resolver *net.Resolver
	// Log receives the start and end of each backend outage, and at debug level each failed
	// request. nil discards the messages.
	Log *slog.Logger
	// Access is the access log of a node, or nil.
	Access *accesslog.Log
	// Keys has the key limits of a node, or is nil.
	Keys *keylimit.Service
	// Prices holds the node's model prices, and Spending its monthly bills. If Spending is nil, no
	// request is priced.
	Prices   *pricing.Prices
	Spending *spending.Store
	// Forecasts predicts the tokens of calls to models. nil means a new one, shared like a new Room.
	Forecasts *forecast.Forecaster
	// TagKeys has the node's keys for the IDs of objects at model providers, or is nil.
	TagKeys *objects.CurrentKeys
	// ClearanceKeys has the node's keys for clearance cookies, or is nil.
	ClearanceKeys *clearance.CurrentKeys
	// Room is the node's wait queue for proxied requests. nil means a new queue, shared by this
	// gate and those that Renew derives from it.
	Room *queue.Queue
	// Slots bounds the requests in flight at all listeners of a node that set no Limits.InFlight. nil
	// means a new bound, shared like a new Room.
	Slots *capacity.Pool
}

// Validate returns every error in the configuration that does not depend on
// the limiters.
func (c Config) Validate() error {
	var errs []error
	bad := func(field, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: %s", field, fmt.Sprintf(format, args...)))
	}
	if c.TrustedHops < 0 {
		bad("trusted_hops", "%d is negative", c.TrustedHops)
	}
	if c.AutoHops && (c.TrustedHops != 0 || len(c.TrustedPeers) == 0) {
		bad("trusted_hops", "auto needs trusted_peers, and no number beside it")
	}
	if c.ClientHeader != "" && len(c.TrustedPeers) == 0 {
		bad("client_header", "needs trusted_peers")
	}
	if c.BehindCache && (len(c.TrustedPeers) == 0 || c.RewriteHost) {
		bad("behind_cache", "needs trusted_peers, and no rewrite_host")
	}
	if c.Headers > answer.Off || c.OnUnknown > UnknownAllow || c.RetryBy > RetryOff {
		bad("headers, on_unknown or retry_by", "no such choice")
	}
	if len(c.Backends) == 0 && !c.Check.Enabled {
		bad("backends", "a listener without backends must enable check")
	}
	for i, b := range c.Backends {
		if err := b.validate(); err != nil {
			bad(fmt.Sprintf("backends[%d]", i), "%v", err)
		}
	}
	c.validateBackendSets(bad)
	if s := c.Steering; s != nil {
		routesEachBackend := s.Table != nil && s.Table.Len() == len(c.Backends)
		if !routesEachBackend || len(c.Backends) > route.MaxBackends {
			bad("steering", "want a table with one route for each backend, and at most %d", route.MaxBackends)
		}
	}
	if c.Isolate && c.Teams == nil {
		bad("auth.isolate", "needs the keys of the teams")
	}
	if c.Teams != nil && c.Check.Enabled {
		bad("auth", "a check cannot take the key out of a request")
	}
	if p := c.Check.Path; p != "" && !strings.HasPrefix(p, "/") {
		bad("check.path", "%q must begin with /", p)
	}
	if s := c.Check.RefusalStatus; s != 0 && (s < 400 || s > 599) {
		bad("check.refusal_status", "%d is not an error status", s)
	}
	if err := c.Limits.validate(); err != nil {
		errs = append(errs, err)
	}
	if n := c.Concurrency; min(n.PerTenant, n.PerBackend, n.Queue) < 0 || n.Queue > 0 && n.QueueTimeout <= 0 {
		bad("concurrency", "counts must not be negative, and a queue needs a timeout")
	}
	if c.Retry.Attempts > attemptsMax {
		bad("retry.attempts", "%d: want at most %d", c.Retry.Attempts, attemptsMax)
	}
	if c.TLS != nil {
		if err := c.TLS.Validate(); err != nil {
			bad("tls", "%v", err)
		}
	}
	if t := c.Tenant; t.Header != "" && t.Client {
		bad("tenant", "set either header or client, not both")
	}
	for i, r := range c.Rules {
		if r.Tenant.Header != "" && r.Tenant.Client {
			bad(fmt.Sprintf("rules[%d].tenant", i), "set either header or client, not both")
		}
		if r.Target.Cost < 0 || r.Target.Cost > enforce.MaxCost {
			bad(fmt.Sprintf("rules[%d].cost", i), "%d: want 1..%d", r.Target.Cost, int64(enforce.MaxCost))
		}
		if p := r.Match.Path; p != "" && p[0] != '/' && p[0] != '*' {
			bad(fmt.Sprintf("rules[%d].match.path", i), "%q must begin with / or *", p)
		}
	}
	return errors.Join(errs...)
}

func (b Backend) validate() error {
	switch {
	case b.URL == nil || b.URL.Host == "":
		return errors.New("url without a host")
	case b.URL.Scheme != "http" && b.URL.Scheme != "https" && b.URL.Scheme != "h2c":
		return fmt.Errorf("scheme %q: want http, https or h2c", b.URL.Scheme)
	case b.Weight < 0 || b.Weight > proxy.WeightMax:
		return fmt.Errorf("weight %d: want 1..%d", b.Weight, proxy.WeightMax)
	}
	return nil
}
