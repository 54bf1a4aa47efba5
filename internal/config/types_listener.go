package config

import (
	"net/netip"
	"time"
)

// Listener is one door for requests.
type Listener struct {
	// Name of the listener, shown in logs and metrics. Required, unique.
	Name string `yaml:"name"`
	// Listen is the IP address and port to accept on; port 0 takes a free one.
	// Required.
	Listen netip.AddrPort `yaml:"listen"`
	// Backends take the admitted requests. Default none: the listener only
	// answers checks for another proxy.
	Backends []Backend `yaml:"backends"`
	// Auth lets only requests with a team's key in, and makes the team their tenant. Default none.
	Auth *Auth `yaml:"auth,omitempty"`
	// Steering sends requests where they are served fastest, by the latency, load and capacity
	// of the backends: off, price or market. Default off: by their weights.
	Steering Steering `yaml:"steering,omitempty"`
	// Sticky keeps steered requests with the same key at one backend. Default none.
	Sticky *Sticky `yaml:"sticky,omitempty"`
	// LoadMetric names the utilization in the load reports (ORCA) of steered backends, or is
	// off. Default auto: application_utilization, or else cpu_utilization.
	LoadMetric string `yaml:"load_metric,omitempty"`
	// Probe checks the backends all the time, with or without steering. Default none: only those that are down.
	Probe *Probe `yaml:"probe,omitempty"`
	// ExportWeights gives the split to a proxy that sends the requests itself. Default none.
	ExportWeights *ExportWeights `yaml:"export_weights,omitempty"`
	// Check is the forward-auth door for nginx, HAProxy, Traefik and Caddy.
	Check Check `yaml:"check"`
	// Quota lets nginx and HAProxy decide by themselves; see subak snippet.
	Quota ListenerQuota `yaml:"quota,omitempty"`
	// TrustedHops is how many proxies in front are trusted for the client's address and,
	// in a check, for the original request. Default 0: forwarding headers are ignored. One
	// too many lets clients forge their address. auto skips the addresses in X-Forwarded-For
	// from the right while they are in trusted_peers.
	TrustedHops Hops `yaml:"trusted_hops" default:"0"`
	// TrustedPeers are the networks of those proxies; from other peers no
	// forwarding header is read at all, and no rule on a header matches. Default
	// none: any peer.
	TrustedPeers []netip.Prefix `yaml:"trusted_peers,omitempty"`
	// ProxyProtocolFrom are the networks of TCP load balancers that send the PROXY protocol,
	// version 1 or 2. They must send it, and nobody else may. The address that it names then
	// counts as the peer, also for trusted_peers. Default none.
	ProxyProtocolFrom []netip.Prefix `yaml:"proxy_protocol_from,omitempty"`
	// Headers are the rate-limit headers of responses: ietf (RateLimit and
	// RateLimit-Policy), draft03 (the triple RateLimit-Limit, -Remaining,
	// -Reset), x (the same with X-) or off. Default ietf.
	Headers Headers `yaml:"headers" default:"ietf"`
	// RetryBy says which requests of refused clients count as repeats and
	// get only what new ones leave: request (same address, method, host and URL),
	// address (same address; also catches people behind one address) or off.
	// Default request.
	RetryBy RetryBy `yaml:"retry_by" default:"request"`
	// RetryJitter adds up to this much at random to Retry-After, so that refused
	// clients do not come back together. 0s to 1m. Default 0s: none.
	RetryJitter time.Duration `yaml:"retry_jitter" default:"0s"`
	// ResponseTimeout is how long a backend may take to start its answer; at
	// most 24h. Default 60s, or 10m where a charge counts a model's tokens. Raising it lets a stuck
	// backend tie up more requests.
	ResponseTimeout time.Duration `yaml:"response_timeout" default:"60s"`
	// AddHeaders are headers for the node's own responses, mainly refusals: without
	// Access-Control-Allow-Origin a browser's script cannot read a 429. The value
	// $http_origin is the Origin of the request. Credentials are refused. Default none.
	AddHeaders map[string]string `yaml:"add_headers,omitempty"`
	// FreePreflights lets the preflights of browsers (CORS) pass uncharged. Any client
	// can send them, so the origin should answer them cheaply. Default false.
	FreePreflights bool `yaml:"free_preflights" default:"false"`
	// Debug adds X-Subak-Decision, the reason of each decision, to answers. It
	// tells clients how they are classified: not for the open internet. Default
	// false.
	Debug bool `yaml:"debug" default:"false"`
	// OnUnknown is what happens when no rule matches: default (the class
	// below), deny, or allow under the key limits alone. Default default; allow without budgets.
	OnUnknown OnUnknown `yaml:"on_unknown" default:"default"`
	// Budget is the budget of default and of every rule that names none. If it has
	// one class, the listener needs neither default nor rules. Default none.
	Budget string `yaml:"budget,omitempty"`
	// Default is where requests go that match no rule. Required unless
	// on_unknown is deny or allow, the listener's budget has only one class, each backend has a budget,
	// or there are no budgets.
	Default Target `yaml:"default,omitempty"`
	// Rules are tried in order; the first match decides. Default none.
	Rules []ClassRule `yaml:"rules"`
	// Tenant identifies the tenant of a request, for classes that limit tenants. Default
	// none: a fair class uses the client's address, and other classes limit no tenant.
	Tenant *TenantSource `yaml:"tenant,omitempty"`
	// Egress is a budget in bytes that paces response bodies, in addition to the charge
	// for the request. Default none.
	Egress *Target `yaml:"egress,omitempty"`
	// Charges are what each request pays besides its class: to further budgets, or by what
	// its answer shows. Default none.
	Charges []Charge `yaml:"charges,omitempty"`
	// Wait is how long a request may wait for its budgets and key limits before it is refused; at
	// most 1h. Keep it below the clients' own timeout. Default 0s: it is refused at once.
	Wait time.Duration `yaml:"wait,omitempty" default:"0s"`
	// Concurrency limits the requests in flight by tenant and backend. Default none.
	Concurrency *Concurrency `yaml:"concurrency,omitempty"`
	// Shed drops requests while the process is overloaded, the lowest class first.
	// Default none.
	Shed *Shed `yaml:"shed,omitempty"`
	// RewriteHost sends the backend's own name as Host, which the API of another company
	// needs. Default false: the client's; but always true where set_headers has a provider's key.
	RewriteHost bool `yaml:"rewrite_host,omitempty" default:"false"`
	// TLS makes the listener speak HTTPS.
	TLS TLS `yaml:"tls,omitempty"`
	// Limits protect the listener from slow, large and too many requests.
	Limits Limits `yaml:"limits"`
	// Retry says when a request is sent to another backend.
	Retry Retry `yaml:"retry"`
}

