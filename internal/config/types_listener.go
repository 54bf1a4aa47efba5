package config

import (
	"net/netip"
	"time"
)

// Listener is an HTTP port that forwards requests or responds to forward-auth checks.
type Listener struct {
	// Name identifies the listener in logs and metrics. Required, unique.
	Name string `yaml:"name"`
	// Listen is the IP:PORT to accept connections on; port 0 picks a free port. Required.
	Listen netip.AddrPort `yaml:"listen"`
	// Backends receive the admitted requests. Default none: the listener only serves another
	// proxy's forward-auth checks. See docs/reference/backends.md.
	Backends []Backend `yaml:"backends"`
	// Auth requires a team's API key on every request, and makes the team the tenant. Off loopback, it
	// needs tls or trusted_peers. Default none. See docs/reference/teams.md.
	Auth *Auth `yaml:"auth,omitempty"`
	// Steering routes requests by the backends' latency, load and capacity. Default off: routing by
	// weight. See docs/reference/backends.md.
	Steering Steering `yaml:"steering,omitempty"`
	// Sticky keeps each session on one backend while steering. Default none.
	Sticky *Sticky `yaml:"sticky,omitempty"`
	// LoadMetric names the utilization metric that steering reads from backends' ORCA load reports,
	// or is off. Default auto: application_utilization, or else cpu_utilization.
	LoadMetric string `yaml:"load_metric,omitempty"`
	// Probe health-checks all backends continuously. Default none: only backends that are down are
	// probed.
	Probe *Probe `yaml:"probe,omitempty"`
	// ExportWeights passes the steering weights to an external proxy that routes the requests.
	// Default none.
	ExportWeights *ExportWeights `yaml:"export_weights,omitempty"`
	// Check configures the forward-auth endpoint for nginx, HAProxy, Traefik and Caddy.
	Check Check `yaml:"check"`
	// Quota lets nginx and HAProxy decide locally. See docs/reference/quotas.md.
	Quota ListenerQuota `yaml:"quota,omitempty"`
	// TrustedHops is how many proxies in front are trusted to report the client's address and, in a
	// check, the original request. Too high a value lets clients forge their address. auto skips
	// X-Forwarded-For entries from the right while they are in trusted_peers. Default 0: forwarding
	// headers are ignored; 1 without backends.
	TrustedHops Hops `yaml:"trusted_hops" default:"0"`
	// TrustedPeers are the networks of your proxies, which must overwrite the headers that select a rule,
	// class, plan or tenant. From other peers, those and the forwarding headers are ignored. Required if a
	// header selects one of these, and with trusted_hops unless listen is on loopback. Default none.
	TrustedPeers []netip.Prefix `yaml:"trusted_peers,omitempty"`
	// ClientHeader names a header that your nearest proxy overwrites with the client's address, such as
	// CF-Connecting-IP. It is read only if the address that would otherwise be the client's is in
	// trusted_peers, which is required. Default none.
	ClientHeader string `yaml:"client_header,omitempty"`
	// BehindCache says that nginx, Varnish or Traffic Server sends its misses here, and that the backend
	// is that cache's second listener. The node then adds no forwarding headers, and leaves timeouts to
	// the cache. Default false. See docs/guides/caches.md.
	BehindCache bool `yaml:"behind_cache,omitempty" default:"false"`
	// ProxyProtocolFrom lists the networks of TCP load balancers that must send the PROXY protocol
	// (version 1 or 2); no other peer may. The address in it replaces the balancer's, also for
	// trusted_peers. Default none.
	ProxyProtocolFrom []netip.Prefix `yaml:"proxy_protocol_from,omitempty"`
	// Headers selects the rate-limit response headers: ietf (RateLimit, RateLimit-Policy), draft03
	// (RateLimit-Limit, -Remaining, -Reset) or x (the same with X-). Reset is a delay in seconds,
	// not a Unix time. off also keeps the amount out of a refusal's body. Default ietf.
	Headers Headers `yaml:"headers" default:"ietf"`
	// RetryBy selects how early retries of refused requests are recognized; they get only leftover
	// capacity. request compares address, method, host and URL; address compares only the address,
	// so it also affects clients behind one NAT. Default request.
	RetryBy RetryBy `yaml:"retry_by" default:"request"`
	// RetryJitter is the maximum random addition to Retry-After, which spreads out retries. 0s to
	// 1m. Default 0s.
	RetryJitter time.Duration `yaml:"retry_jitter" default:"0s"`
	// ResponseTimeout is how long a backend may take to start its response; at most 24h. Default
	// 60s, or 10m if a charge counts language model tokens.
	ResponseTimeout time.Duration `yaml:"response_timeout" default:"60s"`
	// AddHeaders are added to responses that the node generates, such as the CORS headers that a
	// browser needs to read a 429. $http_origin stands for the request's Origin. Credentials are
	// rejected. Default none.
	AddHeaders map[string]string `yaml:"add_headers,omitempty"`
	// FreePreflights admits CORS preflight requests without charge. Any client can send them, so
	// the origin should handle them cheaply. Default false.
	FreePreflights bool `yaml:"free_preflights" default:"false"`
	// Debug adds X-Subak-Decision, the reason for each decision, to responses. It reveals how
	// clients are classified, so avoid it on the open internet. Default false.
	Debug bool `yaml:"debug" default:"false"`
	// OnUnknown handles requests that match no rule: charge the default class, deny them, or allow
	// them subject only to key limits. Default default, or allow if there are no budgets.
	OnUnknown OnUnknown `yaml:"on_unknown" default:"default"`
	// Budget is charged wherever default or a rule names no budget. If it has one class, the
	// listener needs neither default nor rules. Default none.
	Budget string `yaml:"budget,omitempty"`
	// Default is the class charged for requests that match no rule. Required unless on_unknown is
	// deny or allow, the listener's budget has one class, each backend has a budget, or there are
	// no budgets.
	Default Target `yaml:"default,omitempty"`
	// Rules assign requests to classes; the first match applies. Default none.
	Rules []ClassRule `yaml:"rules"`
	// Tenant selects how a request's tenant is identified. Default none: fair classes use the
	// client's address, and other classes apply no tenant limits.
	Tenant *TenantSource `yaml:"tenant,omitempty"`
	// Clearance lets the listener check and issue the cookie that marks a confirmed visitor. true
	// selects its defaults. Default none. See docs/reference/clearance.md.
	Clearance *Clearance `yaml:"clearance,omitempty"`
	// RefusalPage selects what a refused browser gets: false for JSON, or an HTML file of at most 64 KiB, which a
	// reload reads again. Default the built-in page, which says when to return. true also makes a proxy
	// with quotas ask its node about every page, so that the page retries by itself in a flood too.
	RefusalPage RefusalPage `yaml:"refusal_page,omitempty"`
	// Egress names a budget in bytes that paces response bodies, in addition to the request's
	// charge. Default none.
	Egress *Target `yaml:"egress,omitempty"`
	// Charges bill each request to further budgets, or by a cost measured in the response. Default
	// none. See docs/reference/costs.md.
	Charges []Charge `yaml:"charges,omitempty"`
	// Wait is how long a request may queue for its budgets and key limits before being refused; at
	// most 1h, and below the clients' timeout. Checks never queue: they wait only for tokens from
	// peers, at most 1s. 0s refuses at once, except that a model call still waits for tokens from
	// peers, and any request for the first share of a node that has just started. Default none: a
	// request waits only while its node fetches tokens from peers, for at most 1s, or 4s after a
	// failover, or 200ms in a check that states no timeout.
	Wait *time.Duration `yaml:"wait,omitempty"`
	// Concurrency limits in-flight requests per tenant and backend. Default none.
	Concurrency *Concurrency `yaml:"concurrency,omitempty"`
	// Shed drops requests while the process is overloaded, lowest-priority class first. Default
	// none.
	Shed *Shed `yaml:"shed,omitempty"`
	// RewriteHost replaces the client's Host header with the backend's name, as third-party APIs
	// require. Default false; always true if set_headers has a provider's key.
	RewriteHost bool `yaml:"rewrite_host,omitempty" default:"false"`
	// TLS enables HTTPS.
	TLS TLS `yaml:"tls,omitempty"`
	// Limits protect the listener from slow, large and excessive requests.
	Limits Limits `yaml:"limits"`
	// Retry configures failover to another backend.
	Retry Retry `yaml:"retry"`
}

