package drill

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/service"
	"github.com/subak-io/subak/internal/sim/topology"
)

// The largest drill. Gossip takes time in proportion to the square of the nodes.
const (
	nodesMax  = 12
	limitsMax = 6 // of each kind
	// admittedMax is how many requests all limits together may admit during a fault, and rateMax how many
	// one of them may admit in a second.
	admittedMax, rateMax = 12_000, 200
	removeAfterMax       = time.Minute
	idleMax              = time.Minute
)

// Options are the settings of a drill besides the file. The zero value selects the defaults.
type Options struct {
	Topology *topology.Topology // default topology.Cities22
	Phases   []string           // default all
	Budget   string             // the only limit to drill
	// Demand replaces the visitors of the first budget. It is in units/s, by class and by node of [Roster].
	Demand [][]float64
	Seed   uint64
}

// Plan is a drill that is ready to run. It is safe for concurrent use.
type Plan struct {
	Phases []Phase
	Delay  [][]int64 // one way, ns, by sender and receiver
	Notes  []string

	cfg        *config.Config
	seed       uint64
	nodes      []config.Node
	membership config.Membership
	limits     []limit
	length     time.Duration // of each fault
	idle       time.Duration // before the first request, so that the buckets are full, as the central limiter's is
	roundTrip  time.Duration
}

// limit is a budget or a key limit, as the drill runs it.
type limit interface {
	describe() LimitReport
	// configure adds the limit to a node's file. Its requests have the query parameter limit=id.
	configure(f *file, id string)
	streams(ph *Phase) []stream
	// cost returns the units that one request stands for.
	cost() int64
	// central returns a new central limiter, which must get the requests in order.
	central() func(*request) bool
	// fullest returns the window that came closest to its bound, or exceeded it most.
	fullest(ph *Phase, arrived []*request) Window
	// guaranteed returns a new function that reports whether the manual promises to serve a visitor's request.
	guaranteed(ph *Phase) func(*request) bool
	// advise explains a result that is within the guarantees, but worse than the central limiter's.
	advise(ph *Phase, r Result) (text, setting string)
}

// NewPlan plans the drill of a valid configuration.
func NewPlan(cfg *config.Config, o Options) (*Plan, error) {
	p := &Plan{cfg: cfg, seed: o.Seed, idle: 2 * cfg.Gossip.Term, Notes: []string{}}
	p.place(o.Topology)
	p.planMembership()
	if err := errors.Join(p.planPhases(o.Phases), p.planLimits(o)); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Plan) note(format string, args ...any) {
	p.Notes = append(p.Notes, fmt.Sprintf(format, args...))
}

// noteDropped names the settings of a limit that are set, but that the drill leaves out.
func (p *Plan) noteDropped(limit string, isSet map[string]bool) {
	maps.DeleteFunc(isSet, func(_ string, set bool) bool { return !set })
	if len(isSet) > 0 {
		p.note("%s is drilled without %s.", limit, strings.Join(slices.Sorted(maps.Keys(isSet)), ", "))
	}
}

// Names returns the names of the nodes.
func (p *Plan) Names() (names []string) {
	for _, n := range p.nodes {
		names = append(names, n.Name)
	}
	return names
}

// Roster returns the names of a file's nodes. With nodes: auto, there is one at each place of top, or of
// topology.Five if top is nil.
func Roster(cfg *config.Config, top *topology.Topology) (names []string) {
	if cfg.Nodes.Auto() {
		names = cmp.Or(top, new(topology.Five())).Names()
		return names[:min(len(names), cfg.Membership.MaxNodes)]
	}
	for _, n := range cfg.Roster() {
		names = append(names, n.Name)
	}
	return names
}

// place chooses the nodes and the delays between them.
func (p *Plan) place(own *topology.Topology) {
	top := *cmp.Or(own, new(topology.Cities22()))
	p.nodes = p.cfg.Roster()
	if p.cfg.Nodes.Auto() {
		p.nodes = nil
		for _, name := range Roster(p.cfg, own) {
			p.nodes = append(p.nodes, config.Node{Name: name, Weight: 1})
		}
		p.note("With nodes: auto, the drill starts a node at each of %d places. --topology chooses them.", len(p.nodes))
	}
	if n := len(p.nodes); n > nodesMax {
		p.nodes = p.nodes[:nodesMax]
		p.note("Scaled down to the first %d of %d nodes, which share the whole limits. One lost node thus costs more than in your cluster.", nodesMax, n)
	}
	var guessed []string
	p.Delay, guessed = service.Place(p.Names(), top)
	p.roundTrip = engine.LongestRoundTrip(p.Delay)
	if len(guessed) > 0 && len(p.nodes) > 1 {
		p.note("The topology has no place named %s, so other places stand in. For your own round trips, pass --topology FILE.csv.", strings.Join(guessed, ", "))
	}
}

