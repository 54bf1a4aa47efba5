package rig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/model/api"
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

// ClusterNode is one node of a cluster.
type ClusterNode struct {
	Name   string
	Weight int64
	// Gossip is the IP:port on which the node listens for peers, and Proxy the one on which it
	// accepts requests. If Gossip is empty, Gossip, Proxy and Admin get free ports on Loopback
	// (default 127.0.0.1).
	Gossip, Proxy, Loopback string
	// Advertise is the address that peers dial (default Gossip).
	Advertise string
	// Admin is host:port or unix:/path (default: a socket in the rig's directory).
	Admin string
	// Host is where the node runs; nil means directly on this machine.
	Host Host
	// Binary is the node's executable (default [ClusterConfig.Binary]).
	Binary string
	// Absent excludes the node from the initial membership roster. It can join later through an
	// [Edit].
	Absent bool
	// Routing, if not empty, holds YAML lines that configure the backends of the node's listener.
	// They replace the default backend, [ClusterConfig.Origin].
	Routing []string
	// NoWait makes the node's listener refuse at once instead of waiting for the tokens of peers.
	NoWait bool
}

// Class is one class of the budget. Its requests are those whose path begins with
// its name.
type Class struct {
	Name    string
	Reserve int64 // ppm of the limit
}

// ClusterConfig describes a cluster. Zero values select the defaults.
type ClusterConfig struct {
	// Name of the cluster (default "testbed").
	Name string
	// Binary is the subak executable. Required, unless every node names its own.
	Binary string
	// Args are added to "run --config FILE" of every node.
	Args  []string
	Nodes []ClusterNode
	// Origin is the host:port where admitted requests go.
	Origin string

	Limit     int64         // requests/s over all nodes
	Burst     time.Duration // default 1 s
	Insurance int64         // ppm
	Takeover  string        // such as "50%"; empty for none
	Adapt     string        // YAML value of the budget's adapt setting; empty for none
	Classes   []Class       // in order of priority; at least two
	// Extra is the number of additional idle budgets, which have the same classes.
	Extra int
	// KeyLimits, unless empty, is the YAML value of the key_limits section in each node's
	// configuration.
	KeyLimits string
	// Policy, if set, returns the budgets and listeners sections of a node's configuration. They
	// replace the sections generated from the fields above.
	Policy func(ClusterNode) string

	Tick    time.Duration // default 200 ms
	Term    time.Duration // default 3 s
	Profile string        // of gossip: wan (default), lan or local
}

// Cluster configures and starts the nodes of one Subak cluster on a [Rig], waits until they agree,
// and changes their membership and budget as an operator would. Create it with [NewCluster].
//
// Nodes are identified by their index in [ClusterConfig.Nodes]. Those that are not Absent form the
// initial membership roster. By default a node's admin interface is a unix socket, so it stays
// reachable during a network partition.
//
// Rates are whole requests/s, and fractions are in parts per million (ppm). All methods are safe
// for concurrent use, except for two calls that start the same node. Closing the rig stops the
// cluster.
type Cluster struct {
	// Nodes gives access to each node's admin interface and process. Start them with
	// [Cluster.Start].
	Nodes []*Node

	cfg ClusterConfig

	mu      sync.Mutex // guards what follows
	keys    []string
	current sharedConfig
}

// sharedConfig is the changeable part of the configuration that all nodes share.
type sharedConfig struct {
	roster  []int // node indexes
	limit   int64
	reserve []int64 // ppm, by class
}