// Auth configures API key authentication for a listener.
type Auth struct {
	// KeyFile has one line per API key: the team, a space, and either the key or "sha256:" and its
	// hexadecimal digest. Edits apply within a second. Required.
	KeyFile string `yaml:"key_file"`
	// Isolate confines each team to inference and to its own files, responses, batches and other
	// objects at the model provider. Other routes are closed until a rule names their path. Default
	// true if set_headers has a provider's key, a charge measures tokens or a rule matches a model.
	Isolate bool `yaml:"isolate"`
	// SpentStatus is the status for a team whose limit is spent: 429 or 402. After a 429, coding agents
	// sleep or retry without showing the reason. Default 429. See docs/reference/teams.md.
	SpentStatus int `yaml:"spent_status,omitempty"`
}

// TLS configures a frontend's certificate and the client certificates that it accepts.
type TLS struct {
	// CertFile is a PEM certificate chain. It is reloaded with key_file when it changes, and on
	// SIGHUP. Default empty: no TLS, unless dir is set.
	CertFile string `yaml:"cert_file"`
	// KeyFile is the PEM private key. Default empty. Required with cert_file.
	KeyFile string `yaml:"key_file"`
	// Dir is a directory of certificates with their keys, chosen by the name that the client asks for
	// (SNI) and reloaded as they change. cert_file serves all other names. Default empty: none. See
	// docs/reference/connections.md.
	Dir string `yaml:"dir,omitempty"`
	// ClientCAFile enables mutual TLS with these PEM certificate authorities. Default empty: no
	// client certificates.
	ClientCAFile string `yaml:"client_ca_file"`
	// ClientName is a name that the certificates of clients must have. Only subak ratelimit sets it.
	ClientName string `yaml:"-"`
	// MinVersion is the oldest accepted TLS version. Default 1.2.
	MinVersion TLSVersion `yaml:"min_version" default:"1.2"`
}

