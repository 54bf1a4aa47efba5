// Package cluster runs the nodes of one Subak cluster as real processes. It configures, starts
// and samples them, and applies faults and changes: SIGKILL, SIGTERM, pauses, CPU starvation,
// restarts, joins, leaves, new configuration and invalid input.
//
// Nodes are identified by their index in [Config.Nodes]. Those that are not Absent form the
// initial roster; [Cluster.Apply] changes the roster and the budget. By default a node's admin
// interface is a unix socket in [Config.Dir], so it still answers during a partition. Any exit
// that this package did not request is a crash; see [Cluster.Crashed].
//
// Units: rates in whole requests/s, parts in millionths (ppm), times as
// time.Duration; sampled times count from an instant that the caller gives.
//
// All methods are safe for concurrent use. Calls that start or stop the same node are
// serialized. A paused node does not delay sampling. [Cluster.Close] ends all processes and
// goroutines but keeps the files.
package cluster

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/sim/child"
)

// Host is where a node runs, such as a host of an emulated network.
type Host interface {
	// Start starts a process on the host.
	Start(cmd *exec.Cmd) error
	// Do runs f on a thread of the host, so that the sockets f opens belong to the host.
	Do(f func() error) error
	// DialContext opens a connection from the host.
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// Node is one node of a cluster.
type Node struct {
	Name   string
	Weight int64
	// Gossip is the IP:port on which the node listens for peers. Advertise is the address they
	// dial (default Gossip).
	Gossip    string
	Advertise string
	// Proxy is the IP:port where it takes requests.
	Proxy string
	// Admin is host:port or unix:/path (default: a socket in [Config.Dir]).
	Admin string
	// Host is where the node runs; nil means directly on this machine.
	Host Host
	// Binary is the node's executable (default [Config.Binary]).
	Binary string
	// Absent nodes are not in the initial roster. They join through an [Edit].
	Absent bool
	// Routing, if not empty, are the lines of its listener that replace the backend Origin.
	Routing []string
}

// Class is one class of the budget. Its requests are those whose path begins with
// its name.
type Class struct {
	Name    string
	Reserve int64 // ppm of the limit
}

// Config describes a cluster. Zero values select the defaults.
type Config struct {
	// Name of the cluster (default "testbed").
	Name string
	// Binary is the subak executable. Required, unless every node names its own.
	Binary string
	// Args are added to "run --config FILE" of every node.
	Args []string
	// Dir gets all files: NAME.yaml, NAME.log, NAME.sock and the data directory
	// NAME of every node. Required; it must exist, and be short enough for the
	// path of a unix socket.
	Dir   string
	Nodes []Node
	// Origin is the host:port where admitted requests go.
	Origin string

	Limit     int64         // requests/s over all nodes
	Burst     time.Duration // default 1 s
	Insurance int64         // ppm
	Takeover  string        // such as "50%"; empty for none
	Classes   []Class       // by priority, two at least
	// Extra is the number of additional idle budgets, which have the same classes.
	Extra int
	// Policy, if set, returns a node's budgets and listeners in place of those described above.
	Policy func(Node) string

	Tick    time.Duration // default 200 ms
	Term    time.Duration // default 3 s
	Profile string        // of gossip: wan (default), lan or local
	// Keys are the gossip keys, each 32 bytes in base64 (default: one random key). The first one
	// encrypts.
	Keys []string

	// Children starts the processes, and the caller must close it. If it is nil, the cluster uses
	// its own supervisor.
	Children *child.Supervisor
	// Grace is how long a node has to stop before it is killed (default 15 s).
	Grace time.Duration
	// Counters selects the Prometheus series to record, such as budget_node_dropped_total (summed
	// over all labels) or budget_node_dropped_total{reason="oversize"}.
	Counters []string
}

// Cluster is a set of nodes. Create it with [New].
type Cluster struct {
	cfg      Config
	children *child.Supervisor
	nodes    []*node

	mu   sync.Mutex // guards what follows
	keys []string
	now  content
	pace Pace
}

// content is the configuration that all nodes share, except for the class names.
type content struct {
	takeover string // replaces Config.Takeover, if set
	roster   []int  // node indexes
	limit    int64
	reserve  []int64 // ppm, by class
}

// node is one node over all its lives.
type node struct {
	Node
	file, data, log string
	client          *api.Client
	metrics         *http.Client

	control sync.Mutex // held while it is being started or ended

	mu      sync.Mutex // guards what follows
	binary  string
	process *child.Process // nil before the first start and when ended by us
	started bool           // has been started at least once
	lives   []life
	pauses  []span
	points  []Point
	usage   []usagePoint
	meters  []meterPoint
	// counters has the values of [Config.Counters], by selector.
	counters map[string]counter
	page     []byte // the last metrics
}

// New prepares the file paths and the clients. It starts no node.
func New(cfg Config) (*Cluster, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	c := &Cluster{cfg: cfg, children: cfg.Children, keys: cfg.Keys}
	c.now.limit = cfg.Limit
	for _, k := range cfg.Classes {
		c.now.reserve = append(c.now.reserve, k.Reserve)
	}
	for i, n := range cfg.Nodes {
		client, err := api.NewClient(api.ClientConfig{Address: n.Admin, Timeout: askTimeout})
		if err != nil {
			return nil, fmt.Errorf("cluster: node %s: %w", n.Name, err)
		}
		at := func(suffix string) string { return filepath.Join(cfg.Dir, n.Name+suffix) }
		c.nodes = append(c.nodes, &node{
			Node: n, binary: n.Binary, client: client, metrics: scraper(n.Admin), counters: map[string]counter{},
			file: at(".yaml"), data: at(""), log: at(".log"),
		})
		if !n.Absent {
			c.now.roster = append(c.now.roster, i)
		}
	}
	if c.children == nil {
		c.children = child.New()
	}
	return c, nil
}

const (
	askTimeout = 2 * time.Second // for one request to a node
	pollEvery  = 50 * time.Millisecond
)

func (c Config) withDefaults() Config {
	if c.Name == "" {
		c.Name = "testbed"
	}
	if c.Burst == 0 {
		c.Burst = time.Second
	}
	if c.Tick == 0 {
		c.Tick = 200 * time.Millisecond
	}
	if c.Term == 0 {
		c.Term = 3 * time.Second
	}
	if c.Profile == "" {
		c.Profile = "wan"
	}
	if c.Grace == 0 {
		c.Grace = 15 * time.Second
	}
	if len(c.Keys) == 0 {
		c.Keys = []string{NewKey()}
	}
	c.Nodes = slices.Clone(c.Nodes)
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.Admin == "" {
			n.Admin = "unix:" + filepath.Join(c.Dir, n.Name+".sock")
		}
		if n.Binary == "" {
			n.Binary = c.Binary
		}
		if n.Weight == 0 {
			n.Weight = 1
		}
	}
	return c
}

