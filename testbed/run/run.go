//go:build linux

// Package run runs one testbed scenario and records it as an [evidence.Run]. It starts real nodes
// on an emulated network (package wan), offers load, injects faults on schedule and counts arrivals
// at an origin server.
//
// Its API may change at any time.
//
// run.go has the life cycle of a run, build.go the setup, faults.go and nodes.go the faults, and
// collect.go assembles the record.
//
// # Model
//
// Every node and the origin has its own host. Clients run on their node's host, so their requests
// cross no wide-area link. Admitted requests reach the origin over a link without delay or faults.
// Transit times therefore vary little, and the arrivals allow a strict check of the bound. Time 0
// is the start of the load. Each fault runs in its own goroutine. [fabric] combines link faults, so
// several can be active at once.
//
// Clients send nothing from just before their node is killed until its listener accepts connections
// again ([load.Generator.Away]), because a load balancer would have sent them elsewhere.
//
// The process must be isolated ([wan.Isolate]). All files are in one temporary directory. Run
// removes it, and all processes and sockets, before it returns.
//
// Only one call of Run may be active per process. Rates are requests/s. Times count from the start
// of the load unless they are absolute.
package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/internal/sim/topology"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
	"github.com/subak-io/subak/testbed/wan"
)

// Binaries are the executables of the nodes.
type Binaries struct {
	// Subak is the product. Baseline is the build with the --baseline flag.
	Subak, Baseline string
	// Version is the version that Subak reports.
	Version string
}

// Options say how to run a scenario.
type Options struct {
	Variant  evidence.Variant // default subak
	Binaries Binaries
	// Machine gives the size at which the scenario runs. The zero value means full size.
	Machine evidence.Machine
	// Earlier has the mean latencies of the variants that have already run. It is copied to the
	// record.
	Earlier map[evidence.Variant]map[string]time.Duration
	// Seed, unless 0, replaces [scenario.Seed].
	Seed uint64
	// Say receives log lines, and Progress is called twice a second. Both may be nil.
	Say      func(format string, args ...any)
	Progress func(Progress)
	// Logs is the directory for each node's log, configuration and last metrics; "" saves nothing.
	// They are saved if the run fails or Keep returns true. Keep is called at the end, while the
	// nodes still run.
	Logs string
	Keep func(*evidence.Run) bool
}

// Progress is a snapshot of a run for the progress display.
type Progress struct {
	Phase  string
	At     time.Duration // since the start of the load
	Length time.Duration
	Shares float64 // summed over the nodes that respond
	Origin float64 // arrivals/s over the last second
	Limit  int64
	Down   []string // nodes without a process
}

const (
	readyWait = 90 * time.Second
	// warmUp lets demand estimates and shares stabilize before the load begins.
	warmUp = 500 * time.Millisecond
	// lateAfter is how far behind schedule a request must be sent to count as late.
	lateAfter = 50 * time.Millisecond
)

// session holds the state of one run.
type session struct {
	opt   Options
	spec  scenario.Scenario // resolved for the variant
	top   topology.Topology
	nodes int
	seed  uint64

	rig      *rig.Rig
	net      *wan.Net
	fabric   *fabric
	origin   *origin.Origin
	backends []*origin.Queue
	cluster  *rig.Cluster
	sampler  *Sampler
	gen      *load.Generator
	record   *recorder
	strain   *wakeLatency
	keys     keyClients
	servers  []context.CancelFunc
	served   sync.WaitGroup // waits for the origin and backend servers
	changing sync.Mutex     // held from when a change is applied until it is in force
}

// Run runs the scenario s. It fails if a component does not start, a node crashes or ctx ends. Even
// then, it returns the evidence recorded so far.
func Run(ctx context.Context, s *scenario.Scenario, opt Options) (evidence.Run, error) {
	r, err := newSession(s, opt)
	if err != nil {
		return evidence.Run{}, err
	}
	defer r.close()
	if err := r.up(ctx); err != nil {
		return r.outline(), r.keepLogs(nil, err)
	}
	out, err := r.runLoad(ctx)
	return out, r.keepLogs(&out, err)
}

