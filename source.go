package subak

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/subak-io/subak/internal/config"
)

// Source is where a node's configuration comes from: [File], [YAML] or [Config].
type Source interface {
	load() (*config.Config, error)
	// admin reports whether the node has an admin interface.
	admin() bool
}

// File is the path of a configuration file; the command "subak config example" prints one with
// every field explained. Command-line flags are ignored, and so is the environment, except for
// ${env:NAME} in values. The node opens the admin interface and all listeners that the file names.
// Relative paths in the file start at its directory.
type File string

func (f File) load() (*config.Config, error) { return config.LoadShared([]string{string(f)}, nil, nil) }
func (f File) admin() bool                   { return true }

// YAML is the text of a configuration file. It cannot refer to environment variables or other
// files. Relative paths in it start at the working directory.
type YAML string

func (y YAML) load() (*config.Config, error) { return config.Parse("YAML", []byte(y)) }
func (y YAML) admin() bool                   { return true }

// Config configures a node that has no listeners. Fields have the same syntax ("20000/s",
// "60%"), defaults and limits as in a file. For other settings use [File] or [YAML]. All
// nodes of a cluster need the same Cluster and Nodes (or Auto). Each program has its own Budgets and KeyLimits.
type Config struct {
	// Cluster is the cluster's name; peers with a different one are refused. Required.
	Cluster string
	// Single declares that the cluster has only one node, which may use the entire budget.
	Single bool
	// Bootstrap marks the first start of the entire cluster, when a node need not wait for peers to
	// confirm its configuration. Set it on all nodes, for that start only. With Auto, it has an
	// effect only on the founder.
	Bootstrap bool
	// DataDir is the directory of the state file, which lets a restarted node regain its own part
	// of each budget sooner. With "", no state is saved, and after a restart the node must wait
	// until a majority of its peers has confirmed the restart.
	DataDir string
	Gossip  Gossip
	// Admin is the address of the admin interface, IP:PORT or unix:/PATH. ""
	// means none.
	Admin string
	// CoarseClock halves the time of a call to Class.Allow on a busy CPU core, by reading the clock
	// only once for every eight admitted units. As a result, each core may admit up to seven units
	// after capacity borrowed from a peer has expired. The token buckets are made smaller by that
	// amount, so the limit still holds.
	CoarseClock bool
	Nodes       []Member
	Budgets     []Budget
	KeyLimits   []KeyLimit
	// Auto replaces Nodes: any node with the cluster's name and key joins when it calls Open and
	// leaves when it calls Close. It is "nodes: auto" in a file.
	Auto *Auto
	// WithoutMajority selects what the remaining nodes do when half of the cluster is lost:
	// "refuse" waits for the lost nodes or an operator, "regroup" continues without them, and
	// "witness" first checks with the Kubernetes API. The last two need no Bootstrap and no
	// founder. "" means "refuse".
	WithoutMajority string
}

// Auto configures automatic membership, for autoscaled replicas. A node that is cut off from the
// majority admits nothing, so run at least three. A node that joins takes MaxNodes,
// JoinsPerSecond and RemoveAfter from the cluster.
type Auto struct {
	// Founder is the one node that starts a new cluster, if it also has Config.Bootstrap.
	// If names are not known in advance, use [Options].BootstrapFile.
	Founder        string
	Weight         int64 // sets this node's part of each budget; 0 means 1
	MaxNodes       int   // maximum number of members; further nodes wait, and get no capacity. 0 means 100
	JoinsPerSecond int   // at most 16. 0 means 8
	// RemoveAfter is how long a node may be cut off from the cluster before it stops admitting
	// requests and is removed. The minimum is 3 times Gossip.Term, and 0 means 10 s. If it is
	// negative, only the command "subak forget" removes such a node.
	RemoveAfter time.Duration
	// WaitForSuccessor is how long Close waits if this node is the last member, so that a new node
	// can join and keep the cluster running.
	WaitForSuccessor time.Duration
}

// Gossip configures the communication between nodes.
type Gossip struct {
	Listen    string   // IP:PORT, UDP and TCP. "" means 0.0.0.0:7946, or 127.0.0.1:7946 with Single and no Seeds
	Advertise string   // host:port at which peers reach this node, if it differs from Listen
	Seeds     []string // host:port of some other nodes. Required unless Single
	Keys      []string // base64 of 32 bytes each; the first encrypts. Required with Seeds
	Profile   string   // wan, lan or local. "" means wan
	// Term is how long a loan of capacity lasts unless its lender renews it, and how long a node
	// waits after a first start. 0 means 3 s.
	Term time.Duration
	// Tick is the interval between a node's gossip messages. 0 means 200 ms.
	Tick time.Duration
}

