package config

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Config is the configuration of one node. Everything except [Self] is the same on every node of a
// cluster: peers reject a node with different budgets, classes or weights.
//
// The field comments in the types*.go files are user documentation: make reference copies them into
// docs/reference/configuration.md and the JSON Schema. Each must state "Default VALUE" or
// "Required", and may end with "See docs/reference/keys.md." or another page, which becomes a link.
type Config struct {
	// Format is the file format's version. It has no flag or environment variable. Default 1.
	Format FileFormat `yaml:"format" default:"1" flag:"-"`

	// Cluster sets the cluster's name, data directory and calendar.
	Cluster Cluster `yaml:"cluster"`
	// Node configures this process.
	Node Self `yaml:"node"`
	// Gossip configures the traffic between nodes.
	Gossip Gossip `yaml:"gossip"`
	// Protocol sets the timing margins for lending capacity between nodes. They rarely need
	// changing.
	Protocol Protocol `yaml:"protocol"`
	// Admin configures the HTTP interface for status, metrics and the dashboard.
	Admin Admin `yaml:"admin"`
	// Log configures logging to standard error.
	Log Log `yaml:"log"`
	// AccessLog logs requests as JSON lines. See docs/reference/access-log.md.
	AccessLog AccessLog `yaml:"access_log"`
	// Usage configures per-tenant usage records. See docs/reference/usage.md.
	Usage Usage `yaml:"usage"`

	// Nodes lists all cluster members, including this node, in any order. Required; at least two
	// unless cluster.single is set. Every node gossips with every other, which is cheap up to about
	// 100 nodes and acceptable up to 300. With "nodes: auto", nodes join by starting and leave by
	// stopping.
	Nodes NodeList `yaml:"nodes"`
	// Membership configures joining, leaving and the loss of a majority. See
	// docs/operate/membership.md.
	Membership Membership `yaml:"membership"`
	// Budgets are the rate limits that all nodes share. Required unless key_limits, limit_api or
	// envoy[].ratelimit is set. About forty two-class budgets fit in one gossip packet.
	Budgets []Budget `yaml:"budgets"`
	// KeyLimits give each API key, client address or other key its own cluster-wide limit. All
	// matching limits apply, at every frontend. At most 100. Default none. See
	// docs/reference/keys.md.
	KeyLimits []KeyLimit `yaml:"key_limits,omitempty"`
	// Prices are the token prices of language models. If set, calls to unpriced models are refused.
	// Default none. See docs/reference/prices.md.
	Prices *Prices `yaml:"prices,omitempty"`
	// Listeners are the HTTP ports that accept requests. Default none: the node only lends its
	// capacity to other nodes.
	Listeners []Listener `yaml:"listeners"`
	// Envoy lists the gRPC services for Envoy proxies. Default none. See docs/reference/envoy.md.
	Envoy []Envoy `yaml:"envoy"`
	// LimitAPI is the HTTP API at which programs in any language ask for decisions. Default none.
	// See docs/reference/limit-api.md.
	LimitAPI *LimitAPI `yaml:"limit_api,omitempty"`

	warnings []string
	digest   uint32
	// noTakeover names the budgets that mention no takeover.
	noTakeover   []string
	droppedCosts epoch.Sizes          // costs named by the frontends that ParseChange dropped, or see AssumeCostsOf
	references   *yamlfile.References // ${env:} and ${file:} references in the loaded files; nil if none
	// The configuration was loaded with flags, so the node runs in the subak command and is not
	// embedded in a Go program.
	standalone     bool
	defaultDataDir bool          // cluster.data_dir is not mentioned, so the node chooses one
	plaintext      string        // see GossipPlaintext
	strayState     Faults        // see CheckDataDir
	secretSources  []GuardedFile // the files that contain secret field values
	// droppedRateLimit is set if a frontend that ParseChange dropped had a ratelimit section.
	droppedRateLimit bool
	droppedLimitAPI  bool // ParseChange dropped a limit_api section
	// These fields mark the settings that a file from ParseChange omits. The cluster keeps its
	// current values for them.
	keepsNodes, keepsBudgets, keepsKeyLimits, keepsZone, keepsFirstDay bool
}

