package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/rig"
)

// cluster is the demo's running nodes and origin. Only one goroutine starts, kills and closes them.
type cluster struct {
	opt           Options
	plan          plan
	ui            *report.Screen
	rig           *rig.Rig
	nodes         *rig.Cluster // nil until the origin has reported its address
	origin        *origin.Client
	originProcess *rig.Process
}

// readyWait is the timeout for the nodes to form one cluster.
const readyWait = 45 * time.Second

// newCluster prepares a directory; nothing runs yet.
func newCluster(opt Options, ui *report.Screen, p plan) (*cluster, error) {
	r, err := rig.New("subak-demo-")
	if err != nil {
		return nil, err
	}
	return &cluster{opt: opt, plan: p, ui: ui, rig: r}, nil
}

// close ends every process and removes every file.
func (c *cluster) close() {
	c.rig.Close(0) // no grace period, because a graceful stop takes seconds
	if c.origin != nil {
		c.origin.HTTP.CloseIdleConnections()
	}
}

// up starts the origin and all nodes, and waits until they are one cluster.
func (c *cluster) up(ctx context.Context) error {
	c.ui.Say("subak demo: %d nodes share %s requests/s to one origin (seed %d)", c.plan.initialNodes(), comma(int(c.plan.limit)), c.opt.Seed)
	data, err := c.startOrigin(ctx)
	if err != nil {
		return err
	}
	if err := c.startNodes(c.plan.setup(data)); err != nil {
		return err
	}
	return c.awaitReady(ctx)
}

// startNodes starts the nodes of the initial membership roster.
func (c *cluster) startNodes(cfg rig.ClusterConfig) (err error) {
	cfg.Binary = c.opt.Exe
	c.nodes, err = rig.NewCluster(c.rig, cfg)
	for i := 0; i < c.plan.initialNodes() && err == nil; i++ {
		err = c.nodes.Start(i)
	}
	return err
}

// startOrigin starts the origin process, and returns the address to which the nodes send requests.
func (c *cluster) startOrigin(ctx context.Context) (data string, err error) {
	var line string
	c.originProcess, line, err = c.rig.StartAndReadLine(ctx, rig.Launch{Name: "origin", Path: c.opt.Exe, Args: []string{OriginCommand}, Env: rig.CleanEnv(), Stdin: true})
	if err != nil {
		return "", err
	}
	var a origin.Addresses
	if err := json.Unmarshal([]byte(line), &a); err != nil || a.Data == "" || a.Control == "" {
		return "", fmt.Errorf("the origin printed %q instead of its addresses", line)
	}
	c.origin = &origin.Client{Address: a.Control, HTTP: &http.Client{Transport: &http.Transport{}, Timeout: 10 * time.Second}}
	return a.Data, nil
}

// setup returns the plan's cluster configuration, without the binary.
func (p *plan) setup(origin string) rig.ClusterConfig {
	cfg := rig.ClusterConfig{
		Name: "demo", Origin: origin, Limit: p.limit, Burst: p.burst,
		Tick: p.tick, Term: p.term, Profile: "local",
	}
	for _, k := range p.classes {
		cfg.Classes = append(cfg.Classes, rig.Class{Name: k.name, Reserve: 10_000 * k.percent})
	}
	for i, n := range p.nodes {
		cfg.Nodes = append(cfg.Nodes, rig.ClusterNode{Name: n.name, Weight: n.weight, Loopback: n.host, Absent: i >= p.initialNodes()})
	}
	return cfg
}

func (c *cluster) proxies() []string {
	var all []string
	for i := range c.plan.nodes {
		all = append(all, c.nodes.Node(i).Proxy)
	}
	return all
}

func (c *cluster) awaitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	initialNodes := c.plan.initialNodes()
	if !c.ui.Live() {
		c.ui.Say("0 of %d nodes ready", initialNodes)
	}
	err := c.nodes.AwaitReady(ctx, nil, func(waiting []string) {
		if c.ui.Live() {
			c.ui.Draw([]string{fmt.Sprintf("%d of %d nodes ready", initialNodes-len(waiting), initialNodes)})
		}
	})
	if err != nil {
		return err
	}
	c.ui.Say("%d of %d nodes ready", initialNodes, initialNodes)
	return nil
}

// crashed returns an error if a process exited unexpectedly.
func (c *cluster) crashed() error {
	if gone, _ := c.originProcess.Ended(); gone {
		return c.originProcess.Failure()
	}
	return c.nodes.Crashed()
}
