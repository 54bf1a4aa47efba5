package config

import "net/netip"

// KeyLimit gives every key a limit of its own, over all nodes together.
type KeyLimit struct {
	// Name of the limit, shown in headers, metrics and subak key. A new name begins with new
	// counts. Required, unique.
	Name string `yaml:"name"`
	// Per says what a key is. With several sources, each combination of their values is a key.
	// Required.
	Per KeySources `yaml:"per"`
	// Match says which requests the limit applies to; every part given must apply. Default all.
	Match *KeyMatch `yaml:"match,omitempty"`
	// Limit is what each key may use: an amount such as 100/min or $500/month, a list of amounts that all apply,
	// unlimited or blocked. A window opens with the key's first request, but day and month follow
	// the cluster's calendar. Required.
	Limit KeyAmounts `yaml:"limit"`
	// Plans replace all amounts of the limit for requests that name one. Default none.
	Plans *KeyPlans `yaml:"plans,omitempty"`
	// Keys replace all amounts of the limit and the plan for single keys, at most 1000 in all limits together.
	// Every node stores them as they are written; subak key set stores only a hash. Default none.
	Keys map[string]KeyAmounts `yaml:"keys,omitempty"`
	// Burst makes the amount with the shortest period a token bucket of this size, which starts
	// full. That of a plan or a single key grows with its rate. For money, it is whole dollars. Default none: a window.
	Burst int64 `yaml:"burst,omitempty"`
	// Window is fixed, or sliding so that no period at all holds more than the limit. Default fixed.
	Window KeyWindow `yaml:"window" default:"fixed"`
	// Strict never exceeds the limit, even when nodes fail or are far apart. Requests then wait for
	// a majority of the nodes, and are refused without one. It does not hold in a partition with
	// membership.without_majority: regroup. Default false.
	Strict bool `yaml:"strict" default:"false"`
	// Shadow counts and reports, but refuses nothing. Default false.
	Shadow bool `yaml:"shadow" default:"false"`
	// CostOf is the name of a budget: a request uses as much of its key's limit as it pays there.
	// Default none for a limit in requests, which then count 1 each; for another unit, the only
	// budget that has it.
	CostOf string `yaml:"cost_of,omitempty"`
}

// KeySources is a key limit's per.
type KeySources []KeySource

// OneOrList implements [strict.OneOrList].
func (KeySources) OneOrList() {}

// MarshalYAML leaves out the brackets of a single source.
func (s KeySources) MarshalYAML() (any, error) { return oneOrList(s), nil }

// KeySource names the parts of a request that make a key. Several count in the order below.
type KeySource struct {
	// Header is the name of a header, such as X-Api-Key. Default none.
	Header string `yaml:"header,omitempty"`
	// Client is the client's address, an IPv6 one by its first 64 bits. Default false.
	Client bool `yaml:"client,omitempty" default:"false"`
	// IPv6Prefix is how many bits of an IPv6 client count instead, 16 to 128. With 56, a home
	// network is one client. Default none: 64.
	IPv6Prefix int `yaml:"ipv6_prefix,omitempty"`
	// Query is the name of a parameter of the URL. Default none.
	Query string `yaml:"query,omitempty"`
	// Cookie is the name of a cookie. Default none.
	Cookie string `yaml:"cookie,omitempty"`
	// Path is the URL's path. Default false.
	Path bool `yaml:"path,omitempty" default:"false"`
	// Tenant is the request's tenant, as the door's tenant finds it. Default false.
	Tenant bool `yaml:"tenant,omitempty" default:"false"`
	// Descriptor is the key of an entry of Envoy's descriptors. Default none.
	Descriptor string `yaml:"descriptor,omitempty"`
}

// KeyMatch is the condition of a key limit.
type KeyMatch struct {
	// Method is a list of HTTP methods. A method override matches too. Default any.
	Method []string `yaml:"method,omitempty"`
	// Path is a pattern for the URL's path, where * stands for any text. Default any.
	Path string `yaml:"path,omitempty"`
	// Host is a pattern for the request's host, such as *.example.com. Default any.
	Host string `yaml:"host,omitempty"`
	// Header maps header names to the pattern each value must fit. A client that leaves the header
	// out escapes the limit. Default none.
	Header map[string]string `yaml:"header,omitempty"`
	// Network is a list of CIDRs of which one must contain the client's address. Default any.
	Network []netip.Prefix `yaml:"network,omitempty"`
	// Descriptor maps keys of Envoy's descriptors to the pattern each value must fit. Default none.
	Descriptor map[string]string `yaml:"descriptor,omitempty"`
}

// KeyPlans are limits that a request chooses by name, in any letter case. A missing or
// unknown name has the limit itself.
type KeyPlans struct {
	// Header is the name of the header that has the plan. Your own proxy must set it, or clients
	// choose their plan. Required unless there is a descriptor.
	Header string `yaml:"header,omitempty"`
	// Descriptor is the key of the entry of Envoy's descriptors that has the plan. Default none.
	Descriptor string `yaml:"descriptor,omitempty"`
	// Limits maps the name of each plan to its limit, at most 100. Required.
	Limits map[string]KeyAmounts `yaml:"limits"`
}

// KeyAmounts is what one key may use.
type KeyAmounts []KeyAmount

// OneOrList implements [strict.OneOrList].
func (KeyAmounts) OneOrList() {}

// MarshalYAML leaves out the brackets of a single amount.
func (a KeyAmounts) MarshalYAML() (any, error) { return oneOrList(a), nil }

func oneOrList[T any](list []T) any {
	if len(list) == 1 {
		return list[0]
	}
	return list
}

// KeyWindow is a key limit's window.
type KeyWindow string

// The two kinds.
const (
	Fixed   KeyWindow = "fixed"
	Sliding KeyWindow = "sliding"
)

func (KeyWindow) Choices() []string { return []string{string(Fixed), string(Sliding)} }