// Warnings lists valid settings that are ineffective, weaken a guarantee or may surprise an
// operator.
func (c *Config) Warnings() []string { return c.warnings }

// Cluster identifies the set of nodes that share the budgets.
type Cluster struct {
	// Name is sent in every gossip packet. Nodes with a different cluster name are rejected, so
	// reusing an address cannot merge two clusters. Letters, digits, dots, dashes and underscores.
	// Required.
	Name string `yaml:"name"`
	// State may be "new" at the cluster's first start; --bootstrap sets it. A node without saved
	// state then starts without waiting for all listed nodes. "new" is unsafe at any later start.
	// Default existing.
	State State `yaml:"state" default:"existing"`
	// Single confirms that the cluster has only one node, which may then use the entire budget.
	// Default false: a node that has never reached its peers uses only its weighted part.
	Single bool `yaml:"single" default:"false"`
	// DataDir stores the node's state, counts, overrides and bills. With "", nothing is saved, and
	// restarting all nodes together counts as a first start. Default systemd's state directory, or
	// subak-data-NODE beside the file; in a Go program, "".
	DataDir string `yaml:"data_dir"`
	// TimeZone determines when days and months begin for allowances, key limits and usage, such as
	// Europe/Berlin. It is cluster-wide, like budgets, and has no flag or environment variable.
	// Default UTC.
	TimeZone string `yaml:"time_zone" default:"UTC" flag:"-"`
	// FirstDay is the day, 1 to 31, on which monthly counts restart; shorter months use their last
	// day. It is cluster-wide, like time_zone. Default 1.
	FirstDay int `yaml:"first_day" default:"1" flag:"-"`
}

// State is the value of cluster.state.
type State string

// The values of cluster.state.
const (
	Existing State = "existing"
	New      State = "new"
)

func (State) Choices() []string { return []string{string(New), string(Existing)} }

// Self holds the settings that are specific to this process.
type Self struct {
	// Name identifies this process in the nodes list, and must be unique among running processes.
	// Set it with SUBAK_NODE or --node, so that all nodes can share one file. Required to run.
	Name string `yaml:"name" flag:"node"`
	// Weight is this node's relative part of every budget under "nodes: auto". Default 0: an
	// existing member keeps its weight, and a new node gets 1.
	Weight int64 `yaml:"weight" default:"0"`
	// CoarseClock halves the CPU cost of Go library decisions: a busy core reads the clock once per
	// eight admitted units. Token buckets shrink by seven units per core to compensate. Listeners
	// and Envoy services are unaffected. Default false.
	CoarseClock bool `yaml:"coarse_clock" default:"false"`
	// Watch reloads the configuration within a second after its files change, including Kubernetes
	// ConfigMap updates. Saving the file then changes the entire cluster. Default false.
	Watch bool `yaml:"watch" flag:"watch" default:"false"`
	// Drain is how long in-flight requests may continue when the node stops, or a reload removes or
	// restarts their listener. 1s to 24h; reloadable. Default 8s, within Docker's 10 s stop
	// timeout. The Helm chart and systemd unit wait longer automatically.
	Drain time.Duration `yaml:"drain" default:"8s"`
	// KeyTable is the maximum number of key limit counters on this node, about 30 bytes each. A key
	// needs one counter per amount in its limit, on two nodes. Strict limits use a second table of
	// this size. 10000 to 1,000,000,000. Default 4000000.
	KeyTable int `yaml:"key_table" default:"4000000"`
	// KeyWait is how long a round trip to the node that counts a key may take for requests to wait.
	// Beyond it, this node decides locally and reports afterwards, except for strict limits. 1ms to
	// 1s. Default 10ms.
	KeyWait time.Duration `yaml:"key_wait" default:"10ms"`
}