// TLSVersion is tls.min_version.
type TLSVersion string

func (TLSVersion) Choices() []string { return []string{"1.2", "1.3"} }

// Limits protect a listener from slow, large and excessive requests. Where 0 is allowed, it means
// unlimited, except for in_flight and connections.
type Limits struct {
	// HeaderBytes is the maximum size of the request line and headers, which each connection may
	// hold in memory. 1KiB to 16MiB. Default 64KiB.
	HeaderBytes Size `yaml:"header_bytes" default:"64KiB"`
	// BodyBytes is the maximum request body; larger bodies get a 413. Default 0B: unlimited, since
	// bodies are streamed.
	BodyBytes Size `yaml:"body_bytes" default:"0B"`
	// InFlight limits concurrent requests to backends; further requests get a 503. Default 0: a
	// bound for the whole node, from its memory and file descriptors; 2,048 with 512 MiB. See
	// docs/reference/proxy.md.
	InFlight int `yaml:"in_flight" default:"0"`
	// Connections limits open client connections; further connections are closed immediately.
	// Default 0: one for each 64 KiB of the node's memory, or each 128 KiB with TLS, and at least
	// twice in_flight.
	Connections int `yaml:"connections" default:"0"`
	// ConnectionsPerClient limits the connections of one client address (for IPv6, its /64); further
	// ones are closed before the TLS handshake. Trusted proxies are exempt, so list your load balancer
	// in trusted_peers or proxy_protocol_from. Default 0: unlimited.
	ConnectionsPerClient int `yaml:"connections_per_client,omitempty" default:"0"`
	// Refusals is the rate of refused requests that one connection may get, after a burst.
	// Beyond it, the node pauses reading from the connection. Trusted proxies are exempt. 1/s to 1M/s.
	// Default none. See docs/reference/connections.md.
	Refusals *Amount `yaml:"refusals,omitempty"`
	// HeaderTimeout is how long a client may take to send its request headers. 100ms to 1h. Default
	// 10s.
	HeaderTimeout time.Duration `yaml:"header_timeout" default:"10s"`
	// BodyStall is how long an upload may stall; gRPC and other two-way streams are exempt. 100ms
	// to 24h, or 0s for unlimited. Default 1m.
	BodyStall time.Duration `yaml:"body_stall" default:"1m"`
	// WriteStall is how long a client may stall while reading a response. 100ms to 24h, or 0s for
	// unlimited. Default 1m.
	WriteStall time.Duration `yaml:"write_stall" default:"1m"`
	// IdleTimeout is how long an idle connection stays open. 1s to 24h. Default 2m.
	IdleTimeout time.Duration `yaml:"idle_timeout" default:"2m"`
	// StreamIdle is how long both sides may be silent during a gRPC call, WebSocket or started
	// response. 100ms to 24h. Default 0s: unlimited.
	StreamIdle time.Duration `yaml:"stream_idle" default:"0s"`
}