// socketMax is the longest path of a unix socket, in bytes.
const socketMax = 107

// validate leaves out the errors that a node reports about its own configuration.
func (c *Config) validate() error {
	var errs []error
	add := func(format string, args ...any) { errs = append(errs, fmt.Errorf("cluster: "+format, args...)) }
	if info, err := os.Stat(c.Dir); err != nil || !info.IsDir() {
		add("directory %q does not exist", c.Dir)
	}
	if len(c.Nodes) == 0 || len(c.Classes) < 2 || c.Limit <= 0 || c.Origin == "" {
		add("nodes, two classes, a limit and an origin are required")
	}
	names := map[string]bool{}
	for _, n := range c.Nodes {
		if n.Name == "" || n.Gossip == "" || n.Proxy == "" || n.Binary == "" || names[n.Name] {
			add("node %q needs a name of its own, a binary, and addresses for gossip and requests", n.Name)
		}
		names[n.Name] = true
		if path, ok := strings.CutPrefix(n.Admin, "unix:"); ok && len(path) > socketMax {
			add("socket %s is longer than the %d bytes that the kernel allows: use a shorter directory", path, socketMax)
		}
	}
	return errors.Join(errs...)
}

// NewKey makes a key for gossip.
func NewKey() string {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	return base64.StdEncoding.EncodeToString(key)
}

// Close kills all nodes, since a graceful stop takes seconds, and closes its own supervisor.
func (c *Cluster) Close() {
	for i := range c.nodes {
		c.Kill(i)
	}
	if c.cfg.Children == nil {
		c.children.Close(c.cfg.Grace)
	}
	for _, n := range c.nodes {
		n.client.Close()
		n.metrics.CloseIdleConnections()
	}
}

// Client talks to the admin interface of node i.
func (c *Cluster) Client(i int) *api.Client { return c.nodes[i].client }

// Keys returns the current gossip keys. The first one encrypts.
func (c *Cluster) Keys() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.keys)
}

// SetKeys sets the gossip keys for future starts of all nodes. The first one encrypts. Rotating
// the key of a running cluster takes three rounds of restarts: append the new key, move it to
// the front, then drop the old one.
func (c *Cluster) SetKeys(keys []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keys = slices.Clone(keys)
}

// Node is node i as configured, with the defaults filled in.
func (c *Cluster) Node(i int) Node { return c.nodes[i].Node }

// Name returns the cluster's name.
func (c *Cluster) Name() string { return c.cfg.Name }