// Gossip configures the traffic between nodes.
type Gossip struct {
	// Listen is the IP:PORT for gossip over UDP and TCP. Port 0 picks a free port. Default
	// 0.0.0.0:7946, or 127.0.0.1:7946 for a single node without seeds.
	Listen netip.AddrPort `yaml:"listen" default:"0.0.0.0:7946"`
	// Advertise is the host:port at which peers reach this node behind NAT or in a container.
	// Default empty: the listen address, or if that is 0.0.0.0, the address from which the machine
	// reaches the seeds.
	Advertise string `yaml:"advertise"`
	// Seeds are the host:port addresses of about three nodes to join through, which may include
	// this node; reloadable. Names are resolved again at every retry. Required unless cluster.single is set.
	Seeds []string `yaml:"seeds"`
	// Keys are base64 AES-256 keys from subak keygen; reloadable. Every key decrypts, and the first
	// key that all live peers have encrypts. Default none, with which a node accepts no gossip.
	// A node that has seeds needs a key.
	Keys []string `yaml:"keys" secret:"true"`
	// KeyFile replaces gossip.keys with a file of one key per line. Default empty.
	KeyFile string `yaml:"key_file"`
	// Profile tunes failure detection to the network. lan and local detect dead nodes sooner, but
	// mistake slow nodes for dead more often. Default wan.
	Profile Profile `yaml:"profile" default:"wan"`
	// Tick is the interval between a node's gossip messages; changes above 1% are sent immediately.
	// A longer tick saves packets and delays small changes. 20ms to 5s. Default 200ms.
	Tick time.Duration `yaml:"tick" default:"200ms"`
	// Term is how long capacity lent between nodes stays valid without renewal. A longer term
	// tolerates more packet loss (20% at 2s, 40% at 3s), but recovers capacity from dead nodes
	// later. 4 ticks to 60s. Below 5 ticks, loans of capacity that takeover covers lapse between
	// renewals. Default 3s.
	Term time.Duration `yaml:"term" default:"3s"`
}

// Profile is the value of gossip.profile.
type Profile string

// The values of gossip.profile.
const (
	WAN   Profile = "wan"
	LAN   Profile = "lan"
	Local Profile = "local"
)

func (Profile) Choices() []string { return []string{string(WAN), string(LAN), string(Local)} }

// Protocol holds the timing margins of the protocol by which nodes lend capacity. All nodes should
// use the same values. The defaults suit any machine with a working clock.
type Protocol struct {
	// Drift is the maximum assumed rate error of any node's clock. 0% to 10%. Default 0.1%, twice
	// NTP's maximum slew.
	Drift Percent `yaml:"drift" default:"0.1%"`
	// Eps is how much longer than gossip.term a lender waits before reclaiming lent capacity. Below
	// 2*drift/(1-drift), lender and borrower could use the capacity simultaneously. A higher value
	// delays recovering capacity from dead nodes. Default 1%.
	Eps Percent `yaml:"eps" default:"1%"`
	// Guard is how long before expiry a borrower stops using borrowed capacity. It covers the
	// kernel clock's 10ms resolution and one late timer; a larger guard wastes more of each
	// unrenewed loan. 20ms to a quarter of gossip.term. Default 25ms.
	Guard time.Duration `yaml:"guard" default:"25ms"`
	// Live is how long a node may be silent before its peers stop allocating capacity for its
	// demand. At least 3 gossip ticks. Default 0, which means gossip.term.
	Live time.Duration `yaml:"live" default:"0s"`
}