// planMembership also makes each fault long enough for the cluster's timeouts to take effect.
func (p *Plan) planMembership() {
	m, term := p.cfg.Membership, p.cfg.Gossip.Term
	m.Founder, m.WaitForSuccessor = "", 0
	if p.cfg.Nodes.Auto() {
		m.Founder = p.nodes[0].Name
	}
	if m.WithoutMajority == config.Witness {
		m.WithoutMajority = config.Refuse
		p.note("The drill has no Kubernetes witness, so its nodes wait for a majority, as with without_majority: refuse.")
	}
	p.length = max(30*time.Second, 5*term)
	if p.cfg.Nodes.Auto() {
		if longest := max(removeAfterMax, 3*term); m.RemoveAfter > longest {
			m.RemoveAfter = longest
			p.note("Scaled down to membership.remove_after: %v.", longest)
		}
		p.length = max(p.length, m.RemoveAfter+20*time.Second)
	}
	p.membership, p.length = m, p.length.Round(time.Second)
}

// regroups reports whether the sides of a partition may form new clusters. Listed nodes do so only all together.
func (p *Plan) regroups() bool {
	return p.cfg.Nodes.Auto() && p.membership.WithoutMajority == config.Regroup
}

func (p *Plan) planLimits(o Options) error {
	budgets, keyLimits := p.cfg.Budgets, p.cfg.KeyPolicy()
	if o.Budget != "" {
		at := slices.IndexFunc(budgets, func(b config.Budget) bool { return b.Name == o.Budget })
		if at < 0 {
			return fmt.Errorf("--budget: the file has no budget %q", o.Budget)
		}
		budgets, keyLimits = budgets[at:at+1], nil
	}
	keyLimits = p.withAmounts(keyLimits)
	if len(budgets) > limitsMax {
		p.note("Scaled down to the first %d of %d budgets. --budget NAME drills another.", limitsMax, len(budgets))
		budgets = budgets[:limitsMax]
	}
	if len(keyLimits) > limitsMax {
		p.note("Scaled down to %d of %d key limits, the first by name.", limitsMax, len(keyLimits))
		keyLimits = keyLimits[:limitsMax]
	}
	if len(budgets)+len(keyLimits) == 0 {
		return errors.New("the file has no budget, and no key limit with an amount, so there is nothing to drill")
	}
	rate := min(admittedMax/p.length.Seconds()/float64(len(budgets)+len(keyLimits)), rateMax)
	for _, b := range budgets {
		p.limits, o.Demand = append(p.limits, p.newBudget(b, rate, o.Demand)), nil
	}
	for _, l := range keyLimits {
		p.limits = append(p.limits, p.newKeyLimit(l, rate))
	}
	return nil
}

// weights returns the nodes' weights, with 0 for the nodes in except.
func (p *Plan) weights(except ...int) []float64 {
	weights := make([]float64, len(p.nodes))
	for i, n := range p.nodes {
		if !slices.Contains(except, i) {
			weights[i] = float64(n.Weight)
		}
	}
	return weights
}

// only returns weights that select one node.
func (p *Plan) only(node int) []float64 {
	weights := make([]float64, len(p.nodes))
	weights[node] = 1
	return weights
}

// section is a mapping in a YAML file.
type section = map[string]any

// file collects the limits of a node's file, and the rules of its listener.
type file struct{ budgets, keyLimits, rules []any }

// Machine is where a node runs.
type Machine struct {
	Gossip  []string // the gossip addresses of all nodes
	Seeds   []string // default the other nodes' gossip addresses
	Proxy   string   // the address of the node's listener
	Admin   string   // of its admin interface
	Origin  string   // a URL
	DataDir string
	First   bool // it is the cluster's first start
}

// File returns the configuration file of a node. It copies only what is listed here, so no address, secret
// or path of the original can reach a node.
func (p *Plan) File(node int, m Machine) ([]byte, error) {
	var f file
	for id, l := range p.limits {
		l.configure(&f, fmt.Sprint(id))
	}
	cluster, gossip := section{"name": "drill", "single": p.cfg.Cluster.Single, "data_dir": ""}, p.cfg.Gossip
	if p.cfg.HasDataDir() {
		cluster["data_dir"] = m.DataDir
	}
	if m.First && !p.cfg.Cluster.Single {
		cluster["state"] = config.New
	}
	if m.Seeds == nil {
		m.Seeds = slices.Delete(slices.Clone(m.Gossip), node, node+1)
	}
	nodes := config.NodeList(p.nodes)
	if p.cfg.Nodes.Auto() {
		nodes = p.cfg.Nodes
	}
	// The gossip key decides which nodes count a key limit's key, so it follows the seed.
	key := sha256.Sum256(fmt.Append(nil, p.seed))
	return yaml.Marshal(section{
		"cluster": cluster, "nodes": nodes, "membership": p.membership, "protocol": p.cfg.Protocol, "budgets": f.budgets, "key_limits": f.keyLimits,
		"node": section{"name": p.nodes[node].Name, "key_wait": p.cfg.Node.KeyWait}, "admin": section{"listen": m.Admin},
		"gossip": section{
			"listen": m.Gossip[node], "seeds": m.Seeds, "keys": []string{base64.StdEncoding.EncodeToString(key[:])},
			"profile": gossip.Profile, "tick": gossip.Tick, "term": gossip.Term,
		},
		"listeners": []section{{
			"name": "drill", "listen": m.Proxy, "backends": []section{{"url": m.Origin}}, "rules": f.rules, "on_unknown": "allow", "trusted_peers": []string{"127.0.0.0/8"},
		}},
	})
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}
