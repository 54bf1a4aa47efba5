package drill

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

const (
	// lead is how long requests flow before a fault. The flood is then at one node, so that loans are
	// outstanding when the fault begins.
	lead = 5 * time.Second
	// recovery is how long requests flow after a fault. The bound is checked then too.
	recovery = 10 * time.Second
	// flapEvery is how long a flapping node is cut off, and then connected.
	flapEvery = 5 * time.Second
)

// The names of the phases.
const (
	calm   = "calm"
	flood  = "flood"
	halves = "halves"
	cut    = "cut"
	loss   = "loss"
	crash  = "crash"
	flap   = "flap"
	deploy = "deploy"
)

// Phase is one load and one fault.
type Phase struct {
	Name  string `json:"name"`
	Title string `json:"title"`

	// target is the node with the largest weight. The flood begins there.
	target int
	// affected are the nodes whose capacity the other nodes may lack during the fault.
	affected []int
	// inject begins the fault, and returns once it has ended it. It is nil without a fault.
	inject func(*run) error
}

func (ph *Phase) partitions() bool { return ph.Name == halves || ph.Name == cut || ph.Name == flap }

func (p *Plan) keepsMajority(ph *Phase) bool { return 2*len(ph.affected) < len(p.nodes) }

// sparedPart returns the part of all weights that the nodes have which a fault does not affect.
func (p *Plan) sparedPart(ph *Phase) float64 {
	return sum(p.weights(ph.affected...)) / sum(p.weights())
}

// Cluster runs the nodes of a plan. Its methods must be safe for concurrent use.
type Cluster interface {
	// Start starts a node, which sends the requests that it admits to the origin.
	Start(node int, first bool) error
	Ready(node int) bool
	// Stop ends a node gracefully and Kill at once. Both wait until it has ended.
	Stop(node int) error
	Kill(node int) error
	// Disturb cuts the links between the isolated nodes and the others, and loses a fraction of all packets.
	Disturb(isolated []int, loss float64)
	// Dial connects to a node's listener.
	Dial(ctx context.Context, node int) (net.Conn, error)
}

func (p *Plan) planPhases(chosen []string) error {
	weights, names := p.weights(), p.Names()
	target := slices.Index(weights, slices.Max(weights))
	one, name := []int{target}, names[target]
	var half []int
	var halfNames []string
	for i := range len(names) / 2 {
		half = append(half, (target+i)%len(names))
		halfNames = append(halfNames, names[half[i]])
	}
	all := []Phase{
		{Name: calm, Title: "visitors only"},
		{Name: flood, Title: "a flood at " + name},
		{Name: halves, Title: "the network is cut in two, with " + strings.Join(halfNames, ", ") + " on one side", affected: half, inject: disturb(half, 0)},
		{Name: cut, Title: name + " is cut off", affected: one, inject: disturb(one, 0)},
		{Name: loss, Title: "30 % of the packets between nodes are lost", inject: disturb(nil, 0.3)},
		{Name: crash, Title: name + " crashes, and restarts at the end", affected: one, inject: (*run).crash},
		{Name: flap, Title: fmt.Sprintf("%s is cut off and connected again, for %.0f s each", name, flapEvery.Seconds()), affected: one, inject: (*run).flap},
		{Name: deploy, Title: "one node after the other stops and starts", affected: one, inject: (*run).deploy},
	}
	if len(names) == 1 {
		disturbs := func(name string) bool { return slices.Contains([]string{halves, cut, loss, flap}, name) }
		if at := slices.IndexFunc(chosen, disturbs); at >= 0 {
			return fmt.Errorf("--phases: %s needs a network, and the file has a single node", chosen[at])
		}
		all = slices.DeleteFunc(all, func(ph Phase) bool { return disturbs(ph.Name) })
		p.note("A single node has no network to disturb, so those phases are left out.")
	}
	var known []string
	for _, ph := range all {
		ph.target, known = target, append(known, ph.Name)
		if len(chosen) == 0 || slices.Contains(chosen, ph.Name) {
			p.Phases = append(p.Phases, ph)
		}
	}
	for _, name := range chosen {
		if !slices.Contains(known, name) {
			return fmt.Errorf("--phases: this drill has no phase %q; fix: %s", name, yamlfile.Suggestion(name, known))
		}
	}
	return nil
}

func disturb(isolated []int, loss float64) func(*run) error {
	return func(r *run) error {
		r.cluster.Disturb(isolated, loss)
		defer r.cluster.Disturb(nil, 0)
		return r.sleepUntil(r.plan.length)
	}
}

func (r *run) flap() error {
	defer r.cluster.Disturb(nil, 0)
	for at := time.Duration(0); at < r.plan.length; at += 2 * flapEvery {
		if err := r.sleepUntil(at); err != nil {
			return err
		}
		r.cluster.Disturb(r.phase.affected, 0)
		time.Sleep(flapEvery)
		r.cluster.Disturb(nil, 0)
	}
	return nil
}

func (r *run) crash() error {
	node := r.phase.target
	r.serving[node].Store(false)
	if err := cmp.Or(r.cluster.Kill(node), r.sleepUntil(r.plan.length)); err != nil {
		return err
	}
	return r.restart(node)
}

// deploy restarts as many nodes as the phase has time for.
func (r *run) deploy() error {
	for i := 0; i < len(r.serving) && r.now() < r.plan.length; i++ {
		node := (r.phase.target + i) % len(r.serving)
		r.serving[node].Store(false)
		if err := r.cluster.Stop(node); err != nil {
			return err
		}
		if err := r.restart(node); err != nil {
			return err
		}
	}
	return nil
}

// restart starts a node, and sends it requests once it is ready, as a load balancer does. A node that
// is not ready when the phase ends shows in the phase's result.
func (r *run) restart(node int) error {
	if err := r.cluster.Start(node, false); err != nil {
		return err
	}
	r.serving[node].Store(r.awaitReady(node, r.plan.length+recovery-r.now()))
	return nil
}

func (r *run) awaitReady(node int, timeout time.Duration) bool {
	for end := time.Now().Add(timeout); !r.cluster.Ready(node); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) || r.ctx.Err() != nil {
			return false
		}
	}
	return true
}