// NewCluster prepares the nodes and starts none.
func NewCluster(r *Rig, cfg ClusterConfig) (*Cluster, error) {
	cfg.Name = cmp.Or(cfg.Name, "testbed")
	cfg.Profile = cmp.Or(cfg.Profile, "wan")
	cfg.Burst = cmp.Or(cfg.Burst, time.Second)
	cfg.Tick, cfg.Term = cmp.Or(cfg.Tick, 200*time.Millisecond), cmp.Or(cfg.Term, 3*time.Second)
	cfg.Nodes = slices.Clone(cfg.Nodes)
	c := &Cluster{cfg: cfg, keys: []string{NewKey()}, current: sharedConfig{limit: cfg.Limit}}
	for _, k := range cfg.Classes {
		c.current.reserve = append(c.current.reserve, k.Reserve)
	}
	for i := range cfg.Nodes {
		n := &cfg.Nodes[i]
		if n.Gossip == "" {
			ports, err := FreePorts(cmp.Or(n.Loopback, "127.0.0.1"), 3)
			if err != nil {
				return nil, err
			}
			n.Gossip = ports[0]
			n.Proxy = ports[1]
			n.Admin = ports[2]
		}
		node, err := r.Node(n.Name, n.Admin, requestTimeout)
		if err != nil {
			return nil, err
		}
		if path, ok := strings.CutPrefix(node.AdminAddress, "unix:"); ok && len(path) > socketMax {
			return nil, fmt.Errorf("cluster: socket %s is longer than the %d bytes that the kernel allows: use a shorter directory", path, socketMax)
		}
		n.Admin, n.Weight = node.AdminAddress, cmp.Or(n.Weight, 1)
		c.Nodes = append(c.Nodes, node)
		if !n.Absent {
			c.current.roster = append(c.current.roster, i)
		}
	}
	return c, nil
}

const (
	requestTimeout = 2 * time.Second // for one request to a node
	pollEvery      = 50 * time.Millisecond
	grace          = 15 * time.Second // for a node to stop before it is killed
)

// socketMax is the longest path of a unix socket, in bytes.
const socketMax = 107

// Keys returns the current gossip encryption keys. Nodes encrypt with the first key, and decrypt
// with any of them.
func (c *Cluster) Keys() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.keys)
}

// SetKeys sets the gossip encryption keys for future starts of all nodes. Nodes encrypt with the
// first key. Rotating the key of a running cluster takes three rounds of restarts: append the new
// key, move it to the front, then drop the old one.
func (c *Cluster) SetKeys(keys []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keys = slices.Clone(keys)
}

// Node is node i as configured, with the defaults filled in.
func (c *Cluster) Node(i int) ClusterNode { return c.cfg.Nodes[i] }

// Name returns the cluster's name.
func (c *Cluster) Name() string { return c.cfg.Name }

// Client returns the admin API client of node i.
func (c *Cluster) Client(i int) *api.Client { return c.Nodes[i].Admin }

// Start writes the current configuration of node i and starts it. The cluster state is "new"
// for the first start of a node in the initial roster, and "existing" otherwise.
func (c *Cluster) Start(i int) error {
	n, state := c.Nodes[i], "existing"
	if n.Process() == nil && !c.Node(i).Absent {
		state = "new"
	}
	if err := errors.Join(os.MkdirAll(n.DataDir, 0o700), n.Configure(c.File(i, state))); err != nil {
		return fmt.Errorf("start node %s: %w", n.Name, err)
	}
	l := Launch{Path: cmp.Or(c.Node(i).Binary, c.cfg.Binary), Args: append([]string{"run", "--config", n.File}, c.cfg.Args...)}
	if host := c.Node(i).Host; host != nil {
		l.Start = host.Start
	}
	return n.Launch(l)
}

// Kill sends SIGKILL to node i and waits for it to exit.
func (c *Cluster) Kill(i int) { c.Nodes[i].Kill() }

// Stop sends SIGTERM to node i and waits for it to exit. It reports whether the node had to be
// killed after the grace period.
func (c *Cluster) Stop(i int) (killed bool) {
	return c.Nodes[i].Running() && c.Nodes[i].Process().Stop(grace)
}

// Roster returns the indexes of the nodes in the current roster.
func (c *Cluster) Roster() []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.current.roster)
}