// Auth says who may use a listener.
type Auth struct {
	// KeyFile has a line for each key: the team, a space, and the key or sha256: and its digest in
	// hexadecimal. A change is in force within a second. Required.
	KeyFile string `yaml:"key_file"`
}

// TLS is a door's certificate and the client certificates that it accepts.
type TLS struct {
	// CertFile is a PEM file with the certificate and its chain. It is read
	// again when it changes, together with key_file, and on SIGHUP. Default
	// empty: no TLS.
	CertFile string `yaml:"cert_file"`
	// KeyFile is a PEM file with the private key. Default empty. Required with
	// cert_file.
	KeyFile string `yaml:"key_file"`
	// ClientCAFile is a PEM file with the authorities whose certificates
	// clients must show (mTLS). Default empty: clients show none.
	ClientCAFile string `yaml:"client_ca_file"`
	// ClientName is a name that the certificates of clients must have. Only subak ratelimit sets it.
	ClientName string `yaml:"-"`
	// MinVersion is the oldest version of TLS that is spoken, 1.2 or 1.3. Default
	// 1.2.
	MinVersion TLSVersion `yaml:"min_version" default:"1.2"`
}

// TLSVersion is tls.min_version.
type TLSVersion string

func (TLSVersion) Choices() []string { return []string{"1.2", "1.3"} }