// Admin is the interface for operators: status, metrics, dashboard.
type Admin struct {
	// Listen is IP:PORT or unix:/path/of/socket; port 0 picks a free port. Addresses other than
	// loopback and unix sockets require a token. Default 127.0.0.1:7947.
	Listen Endpoint `yaml:"listen" default:"127.0.0.1:7947"`
	// TokenFile lists bearer tokens, one per line; reloadable. Every admin request must carry one.
	// Default empty, allowed only on loopback and unix sockets: the node's user and root may do
	// everything, and other users may only read.
	TokenFile string `yaml:"token_file"`
	// ReadTokenFile lists read-only tokens for metrics and status. It requires token_file. Default
	// empty.
	ReadTokenFile string `yaml:"read_token_file"`
	// KeysTokenFile lists tokens for support staff. They allow what read-only tokens do, and also to
	// set, block, unset and reset single keys of key limits. It requires token_file. Default empty.
	KeysTokenFile string `yaml:"keys_token_file"`
	// Hosts are the host names accepted by a tokenless admin interface and by a listener's
	// /v1/quota. They are also in the admin port's TLS certificate. Default none: only IP addresses and localhost, which prevents DNS rebinding
	// attacks.
	Hosts []string `yaml:"hosts"`
	// ReadyWhenIsolated keeps the readiness probe passing after the node loses its peers; it still
	// serves its own part of each budget. With false, a cluster-wide gossip failure removes all
	// nodes from the load balancer. Default true.
	ReadyWhenIsolated bool `yaml:"ready_when_isolated" default:"true"`
}

// Endpoint is a TCP or unix socket address.
type Endpoint struct {
	Network string // "tcp" or "unix"
	Address string // IP:PORT, or the path of the socket
}

// String returns IP:PORT or unix:PATH, as written in the file.
func (e Endpoint) String() string {
	if e.Network == "unix" {
		return "unix:" + e.Address
	}
	return e.Address
}

// Loopback reports whether only this machine can reach the endpoint.
func (e Endpoint) Loopback() bool {
	if e.Network == "unix" {
		return true
	}
	a, err := netip.ParseAddrPort(e.Address)
	return err == nil && a.Addr().Unmap().IsLoopback()
}

// Dial returns the address at which a local client reaches the endpoint: an unspecified address
// becomes loopback.
func (e Endpoint) Dial() Endpoint {
	a, err := netip.ParseAddrPort(e.Address)
	if e.Network == "unix" || err != nil || !a.Addr().IsUnspecified() {
		return e
	}
	loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	if a.Addr().Is6() && !a.Addr().Is4In6() {
		loopback = netip.IPv6Loopback()
	}
	return Endpoint{e.Network, netip.AddrPortFrom(loopback, a.Port()).String()}
}

// MarshalText is String.
func (e Endpoint) MarshalText() ([]byte, error) { return []byte(e.String()), nil }

// UnmarshalText reads IP:PORT or unix:PATH.
func (e *Endpoint) UnmarshalText(text []byte) error {
	s := string(text)
	if path, ok := strings.CutPrefix(s, "unix:"); ok {
		if !strings.HasPrefix(path, "/") || len(path) > 100 {
			return yamlfile.Wrong(fmt.Sprintf("%q is not an absolute path of at most 100 bytes", path), "write unix:/run/subak.sock")
		}
		*e = Endpoint{"unix", path}
		return nil
	}
	a, err := yamlfile.ParseAddrPort(s)
	if err != nil {
		return err
	}
	*e = Endpoint{"tcp", a.String()}
	return nil
}

// Log configures logging to standard error.
type Log struct {
	// Level is the minimum severity to log; reloadable. Default info.
	Level Level `yaml:"level" default:"info"`
	// Format is the encoding of log lines. Default text.
	Format Format `yaml:"format" default:"text"`
}

// Level is the value of log.level.
type Level string

func (Level) Choices() []string { return []string{"debug", "info", "warn", "error"} }

// Level implements slog.Leveler.
func (l Level) Level() (level slog.Level) {
	_ = level.UnmarshalText([]byte(l)) // validated at load time; the zero value is info
	return level
}

// Format is the value of log.format.
type Format string

func (Format) Choices() []string { return []string{"text", "json"} }

// Node is one entry of the membership list.
type Node struct {
	// Name has at most 63 letters, digits, dots, dashes and underscores. Required, unique.
	Name string `yaml:"name"`
	// Weight sets the node's base, its own part of every budget: limit * weight / sum of weights.
	// Match it to the node's usual traffic: reachable nodes lend unused capacity, but a dead node's
	// base stays unused. 1 to 1,000,000,000. Default 1.
	Weight int64 `yaml:"weight" default:"1"`
}