// Retry configures when a listener tries another backend.
type Retry struct {
	// Attempts is the number of retries at other backends after a failed connection, or when a
	// backend reports the request as unprocessed. Calls to language models, or to backends with
	// their own budgets, are also retried after a 429 or 5xx. 0 to 10. Default 1.
	Attempts int `yaml:"attempts" default:"1"`
}

// TenantSource identifies a request's tenant, by a header, the client's address or a clearance.
type TenantSource struct {
	// Header names the request header that identifies the tenant, such as X-Tenant. Requests that
	// lack it, or come from outside trusted_peers, share one tenant. Default none.
	Header string `yaml:"header,omitempty"`
	// Client uses the client's IP address (for IPv6, its /64) as the tenant. Default false.
	Client bool `yaml:"client,omitempty" default:"false"`
	// Clearance uses the visitor's clearance as the tenant, and the client's address for a request
	// without one. Default false.
	Clearance bool `yaml:"clearance,omitempty" default:"false"`
	// Key names a header, such as X-Api-Key, whose values split a tenant's fair share equally.
	// Default none: the tenant's client addresses split it.
	Key string `yaml:"key,omitempty"`
	// Priority names a header whose value (high, low, or u=0 to u=7) prioritizes requests within
	// one tenant of a fair class. Default none.
	Priority string `yaml:"priority,omitempty"`
}

// Backend is one upstream server.
type Backend struct {
	// URL is http://, https:// or h2c:// with a host, and optionally a port and a path prefix.
	// Requests are spread over all of the host's addresses. Required.
	URL string `yaml:"url"`
	// SetHeaders override headers in requests and probes to this backend only. Write secrets as
	// ${env:NAME} or ${file:PATH}. An empty value removes the header. Default none.
	SetHeaders map[string]string `yaml:"set_headers,omitempty"`
	// Weight is the backend's relative share of requests. 1 to 1,000,000. Default 1.
	Weight int64 `yaml:"weight" default:"1"`
	// Budget is charged only for requests sent to this backend, such as a provider's own rate
	// limit. Requests go to a backend with capacity left. Default none.
	Budget string `yaml:"budget,omitempty"`
	// Class names a class of the backend's budget. Required if it has several.
	Class string `yaml:"class,omitempty"`
	// Charges are further costs, such as tokens, of requests sent to this backend. Default none.
	Charges []Charge `yaml:"charges,omitempty"`
	// Name identifies the backend across nodes, for steering and among provider accounts with the
	// same URL. Default its host and port.
	Name string `yaml:"name,omitempty"`
	// Capacity is the maximum request rate that steering sends to this backend from all nodes. The
	// nodes detect a lower true capacity themselves. Default none; required with export_weights.
	Capacity *Amount `yaml:"capacity,omitempty"`
	// Penalty is added to the backend's latency for steering, for example because traffic to it
	// costs money. At most 10s. Default 0s.
	Penalty time.Duration `yaml:"penalty,omitempty" default:"0s"`

	keySource string // see frontendChecker.keySource
}