// Limits protect a listener. For all of them 0 means no limit, where it is
// allowed.
type Limits struct {
	// HeaderBytes is the largest head of a request, request line and fields. 1KiB
	// to 16MiB. Default 64KiB. Raising it lets each connection use that much memory.
	HeaderBytes Size `yaml:"header_bytes" default:"64KiB"`
	// BodyBytes is the largest body of a request; larger ones get a 413. Default
	// 0B: any size, because bodies are streamed.
	BodyBytes Size `yaml:"body_bytes" default:"0B"`
	// InFlight is how many requests are with backends at once; more get a 503.
	// Default 0: any number.
	InFlight int `yaml:"in_flight" default:"0"`
	// Connections is how many client connections are open at once; more are
	// closed as soon as they are accepted. Default 0: as many as the system gives.
	Connections int `yaml:"connections" default:"0"`
	// HeaderTimeout is how long a client may take to send a request's head. 100ms
	// to 1h. Default 10s. Raising it lets slow clients tie up connections.
	HeaderTimeout time.Duration `yaml:"header_timeout" default:"10s"`
	// BodyStall is how long a client may stall in an upload; gRPC calls and other two-way
	// streams are exempt. 0s for no limit, or 100ms to 24h. Default 30s.
	BodyStall time.Duration `yaml:"body_stall" default:"30s"`
	// WriteStall is how long a client may stall while reading a response. 0s for no limit,
	// or 100ms to 24h. Default 30s.
	WriteStall time.Duration `yaml:"write_stall" default:"30s"`
	// IdleTimeout is how long a connection is kept without a request. 1s to 24h.
	// Default 2m.
	IdleTimeout time.Duration `yaml:"idle_timeout" default:"2m"`
	// StreamIdle is how long both sides may be silent in a gRPC call, a WebSocket or
	// an answer that has begun. 0s for no limit, or 100ms to 24h. Default 0s.
	StreamIdle time.Duration `yaml:"stream_idle" default:"0s"`
}

// Retry is when a listener tries another backend.
type Retry struct {
	// Attempts is how often to retry a request at another backend, if the first could not be
	// connected or declared it unprocessed. A call to a language model, or to backends with budgets
	// of their own, is also retried after a 429 or 5xx. 0 to 10. Default 1.
	Attempts int `yaml:"attempts" default:"1"`
}

// TenantSource says who the tenant of a request is, by either header or client.
type TenantSource struct {
	// Header is the name of a header whose value names the tenant, such as
	// X-Tenant. Requests without it are one tenant together, as are those whose
	// peer is not in trusted_peers. Default none.
	Header string `yaml:"header,omitempty"`
	// Client makes the client's address the tenant, an IPv6 one by its first 64
	// bits. Default false.
	Client bool `yaml:"client,omitempty" default:"false"`
	// Key is the name of a header whose values share a tenant's part of a fair class equally,
	// such as X-Api-Key. Default none: the tenant's client addresses share it.
	Key string `yaml:"key,omitempty"`
	// Priority is the name of a header (high, low, or u=0 to u=7) by which a client orders the
	// requests of its own tenant in a fair class. Default none.
	Priority string `yaml:"priority,omitempty"`
}

// Backend is one upstream server.
type Backend struct {
	// URL is http://, https:// or h2c:// with host and optional port and path. A request's own path
	// is appended to that. All addresses of a name share the backend's requests. Required.
	URL string `yaml:"url"`
	// SetHeaders replace the client's headers in requests and probes to this backend, and to no
	// other. Write a key as ${env:NAME} or ${file:PATH}. An empty value removes a header. Default none.
	SetHeaders map[string]string `yaml:"set_headers,omitempty"`
	// Weight is the backend's part of the requests. A whole number from 1 to
	// 1,000,000. Default 1.
	Weight int64 `yaml:"weight" default:"1"`
	// Budget is a budget of this backend's own, such as the requests that its provider allows. A
	// request pays it only if it goes here, and goes to a backend that has room. Default none.
	Budget string `yaml:"budget,omitempty"`
	// Class is the name of a class of that budget. Required if it has several.
	Class string `yaml:"class,omitempty"`
	// Charges are what a request pays besides if it goes here, such as its tokens. Default none.
	Charges []Charge `yaml:"charges,omitempty"`
	// Name identifies a steered backend on all nodes. Default its host and port.
	Name string `yaml:"name,omitempty"`
	// Capacity is the most requests that a steered backend gets, from all nodes together.
	// Nodes find what it takes below that. Default none; required with export_weights.
	Capacity *Amount `yaml:"capacity,omitempty"`
	// Penalty makes steering treat the backend as this much further away, for example because
	// traffic to it costs money. At most 10s. Default 0s.
	Penalty time.Duration `yaml:"penalty,omitempty" default:"0s"`
}

