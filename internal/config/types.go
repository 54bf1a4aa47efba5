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

// Config is the whole configuration of one node. Everything but [Self] is the
// same on every node of a cluster: nodes with other budgets, classes or weights
// are refused by their peers.
type Config struct {
	// Format is the version of the file's format. It has no flag and no variable. Default 1.
	Format FileFormat `yaml:"format" default:"1" flag:"-"`

	// Cluster names the cluster, and says where the node keeps its state.
	Cluster Cluster `yaml:"cluster"`
	// Node says which node this process is.
	Node Self `yaml:"node"`
	// Gossip is how nodes talk to each other.
	Gossip Gossip `yaml:"gossip"`
	// Protocol has the margins of loans, which rarely need a change.
	Protocol Protocol `yaml:"protocol"`
	// Admin is the interface for operators: status, metrics and dashboard.
	Admin Admin `yaml:"admin"`
	// Log says what is written to standard error.
	Log Log `yaml:"log"`
	// AccessLog has a line of JSON for each request, or for each refusal.
	AccessLog AccessLog `yaml:"access_log"`
	// Usage says what the node records and shows about tenants.
	Usage Usage `yaml:"usage"`

	// Nodes is the roster: every node of the cluster, this one included, in any
	// order. Required; two nodes at least unless cluster.single is set. Each node sends
	// its row to every other one each tick, which is cheap up to about 100 nodes and acceptable
	// up to about 300. With the word auto, nodes join by starting and leave by stopping.
	Nodes NodeList `yaml:"nodes"`
	// Membership says how nodes come and go, and what they do without a majority.
	Membership Membership `yaml:"membership"`
	// Budgets are the capacities to share. Required unless there are key_limits or a door
	// has ratelimit. Each adds bytes to every row; about forty budgets of two classes fit one packet.
	Budgets []Budget `yaml:"budgets"`
	// KeyLimits give every API key, address or other key a limit of its own, over all nodes. All
	// that match a request apply, at every door. At most 100. Default none.
	KeyLimits []KeyLimit `yaml:"key_limits,omitempty"`
	// Prices say what the tokens of each model cost. With them, a call to a model without a price is
	// refused. Default none.
	Prices *Prices `yaml:"prices,omitempty"`
	// Listeners are the doors for requests. Default none: the node takes part
	// in the cluster but decides nothing, and lends all it has.
	Listeners []Listener `yaml:"listeners"`
	// Envoy are the doors for Envoy proxies, over gRPC. Default none.
	Envoy []Envoy `yaml:"envoy"`

	warnings      []string
	droppedCosts  epoch.Sizes          // those of the doors that ParseChange has dropped
	references    *yamlfile.References // of the files that Load has read; nil for none
	standalone    bool                 // it was loaded with flags, so no Go program embeds the node
	secretSources []GuardedFile        // the files that the keys among the fields come from
	// droppedRateLimit says that a door which ParseChange has dropped had ratelimit.
	droppedRateLimit bool
	// What a file from ParseChange says nothing about.
	keepsNodes, keepsBudgets, keepsKeyLimits, keepsZone, keepsFirstDay bool
}

// Warnings lists valid settings that weaken a guarantee or may surprise an operator.
func (c *Config) Warnings() []string { return c.warnings }

// Cluster identifies the set of nodes that share the budgets.
type Cluster struct {
	// Name labels every gossip packet; nodes of another name are refused, so
	// that two clusters never merge after an address is reused.
	// Letters, digits, dots, dashes and underscores. Required.
	Name string `yaml:"name"`
	// State is "new" at the first start of the whole cluster, on all nodes; --bootstrap sets
	// that. A node without stored state then needs no peer to confirm it. It still waits one
	// term, in case loans of a forgotten life are running. "new" is unsafe if the peers run
	// with other budgets or nodes. Default existing.
	State State `yaml:"state" default:"existing"`
	// Single confirms that the cluster has one node only, which
	// then may spend the whole budget without ever meeting a peer. Default
	// false: a node that has never met its peers keeps to its own base.
	Single bool `yaml:"single" default:"false"`
	// DataDir is the directory for the node's state, its counts of allowances and its usage
	// files. Default empty: nothing is saved. A restarted node then only borrows until a
	// majority confirms it, and a restart of all nodes at once is a first start.
	DataDir string `yaml:"data_dir"`
	// TimeZone is where the days and months of allowances, key limits and usage begin at midnight, such as
	// Europe/Berlin. It changes as budgets do, and has no flag and no variable. Default UTC.
	TimeZone string `yaml:"time_zone" default:"UTC" flag:"-"`
	// FirstDay is the day on which those months begin, 1 to 31. A month without that day begins
	// on its last. It changes as time_zone does. Default 1.
	FirstDay int `yaml:"first_day" default:"1" flag:"-"`
}

