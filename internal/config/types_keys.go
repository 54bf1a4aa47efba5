package config

import "time"

// KeyLimit gives every key its own cluster-wide limit.
type KeyLimit struct {
	// Name identifies the limit in headers, metrics and subak key. Renaming it resets its counts.
	// Required, unique.
	Name string `yaml:"name"`
	// Per selects the parts of a request that form the key. Each combination of their values is
	// limited separately. Default none: only programs that name the limit and a key use it.
	Per KeySources `yaml:"per,omitempty"`
	// Match selects the requests to limit; all given conditions must hold. With a list of up to 16
	// matches, a request must meet one of them, and they share one count. Default all.
	Match Matches `yaml:"match,omitempty"`
	// Limit is what each key may use: an amount (100/min, $500/month), a list of amounts that all
	// apply, unlimited or blocked. A window starts with the key's first request; day and month
	// follow the calendar. Required unless concurrent is set.
	Limit KeyAmounts `yaml:"limit,omitempty"`
	// Concurrent is how many requests of one key may be in progress over all nodes, up to 4096.
	// Forward-auth checks, quotas and Envoy do not enforce it. Default none.
	Concurrent int64 `yaml:"concurrent,omitempty"`
	// CountStatus lists the response statuses that count, such as 401 and 403 for failed logins. A
	// request counts until its status is known. Default none: every request counts.
	CountStatus []int `yaml:"count_status,omitempty"`
	// Ban keeps refusing a key for this long once it has exceeded an amount. With count_status,
	// requests whose status is never known lead to no ban. Default none.
	Ban time.Duration `yaml:"ban,omitempty"`
	// Plans are named alternative limits, selected per request. A plan replaces all amounts in
	// limit. Default none.
	Plans *KeyPlans `yaml:"plans,omitempty"`
	// Keys gives individual keys their own amounts, replacing limit and plans; at most 1000 in the
	// file. Every node stores these keys in clear text, whereas subak key set stores a hash.
	// Default none.
	Keys map[string]KeyAmounts `yaml:"keys,omitempty"`
	// KeysFile is a CSV file that gives keys their own amounts, in lines such as example.com,100/s; at
	// most 2,000,000. Each node reads and watches its own copy. With per: {host: true}, all hosts that
	// it lacks share one count. Default none. See docs/reference/keys-file.md.
	KeysFile string `yaml:"keys_file,omitempty"`
	// Classes divide each key's limit, in order of priority; the first match applies. A class is
	// guaranteed its reserve, and borrows what the others leave unused. The limit is then a token
	// bucket, by default of one second. Default none.
	Classes []KeyClass `yaml:"classes,omitempty"`
	// Burst turns the amount with the shortest period into a token bucket of this size (whole
	// dollars for money), initially full. The buckets of plans and individual keys scale with their
	// rates. Default none: a window.
	Burst int64 `yaml:"burst,omitempty"`
	// Window is fixed, or sliding, which enforces the limit over every possible interval. Default
	// fixed.
	Window KeyWindow `yaml:"window" default:"fixed"`
	// Strict guarantees the limit even when nodes fail or are far apart: each request waits for a
	// majority of nodes, and is refused without one. In a partition, without_majority: regroup
	// voids the guarantee. Default false.
	Strict bool `yaml:"strict" default:"false"`
	// Conserved divides what a key has left among the sides of a partition, so a dead node's part is
	// unused. With false, each side may admit all of it. Default true.
	Conserved *bool `yaml:"conserved,omitempty"`
	// Shadow counts refusals but admits every request. Default false.
	Shadow bool `yaml:"shadow" default:"false"`
	// CostOf names a budget; a request's cost there also counts against its key. Default 1 per
	// request; for a limit in another unit, the only budget in that unit.
	CostOf string `yaml:"cost_of,omitempty"`
}