// Member is one node of the cluster.
type Member struct {
	Name   string
	Weight int64 // sets the node's part of each budget; 0 means 1
}

// Budget is a capacity that the cluster shares.
type Budget struct {
	Name  string
	Limit string // over all nodes, such as 20000/s
	// Burst is the size of the token bucket, in time at the limit's rate. 0 means 1 s, or a twentieth
	// of the limit's period if that is longer, such as 3 s for 600/min.
	Burst time.Duration
	// Classes are in order of priority, the highest first. None means one class
	// named "default" that has the whole limit.
	Classes []BudgetClass
	// Fair divides each class's capacity among its tenants by weight.
	Fair bool
	// Weights are the weights of tenants by name, 1 to 1000; others have 1. They imply Fair.
	Weights map[string]int
	// TypicalCost is what one call costs, for budgets that are used through limit.Try.
	TypicalCost int64
	// Takeover is the percentage, such as 50%, of a dead node's part of the budget that the other
	// nodes start to use after one Gossip.Term. To make that safe, a node stops using this
	// percentage of its own part while it cannot reach a majority. "" means 0%. With any value,
	// Close hands the node's entire part to the other nodes immediately.
	Takeover string
	// Adapt, if set, lowers the admitted rate to what the origin (the protected service) can
	// currently handle. The middleware reports the outcome of each call; other callers use
	// [limit.Class.Begin].
	Adapt *Adapt
}

// Adapt configures how a budget adapts to overload of its origin. The zero value has the defaults.
type Adapt struct {
	Min string // the part of the limit that is admitted regardless of the origin's responses. "" means 5%
	// Latency is the maximum response time that does not count as overload. 0 means twice the
	// origin's response time without queueing.
	Latency time.Duration
}

// BudgetClass is a class of a budget.
type BudgetClass struct {
	Name    string
	Reserve string // such as 60% or 12000/s. All reserves add up to the limit
	// Tenant limits each tenant at each node, as a part of the class's share (10%) or as a
	// rate (50/s per node). "" means no limit.
	Tenant string
}

// KeyLimit limits each user, client or other key separately, over all nodes. See [Node.Keys].
type KeyLimit struct {
	Name  string
	Limit string // what each key may use, such as 100/min, 95/5s or 10000/month
	// Per lists the parts of a request from which the middleware forms the key: "tenant" (the Tenant that
	// Classify returns), "client" (the IP address), "host", "path", "header:NAME", "query:NAME" or
	// "cookie:NAME". Without any, only calls that name the limit and a key use it.
	Per []string
	// Path restricts the middleware to a URL path or a full gRPC method name, in which * matches any text.
	// "" means all requests.
	Path string
	// Sliding enforces the limit over every interval. Otherwise a window starts with a key's first request.
	Sliding bool
}

func (c Config) admin() bool { return c.Admin != "" }

// load goes through YAML, so that a Config is checked by the same code as a file.
func (c Config) load() (*config.Config, error) {
	if c.Auto != nil && len(c.Nodes) > 0 {
		return nil, errors.New("nodes: Config has both Nodes and Auto; fix: remove one of them")
	}
	text, err := yaml.Marshal(c.file())
	if err != nil {
		return nil, err
	}
	cfg, err := config.Parse("Config", text)
	if faults, ok := errors.AsType[config.Faults](err); ok {
		return nil, withoutLines(faults)
	}
	return cfg, err
}

// withoutLines removes the line numbers from configuration errors, because they refer to generated
// YAML that the user never sees.
func withoutLines(faults config.Faults) error {
	var lines []string
	for _, f := range faults {
		lines = append(lines, strings.TrimPrefix(f.Error(), f.Place+": "))
	}
	return errors.New(strings.Join(lines, "\n"))
}