// Check configures a listener's forward-auth endpoint.
type Check struct {
	// Enabled serves forward-auth checks. Default false; true without backends.
	Enabled bool `yaml:"enabled" default:"false"`
	// Path is the endpoint's URL path. Default /v1/check.
	Path string `yaml:"path" default:"/v1/check"`
	// RefusalStatus is the HTTP status of a refusal, 400 to 499. Default 403, which nginx passes
	// on. Use 429 with Traefik and Caddy.
	RefusalStatus int `yaml:"refusal_status" default:"403"`
	// AdmittedHeaders adds the rate limit headers to admitted checks too, for a proxy that copies
	// them to its response. Default false.
	AdmittedHeaders bool `yaml:"admitted_headers" default:"false"`
}

// Headers selects the rate-limit headers of responses.
type Headers string

// Choices are in the order of gate.HeaderMode.
func (Headers) Choices() []string { return []string{"ietf", "draft03", "x", "off"} }

// RetryBy selects how a listener recognizes early retries of refused requests.
type RetryBy string

// Choices are in the order of gate.RetryBy.
func (RetryBy) Choices() []string { return []string{"request", "address", "off"} }

// OnUnknown selects how a frontend handles a request that no rule matches.
type OnUnknown string

// The values of on_unknown.
const (
	ToDefault OnUnknown = "default"
	Deny      OnUnknown = "deny"
	Allow     OnUnknown = "allow"
)

// Choices are in the order of gate.Unknown.
func (OnUnknown) Choices() []string {
	return []string{string(ToDefault), string(Deny), string(Allow)}
}

// Target names a class of a budget.
type Target struct {
	// Budget names the budget to charge. Required with class.
	Budget string `yaml:"budget"`
	// Class names a class of the budget. Required if it has several.
	Class string `yaml:"class"`
}

// ClassRule sends matching requests to a class.
type ClassRule struct {
	// Match selects requests; all given conditions must hold. Required.
	Match Match `yaml:"match"`
	// Allow exempts matching requests, such as health checks, from all limits and charges, except
	// that paid calls to a model provider still count in limits in dollars and on the bill. The rule
	// may then set only match. Default false.
	Allow bool `yaml:"allow,omitempty" default:"false"`
	// Budget names the budget to charge. Default the listener's. A rule that sets only backends, wait or
	// tenant needs none: its requests are charged to the listener's default, if there is one.
	Budget string `yaml:"budget,omitempty"`
	// Class names a class of the budget. Required if it has several.
	Class string `yaml:"class,omitempty"`
	// Cost is how many budget units one request consumes. If it exceeds a node's rate * burst, the
	// node's token bucket grows to fit one such request, allowing a larger burst. 1 to
	// 1,000,000,000. Default 1.
	Cost int64 `yaml:"cost" default:"1"`
	// Tenant overrides the listener's tenant field for this rule. Default none.
	Tenant *TenantSource `yaml:"tenant,omitempty"`
	// Charges replace the listener's charges for this rule. Default none.
	Charges []Charge `yaml:"charges,omitempty"`
	// Wait overrides the listener's wait for this rule, and can be 0s too. Default none.
	Wait *time.Duration `yaml:"wait,omitempty"`
	// Backends receive this rule's requests. Default the listener's backends.
	Backends []Backend `yaml:"backends,omitempty"`
	// Egress overrides the listener's egress budget for this rule. Default none.
	Egress *Target `yaml:"egress,omitempty"`
}