// KeyClass is a guaranteed part of each key's limit. See docs/reference/keys-file.md.
type KeyClass struct {
	// Name identifies the class in metrics and on the dashboard. Required, unique in its limit.
	Name string `yaml:"name"`
	// Reserve is the class's guaranteed percentage of each key's limit. The reserves must add up to
	// 100%. With 0%, the class uses only spare capacity. Required, unless the limit has one class.
	Reserve Percent `yaml:"reserve"`
	// Match selects the class's requests, with one match or a list of up to 16. A header counts only
	// if it comes from trusted_peers. Required, except in the last class, which has all other requests.
	Match Matches `yaml:"match,omitempty"`
}

// KeySources is the value of a key limit's per field.
type KeySources []KeySource

// OneOrList implements [yamlfile.OneOrList].
func (KeySources) OneOrList() {}

// MarshalYAML leaves out the brackets of a single source.
func (s KeySources) MarshalYAML() (any, error) { return oneOrList(s), nil }

// KeySource names the parts of a request that form a key. Several parts are joined in field order.
type KeySource struct {
	// Header names a request header, such as X-Api-Key. Default none.
	Header string `yaml:"header,omitempty"`
	// Client uses the client's IP address (for IPv6, its /64). Default false.
	Client bool `yaml:"client,omitempty" default:"false"`
	// IPv4Prefix is the prefix length that identifies an IPv4 client, 8 to 32; 24 groups the addresses
	// of a crawler's network. Default none: 32.
	IPv4Prefix int `yaml:"ipv4_prefix,omitempty"`
	// IPv6Prefix is the prefix length that identifies an IPv6 client, 16 to 128; 56 groups a
	// household's network. Default none: 64.
	IPv6Prefix int `yaml:"ipv6_prefix,omitempty"`
	// Query names a URL query parameter. Default none.
	Query string `yaml:"query,omitempty"`
	// Cookie names a cookie. Default none.
	Cookie string `yaml:"cookie,omitempty"`
	// Path uses the URL path. Default false.
	Path bool `yaml:"path,omitempty" default:"false"`
	// Tenant uses the tenant that the listener or Envoy rule identifies. Default false.
	Tenant bool `yaml:"tenant,omitempty" default:"false"`
	// Descriptor names an Envoy descriptor key. Default none.
	Descriptor string `yaml:"descriptor,omitempty"`
	// Host uses the request's host, ignoring case, the port and a trailing dot. As the only part, it
	// allows wildcards such as *.example.com in keys and keys_file. Default false.
	Host bool `yaml:"host,omitempty" default:"false"`
	// Clearance uses the visitor's clearance cookie. The limit then applies only to cleared requests.
	// Default false.
	Clearance bool `yaml:"clearance,omitempty" default:"false"`
}

// KeyPlans are limits that a request selects by name, ignoring case. A request with a missing or
// unknown name gets the default limit.
type KeyPlans struct {
	// Header names the request header that selects the plan. It counts only from a listener's
	// trusted_peers. Required unless descriptor is set, or the limit has no per.
	Header string `yaml:"header,omitempty"`
	// Descriptor names the Envoy descriptor key that selects the plan. Default none.
	Descriptor string `yaml:"descriptor,omitempty"`
	// Limits maps up to 100 plan names to their amounts. Required.
	Limits map[string]KeyAmounts `yaml:"limits"`
}

// KeyAmounts lists the amounts that one key may use. All of them apply.
type KeyAmounts []KeyAmount

// OneOrList implements [yamlfile.OneOrList].
func (KeyAmounts) OneOrList() {}

// MarshalYAML leaves out the brackets of a single amount.
func (a KeyAmounts) MarshalYAML() (any, error) { return oneOrList(a), nil }

func oneOrList[T any](list []T) any {
	if len(list) == 1 {
		return list[0]
	}
	return list
}

// KeyWindow selects fixed or sliding windows for a key limit.
type KeyWindow string

// The values of a key limit's window.
const (
	Fixed   KeyWindow = "fixed"
	Sliding KeyWindow = "sliding"
)

func (KeyWindow) Choices() []string { return []string{string(Fixed), string(Sliding)} }