// file returns the configuration in the shape of a file, omitting empty fields.
func (c Config) file() map[string]any {
	state := config.Existing
	if c.Bootstrap {
		state = config.New
	}
	cluster := map[string]any{"name": c.Cluster, "single": c.Single, "state": string(state)}
	gossip := map[string]any{}
	set(cluster, "data_dir", c.DataDir)
	set(gossip, "listen", c.Gossip.Listen)
	set(gossip, "advertise", c.Gossip.Advertise)
	set(gossip, "profile", c.Gossip.Profile)
	set(gossip, "term", duration(c.Gossip.Term))
	set(gossip, "tick", duration(c.Gossip.Tick))
	if len(c.Gossip.Seeds) > 0 {
		gossip["seeds"] = c.Gossip.Seeds
	}
	if len(c.Gossip.Keys) > 0 {
		gossip["keys"] = c.Gossip.Keys
	}
	nodes, budgets := []map[string]any{}, []map[string]any{}
	for _, m := range c.Nodes {
		n := map[string]any{"name": m.Name}
		set(n, "weight", m.Weight)
		nodes = append(nodes, n)
	}
	for _, b := range c.Budgets {
		budgets = append(budgets, b.file())
	}
	node := map[string]any{"coarse_clock": c.CoarseClock}
	file := map[string]any{"cluster": cluster, "node": node, "gossip": gossip, "nodes": nodes, "budgets": budgets}
	var keyLimits []map[string]any
	for _, l := range c.KeyLimits {
		keyLimits = append(keyLimits, l.file())
	}
	if keyLimits != nil {
		file["key_limits"] = keyLimits
	}
	if c.Admin != "" {
		file["admin"] = map[string]any{"listen": c.Admin}
	}
	membership := map[string]any{}
	if c.Auto != nil {
		file["nodes"], membership = "auto", c.Auto.file()
		set(node, "weight", c.Auto.Weight)
	}
	set(membership, "without_majority", c.WithoutMajority)
	if len(membership) > 0 {
		file["membership"] = membership
	}
	return file
}

func (a *Auto) file() map[string]any {
	f := map[string]any{}
	set(f, "founder", a.Founder)
	set(f, "max_nodes", a.MaxNodes)
	set(f, "joins_per_second", a.JoinsPerSecond)
	set(f, "wait_for_successor", duration(a.WaitForSuccessor))
	if a.RemoveAfter != 0 {
		f["remove_after"] = max(a.RemoveAfter, 0).String()
	}
	return f
}

func (b Budget) file() map[string]any {
	classes := []map[string]any{}
	for _, k := range b.Classes {
		class := map[string]any{"name": k.Name}
		set(class, "reserve", k.Reserve)
		if k.Tenant != "" {
			class["tenants"] = b.tenants(k.Tenant)
		}
		classes = append(classes, class)
	}
	f := map[string]any{"name": b.Name, "limit": b.Limit, "typical_cost": b.TypicalCost, "classes": classes}
	set(f, "takeover", b.Takeover)
	if b.Adapt != nil {
		adapt := map[string]any{}
		set(adapt, "min", b.Adapt.Min)
		set(adapt, "latency", duration(b.Adapt.Latency))
		f["adapt"] = adapt
	}
	set(f, "burst", duration(b.Burst))
	if tenants := b.tenants(""); len(tenants) > 0 {
		f["tenants"] = tenants
	}
	return f
}

func (b Budget) tenants(each string) map[string]any {
	tenants := map[string]any{}
	set(tenants, "each", each)
	if b.Fair || len(b.Weights) > 0 {
		named := []map[string]any{}
		for _, name := range slices.Sorted(maps.Keys(b.Weights)) {
			named = append(named, map[string]any{"name": name, "weight": b.Weights[name]})
		}
		tenants["fair"], tenants["named"] = true, named
	}
	return tenants
}

func (l KeyLimit) file() map[string]any {
	f := map[string]any{"name": l.Name}
	set(f, "limit", l.Limit)
	var per []map[string]any
	for _, part := range l.Per {
		source, name, named := strings.Cut(part, ":")
		if named || slices.Contains([]string{"header", "query", "cookie"}, source) {
			per = append(per, map[string]any{source: strings.TrimSpace(name)})
		} else {
			per = append(per, map[string]any{source: true})
		}
	}
	if per != nil {
		f["per"] = per
	}
	if l.Path != "" {
		f["match"] = map[string]any{"path": l.Path}
	}
	if l.Sliding {
		f["window"] = "sliding"
	}
	return f
}

// set stores value in m unless it is the zero value.
func set[T comparable](m map[string]any, field string, value T) {
	var empty T
	if value != empty {
		m[field] = value
	}
}

func duration(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}