func newSession(s *scenario.Scenario, opt Options) (*session, error) {
	opt.Variant = cmp.Or(opt.Variant, evidence.Subak)
	if opt.Say == nil {
		opt.Say = func(string, ...any) {}
	}
	if opt.Progress == nil {
		opt.Progress = func(Progress) {}
	}
	sized := s.Sized(opt.Machine.Size)
	r := &session{opt: opt, spec: sized.For(opt.Variant), seed: cmp.Or(opt.Seed, scenario.Seed), record: &recorder{}, strain: &wakeLatency{}}
	var err error
	if r.top, err = r.spec.Net(); err != nil {
		return nil, fmt.Errorf("run: %w", err)
	}
	r.nodes = len(r.top.Places)
	if r.rig, err = rig.New("sb-"); err != nil {
		return nil, fmt.Errorf("run: %w", err)
	}
	return r, nil
}

// up starts the network, the origin and the nodes, and waits for the cluster to form.
func (r *session) up(ctx context.Context) error {
	if err := r.build(); err != nil {
		return err
	}
	if err := r.serveOrigin(); err != nil {
		return err
	}
	if err := r.newCluster(); err != nil {
		return err
	}
	present := r.indices(r.spec.Present(r.top))
	for _, i := range present {
		if err := r.cluster.Start(i); err != nil {
			return fmt.Errorf("run: %w", err)
		}
	}
	r.opt.Say("%d nodes start", len(present))
	patient, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	if err := r.cluster.AwaitReady(patient, present, nil); err != nil {
		return fmt.Errorf("run: %w", err)
	}
	return r.newLoad()
}

// runLoad offers the load, injects the faults, and returns the collected evidence.
func (r *session) runLoad(ctx context.Context) (evidence.Run, error) {
	if err := rig.Sleep(ctx, warmUp); err != nil {
		return r.outline(), err
	}
	var all sync.WaitGroup
	defer all.Wait()
	inner, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	all.Go(func() { r.sampler.Watch(inner) })
	all.Go(func() { r.strain.watch(inner) })
	// Take a few samples before the load.
	if err := cmp.Or(rig.Sleep(ctx, warmUp), r.origin.Reset(r.originConfig())); err != nil {
		return r.outline(), err
	}
	loaded, over := context.WithCancel(inner)
	all.Go(func() {
		defer over()
		_ = r.gen.Run(inner) // fails only if the context ends
		// The generator returns after its last request, which may be long before the run ends.
		_ = rig.Sleep(inner, time.Until(r.gen.Start().Add(r.length())))
	})
	<-r.gen.Started()
	r.record.start = r.gen.Start()
	var acts sync.WaitGroup
	for i := range r.spec.Faults {
		acts.Go(func() { r.injectFault(inner, &r.spec.Faults[i]) })
	}
	acts.Go(func() { r.timeSteps(inner) })
	err := r.monitor(inner, loaded)
	if err != nil {
		cancel(err)
	}
	acts.Wait() // faults that last until the end of the run return when the load ends
	return r.collect(), err
}

// close stops all processes and servers, and removes the temporary files.
func (r *session) close() {
	r.rig.Close(0) // kill, because a graceful stop takes seconds
	for _, stop := range r.servers {
		stop()
	}
	r.served.Wait()
	if r.net != nil {
		if err := r.net.Close(); err != nil {
			r.opt.Say("network: %v", err)
		}
	}
}

// keepLogs saves the logs under the conditions described at [Options.Logs], and adds their path to
// err.
func (r *session) keepLogs(out *evidence.Run, err error) error {
	failed := err != nil && !errors.Is(err, context.Canceled)
	keeps := func() bool { return out != nil && r.opt.Keep != nil && r.opt.Keep(out) }
	wanted := failed || keeps()
	if !wanted || r.opt.Logs == "" || r.cluster == nil {
		return err
	}
	dir := filepath.Join(r.opt.Logs, r.spec.Name+"-"+string(r.opt.Variant))
	if kept := r.rig.Keep(dir); kept != nil {
		return errors.Join(err, kept)
	}
	if out != nil {
		out.Logs = dir
	}
	if err != nil {
		return fmt.Errorf("%w\nlogs: %s", err, dir)
	}
	return nil
}

func (r *session) indices(names []string) []int {
	all := make([]int, len(names))
	for k, n := range names {
		all[k] = r.top.Index(n)
	}
	return all
}

// length returns the duration of the load.
func (r *session) length() time.Duration { return r.spec.Length(r.opt.Variant) }

func (r *session) name(i int) string { return r.top.Places[i].Name }