// State is cluster.state.
type State string

// The two states.
const (
	Existing State = "existing"
	New      State = "new"
)

func (State) Choices() []string { return []string{string(New), string(Existing)} }

// Self says which node this process is.
type Self struct {
	// Name is the entry of nodes that this process is. Usually set by the
	// environment (SUBAK_NODE) or --node, so that all nodes share one file.
	// Required to run. No two live processes may use one name.
	Name string `yaml:"name" flag:"node"`
	// Weight is this node's weight with nodes: auto. Default 0: a member keeps its weight,
	// and a new node gets 1.
	Weight int64 `yaml:"weight" default:"0"`
	// CoarseClock halves the cost of decisions in a program that embeds the node: a busy
	// core reads the clock once for eight units. Doors are not affected. Up to seven units
	// per core can pass after a loan ends, so buckets are that much smaller. Default
	// false.
	CoarseClock bool `yaml:"coarse_clock" default:"false"`
	// Watch reloads the configuration within a second of a change to its files,
	// as SIGHUP does; also when they are replaced through a link, as in a Kubernetes
	// ConfigMap. Default false. With true, saving the file changes the whole cluster.
	Watch bool `yaml:"watch" flag:"watch" default:"false"`
	// Drain is how long requests under way may go on when the node stops, or when a reload
	// removes or restarts their listener. 1s to 24h. Default 8s, which fits into the 10 s after
	// which Docker kills a container. The chart and the systemd unit wait longer by themselves.
	// A reload changes it.
	Drain time.Duration `yaml:"drain" default:"8s"`
	// KeyTable is the most counts of key_limits that this node keeps, at about 30 bytes each. A key
	// has one for each amount of its limit, at two nodes. Strict limits have a second table of this
	// size. 10000 to 1,000,000,000. Default 4000000.
	KeyTable int `yaml:"key_table" default:"4000000"`
	// KeyWait is the longest round trip that a request waits for the node that counts its key. If
	// that is farther away, this node decides and reports afterwards, unless the limit is strict.
	// 1ms to 1s. Default 10ms.
	KeyWait time.Duration `yaml:"key_wait" default:"10ms"`
}

// Gossip is how nodes talk to each other.
type Gossip struct {
	// Listen is the IP address and port for gossip, UDP and TCP. Port 0 takes a
	// free one. Default 0.0.0.0:7946.
	Listen netip.AddrPort `yaml:"listen" default:"0.0.0.0:7946"`
	// Advertise is the host:port at which peers reach this node behind NAT or in a
	// container. The host may be a name. Default empty: the listen
	// address, or the machine's private address when listen is 0.0.0.0.
	Advertise string `yaml:"advertise"`
	// Seeds are host:port addresses of about three nodes. The node keeps retrying them,
	// and resolves the names each time. Required unless cluster.single; naming the node
	// itself does no harm.
	Seeds []string `yaml:"seeds"`
	// Keys are base64 texts of 32 bytes (subak keygen) for AES-256. All of them decrypt, and
	// the first one that all live peers have encrypts. A reload changes them.
	// Default none: anyone who reaches the port can read and forge gossip.
	Keys []string `yaml:"keys" secret:"true"`
	// KeyFile is a file with one key on each line, instead of keys. Default
	// empty.
	KeyFile string `yaml:"key_file"`
	// Profile tunes failure detection to the network: wan, lan or local.
	// Default wan. A faster profile notices dead nodes sooner and mistakes slow ones for
	// dead more often.
	Profile Profile `yaml:"profile" default:"wan"`
	// Tick is the time between two rows of a node; changes over 1% go at once.
	// Range 20ms to 5s. Default 200ms. Raising it saves packets and delays
	// small changes.
	Tick time.Duration `yaml:"tick" default:"200ms"`
	// Term is how long a loan lasts without news from its lender. At least 4
	// ticks, at most 60s. Default 3s. Raising it tolerates more packet loss (2s tolerates
	// 20%, 3s 40%) and makes capacity lent to a dead node come back later.
	Term time.Duration `yaml:"term" default:"3s"`
}

// Profile is gossip.profile.
type Profile string

