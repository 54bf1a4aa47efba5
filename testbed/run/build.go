//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
	"github.com/subak-io/subak/testbed/wan"
)

// Ports of the hosts. The public ones are for nodes behind NAT.
const (
	gossipPort = 7946
	proxyPort  = 8080
	originPort = 80
	publicPort = 31946
	originName = "origin"
)

// build creates the emulated network, with a host for each node, the origin and each backend.
func (r *session) build() error {
	hosts := append(r.top.Names(), originName)
	for _, name := range r.spec.BackendNames() {
		hosts = append(hosts, "at-"+name)
	}
	cfg := wan.Config{Hosts: hosts, Seed: r.seed}
	for _, i := range r.indices(r.spec.Cluster.NAT) {
		cfg.NAT = append(cfg.NAT, wan.NAT{Host: i, Public: public(i), Ports: []wan.Port{{Public: publicPort + uint16(i), Inside: gossipPort}}})
	}
	var err error
	if r.net, err = wan.New(cfg); err != nil {
		return fmt.Errorf("run: %w", err)
	}
	r.fabric = newFabric(r.top, r.spec.Links)
	r.fabric.backends = r.indices(r.spec.BackendNames())
	r.fabric.apply(r.net.Set)
	return nil
}

// public returns the public address of node i's NAT.
func public(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 78, 0, byte(i + 1)}) }

func (r *session) host(i int) *wan.Host { return r.net.Hosts()[i] }

// at returns the address of a port on host i.
func (r *session) at(i int, port uint16) string {
	ip := r.host(i).V4
	if r.spec.Cluster.IPv6 {
		ip = r.host(i).V6
	}
	return netip.AddrPortFrom(ip, port).String()
}

func (r *session) serveOrigin() error {
	var err error
	if r.origin, err = origin.New(r.originConfig()); err != nil {
		return fmt.Errorf("run: %w", err)
	}
	return errors.Join(r.serve(r.nodes, r.origin), r.serveBackends())
}

func (r *session) serve(host int, h http.Handler) error {
	listener, err := r.host(host).Listen("tcp", r.at(host, originPort))
	if err != nil {
		return fmt.Errorf("run: origin: %w", err)
	}
	ctx, stop := context.WithCancel(context.Background())
	r.servers = append(r.servers, stop)
	r.served.Go(func() {
		if err := origin.ServeAll(ctx, map[net.Listener]http.Handler{listener: h}); err != nil {
			r.opt.Say("%v", err)
		}
	})
	return nil
}

// logMax is how many arrivals the origin records: enough for 2000/s for half an hour.
const logMax = 1 << 22

func (r *session) originConfig() origin.Config {
	return origin.Config{Classes: r.classNames(), LogMax: logMax}
}

func (r *session) classNames() (names []string) {
	for _, c := range r.spec.Budget.Classes {
		names = append(names, c.Name)
	}
	return names
}

func (r *session) newCluster() error {
	s := &r.spec
	cfg := rig.ClusterConfig{
		Binary: r.opt.Binaries.Subak, Origin: r.at(r.nodes, originPort),
		Limit: int64(math.Round(s.Limit())), Burst: scenario.Burst, Insurance: ppm(s.Budget.Insurance), Extra: s.Budget.Extra,
		Tick: s.Cluster.Tick, Term: s.Cluster.Term, Profile: string(s.Cluster.Profile), KeyLimits: keyLimits(s.Keys),
	}
	if v := r.opt.Variant; v.NeedsBaseline() {
		cfg.Binary, cfg.Args = r.opt.Binaries.Baseline, []string{"--baseline", string(v)}
	}
	if s.Budget.Adapt && r.opt.Variant == evidence.Subak {
		cfg.Adapt = "true"
	}
	if t := s.Budget.Takeover; t != nil {
		cfg.Takeover = t.String()
	}
	for _, c := range s.Budget.Classes {
		cfg.Classes = append(cfg.Classes, rig.Class{Name: c.Name, Reserve: ppm(c.Reserve)})
	}
	for i, p := range r.top.Places {
		n := rig.ClusterNode{
			Name: p.Name, Weight: p.Weight, Host: r.host(i), Gossip: r.at(i, gossipPort), Proxy: r.at(i, proxyPort),
			Absent: slices.Contains(s.Absent, p.Name), Routing: r.routing(i),
			// A request that waits for tokens would count as in transit, and hold one of the few connections of its stream.
			NoWait: s.Visitors == "",
		}
		if slices.Contains(s.Cluster.NAT, p.Name) {
			n.Advertise = netip.AddrPortFrom(public(i), publicPort+uint16(i)).String()
		}
		cfg.Nodes = append(cfg.Nodes, n)
	}
	var err error
	if r.cluster, err = rig.NewCluster(r.rig, cfg); err != nil {
		return fmt.Errorf("run: %w", err)
	}
	var counters []string
	if s.Keys != nil {
		counters = []string{evidence.KeyDecisions, evidence.KeyWaits}
	}
	for _, c := range s.Expectations {
		if c.Counter != "" {
			counters = append(counters, c.Counter)
		}
	}
	r.sampler = NewSampler(r.cluster.Nodes, r.pace(), counters)
	return nil
}