// Check is the forward-auth door of a listener.
type Check struct {
	// Enabled answers checks at path. Default false; without backends, true.
	Enabled bool `yaml:"enabled" default:"false"`
	// Path of the check. Default /v1/check.
	Path string `yaml:"path" default:"/v1/check"`
	// RefusalStatus is the HTTP status of a refusal, 400 to 499. Default 403,
	// the only one of them that nginx passes on; Traefik and Caddy pass on any,
	// so write 429 for them.
	RefusalStatus int `yaml:"refusal_status" default:"403"`
}

// Headers is a listener's choice of rate-limit fields.
type Headers string

// Choices are in the order of gate.HeaderMode.
func (Headers) Choices() []string { return []string{"ietf", "draft03", "x", "off"} }

// RetryBy is a listener's retry_by.
type RetryBy string

// Choices are in the order of gate.RetryBy.
func (RetryBy) Choices() []string { return []string{"request", "address", "off"} }

// OnUnknown is a listener's answer to a request that no rule matches.
type OnUnknown string

// The three answers.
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
	// Budget is the name of an entry of budgets. Required with class.
	Budget string `yaml:"budget"`
	// Class is the name of a class of that budget. Required if it has several.
	Class string `yaml:"class"`
}

// ClassRule sends matching requests to a class.
type ClassRule struct {
	// Match says which requests; every part given must apply. Required.
	Match Match `yaml:"match"`
	// Allow lets the requests pass without any limit or charge, as a health check needs. Such
	// a rule has only match besides. Default false.
	Allow bool `yaml:"allow,omitempty" default:"false"`
	// Budget is the name of an entry of budgets. Default the listener's.
	Budget string `yaml:"budget,omitempty"`
	// Class is the name of a class of that budget. Required if it has several.
	Class string `yaml:"class,omitempty"`
	// Cost is what one request takes from the budget, in whole units: requests,
	// or bytes for a budget in bytes. From 1 to 1,000,000,000. Default 1. Every
	// bucket has room for one request of the largest cost. So a cost above a node's
	// rate * burst enlarges its bucket, and lets that much more through at once.
	Cost int64 `yaml:"cost" default:"1"`
	// Tenant identifies the tenant of this rule's requests. Default none: as the
	// listener says.
	Tenant *TenantSource `yaml:"tenant,omitempty"`
	// Charges replace the listener's for this rule. Default none: as the listener says.
	Charges []Charge `yaml:"charges,omitempty"`
	// Wait replaces the listener's for this rule; 0s refuses at once. Default none: as the
	// listener says.
	Wait *time.Duration `yaml:"wait,omitempty"`
	// Backends take this rule's requests. Default none: those of the listener.
	Backends []Backend `yaml:"backends,omitempty"`
	// Egress paces the bodies of this rule's responses. Default none:
	// as the listener says.
	Egress *Target `yaml:"egress,omitempty"`
}

// Match is the condition of a rule. At least one part is required.
type Match struct {
	// Method is a list of HTTP methods. A request with a method override pays for both. Default any.
	Method []string `yaml:"method,omitempty"`
	// Path is a pattern for the URL's path, where * stands for any text.
	// Default any.
	Path string `yaml:"path,omitempty"`
	// Host is a pattern for the request's host, such as *.example.com. Default
	// any.
	Host string `yaml:"host,omitempty"`
	// Header maps header names to the pattern each value must fit. Clients can set any
	// header: use one that your own proxy sets and clears, and name its network
	// in trusted_peers. Default none.
	Header map[string]string `yaml:"header,omitempty"`
	// Network is a list of CIDRs of which one must contain the client's address.
	// Default any.
	Network []netip.Prefix `yaml:"network,omitempty"`
	// Model is a pattern for the language model that the body or the path names, such as gpt-4o*.
	// Letter case is ignored. The listener must have backends. Default any, or none.
	Model string `yaml:"model,omitempty"`
}