// The three profiles.
const (
	WAN   Profile = "wan"
	LAN   Profile = "lan"
	Local Profile = "local"
)

func (Profile) Choices() []string { return []string{string(WAN), string(LAN), string(Local)} }

// Protocol contains the constants of the loan protocol. All nodes should agree on
// them; the defaults suit any machine with a working clock.
type Protocol struct {
	// Drift is the largest rate error declared for any node's clock. Default
	// 0.1%, twice what NTP slews by at most. Range 0% to 10%.
	Drift Percent `yaml:"drift" default:"0.1%"`
	// Eps is how much longer than the term a lender waits. It must be at
	// least 2*drift/(1-drift), or the two ends of a loan could overlap. Default
	// 1%. Raising it delays the return of loans to dead nodes.
	Eps Percent `yaml:"eps" default:"1%"`
	// Guard is how much earlier than its end a borrower stops using a loan. It
	// covers the 10ms resolution of kernel clocks and one late timer. Range 20ms to
	// a quarter of the term. Default 25ms. Raising it wastes that part of each
	// loan that is not renewed.
	Guard time.Duration `yaml:"guard" default:"25ms"`
	// Live is how old a node's newest row may be before the others stop
	// counting on its demand. At least 3 ticks. Default 0, which means the
	// term. Raising it keeps capacity aimed at silent nodes.
	Live time.Duration `yaml:"live" default:"0s"`
}

// Admin is the interface for operators: status, metrics, dashboard.
type Admin struct {
	// Listen is IP:PORT or unix:/path/of/socket; port 0 takes a free one. Any
	// address but loopback and unix needs a token. Default 127.0.0.1:7947.
	Listen Endpoint `yaml:"listen" default:"127.0.0.1:7947"`
	// TokenFile has one bearer token on each line. Every request must carry one of them. A
	// reload reads it again. Default empty: no token, for loopback and unix sockets only.
	TokenFile string `yaml:"token_file"`
	// ReadTokenFile has further tokens, which can read metrics and status but change nothing.
	// It needs token_file. Default empty: none.
	ReadTokenFile string `yaml:"read_token_file"`
	// Insecure allows an address open to the network without a token: anybody
	// who reaches it may freeze the node. Default false.
	Insecure bool `yaml:"insecure" default:"false"`
	// Hosts are the host names by which scrapers, proxies and browsers reach an
	// interface that has no token, or a listener's /v1/quota. Default none: only IP addresses and localhost
	// work, so that a web page cannot reach the node through DNS rebinding.
	Hosts []string `yaml:"hosts"`
	// ReadyWhenIsolated keeps a node ready after it lost its peers: it then
	// serves on its own base. Default true. False takes such a node out of a load
	// balancer; if gossip fails everywhere, that takes out all nodes at once.
	ReadyWhenIsolated bool `yaml:"ready_when_isolated" default:"true"`
}

// Endpoint is an address to listen on or to call.
type Endpoint struct {
	Network string // "tcp" or "unix"
	Address string // IP:PORT, or the path of the socket
}

// String is the form of the file: IP:PORT or unix:PATH.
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

// Dial is where this machine reaches a process that listens on the endpoint: an
// unspecified address becomes the loopback one.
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

// Log says what is written to standard error.
type Log struct {
	// Level is the least severe level that is written: debug, info, warn or
	// error. Default info. A reload changes it.
	Level Level `yaml:"level" default:"info"`
	// Format is text or json. Default text.
	Format Format `yaml:"format" default:"text"`
}

// Level is log.level.
type Level string

func (Level) Choices() []string { return []string{"debug", "info", "warn", "error"} }

// Level implements slog.Leveler.
func (l Level) Level() (level slog.Level) {
	_ = level.UnmarshalText([]byte(l)) // checked when loaded; the zero value is info
	return level
}

// Format is log.format.
type Format string

func (Format) Choices() []string { return []string{"text", "json"} }

// Node is one entry of the roster.
type Node struct {
	// Name of the node: letters, digits, dots, dashes and underscores, at most
	// 63. Required, unique.
	Name string `yaml:"name"`
	// Weight is the node's part of every budget when nobody borrows: base =
	// limit * weight / sum of weights. A whole number from 1 to 1,000,000,000.
	// Default 1. Set it to the node's usual part of the traffic: loans move capacity
	// between reachable nodes, but a dead node's base stays unused.
	Weight int64 `yaml:"weight" default:"1"`
}