// ppm converts a percentage to millionths.
func ppm(p config.Percent) int64 { return int64(p) * 1_000_000 / int64(config.Whole) }

// reserves returns the reservations of classes in millionths.
func reserves(classes []scenario.Class) (all []int64) {
	for _, c := range classes {
		all = append(all, ppm(c.Reserve))
	}
	return all
}

// Bounds on the connections of one load stream: enough that requests rarely wait, but few enough to
// allow many streams.
const (
	minConns = 4
	maxConns = 64
	// requestTime is the request latency from which connsFor computes a load stream's number of
	// connections. At a higher latency, the stream runs out of connections.
	requestTime = 40 * time.Millisecond
)

func connsFor(rates []float64) int {
	peak := slices.Max(append([]float64{0}, rates...))
	return min(max(minConns, int(math.Ceil(peak*requestTime.Seconds()))+minConns), maxConns)
}

// newLoad prepares one stream per class and node, at index class*nodes + node.
func (r *session) newLoad() error {
	rates, err := r.spec.Rates()
	if err != nil {
		return fmt.Errorf("run: %w", err)
	}
	cfg := load.Config{Seed: r.seed, Late: lateAfter, Bin: scenario.Bin}
	for _, p := range r.spec.Phases {
		cfg.Phases = append(cfg.Phases, load.Phase{Name: p.Name, Length: p.Length})
	}
	for k, class := range r.classNames() {
		for i := range r.nodes {
			s := load.NewClassStream(r.name(i), class, r.at(i, proxyPort))
			s.Rates = rates[k*r.nodes+i]
			s.Every = r.spec.Every()
			s.Dial = r.host(i).DialContext
			s.Conns = connsFor(s.Rates)
			if k := r.spec.Keys; k != nil {
				s.Draw, s.OnResponse = drawFrom(k.Sums(i, r.nodes)), r.keys.answered
			}
			if len(r.backends) > 0 {
				s.Conns += int(slices.Max(s.Rates) * queuedTime.Seconds())
			}
			if r.spec.Trace != nil || r.even(class) { // the simulator also spaces a trace's requests evenly
				s.Arrivals = load.Uniform
			}
			if class == r.spec.Visitors {
				s.Visits = load.DrawVisits(r.seed, i, cfg.Phases, s.Rates)
				s.Rates = nil
				s.Conns = 0
			}
			cfg.Streams = append(cfg.Streams, s)
		}
	}
	if r.gen, err = load.New(cfg); err != nil {
		return fmt.Errorf("run: %w", err)
	}
	for _, i := range r.indices(r.spec.Absent) {
		r.away(i, true)
	}
	return nil
}

// even reports whether any load of the class requests evenly spaced arrivals, which then apply to
// the entire class.
func (r *session) even(class string) bool {
	is := func(l scenario.Load) bool { return l.Class == class && l.Even }
	if slices.ContainsFunc(r.spec.Load, is) {
		return true
	}
	return slices.ContainsFunc(r.spec.Phases, func(p scenario.Phase) bool { return slices.ContainsFunc(p.Load, is) })
}

// away pauses or resumes the clients of node i.
func (r *session) away(i int, away bool) {
	for k := range r.spec.Budget.Classes {
		r.gen.Away(k*r.nodes+i, away)
	}
}

// Above manyNodes, nodes are sampled less often, so that sampling does not load the machine.
const manyNodes = 8

func (r *session) pace() Pace {
	p := Pace{Status: 100 * time.Millisecond, Usage: time.Second, Metrics: 2 * time.Second}
	if r.nodes > manyNodes {
		p = Pace{Status: 250 * time.Millisecond, Usage: 2 * time.Second, Metrics: 5 * time.Second}
	}
	if w := r.spec.Watch; w > 0 {
		p.Status, p.Metrics = w, max(min(w, 10*time.Second), p.Metrics)
	}
	return p
}
