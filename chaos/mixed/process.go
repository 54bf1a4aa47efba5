package mixed

import (
	"errors"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/cluster/lineage"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/core/allowance"
	"github.com/subak-io/subak/internal/core/membership"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

// machine holds the state that outlives a process: the name, the clock, the disk and the proxy.
type machine struct {
	*engine.Host
	w       *world
	process *process // nil while no process runs

	counts    *allowance.Stored // the allowance counts on the disk, stored beside Host.Disk
	saved     knownSpend        // lower bound on the spent units stored in the field counts
	hadCounts *lineageState     // the last lineage in which a process on this machine was ready
	diskLost  bool              // the disk was lost, and no process has served since
	proxy     proxy
	cores     uint64 // number of cores started so far
}

// process models one node process, as package node implements it. Host.Up is true while the process
// has a core, which it creates once it has a config epoch.
type process struct {
	*machine
	swapped       bool // its last compare-and-swap at the witness took effect
	frontendsOpen bool // the lineage agent has checked the state loaded from disk, so the process accepts requests
	serial        int
	born          int64
	flags
	agent    *lineage.Agent
	logged   lineage.Status
	document *epoch.Document // the content of its configuration file

	links  []link // links to the processes that started earlier, indexed by their serial
	callAt int64
	calls  int
	knew   set64 // the machines on which it has discovered a process

	lineage  *lineageState // nil while the process has no config epoch
	foundAt  int64         // when it found a peer that has an epoch; 0 while it has none
	yielded  bool          // it left its lineage for another one, and has not served since
	stopping *departure

	shares     [budgets]allocator.Rate // the shares after the last iteration of the control loop
	knownSpend knownSpend
	traffic    traffic
}

// flags describes how a process was started.
type flags struct {
	bootstrap bool
	existing  bool // it belongs to a cluster that existed before the run
	repeats   bool // it was started when the operator bootstrapped the cluster again
}

// start begins a process, under the epoch on the disk if there is one.
func (m *machine) start(f flags) *process {
	w := m.w
	p := &process{machine: m, serial: w.started, born: w.Now, flags: f, links: make([]link, w.started), callAt: w.Now, knownSpend: m.saved}
	for i := range p.links {
		p.links[i].clearFrom = w.Now
	}
	for _, q := range w.running {
		p.link(q).lost = q.knew>>m.ID&1 == 1
	}
	w.started++
	m.process = p
	w.running = append(w.running, p)
	m.Outbox = p
	w.logf("%s starts: disk %v, persisted state %v, --bootstrap %v", m.Name, m.Durable, m.Disk != nil, f.bootstrap)
	p.open()
	p.frontendsOpen = true
	w.checkAfterTurn(m.Host)
	return p
}

// begin creates the process's core.
func (p *process) begin(s lineage.Start) {
	w := p.w
	p.lineage, p.proxy.profile = w.lineageOf(s.Record), nil
	p.cores++
	p.Configure = func(c *core.Config) {
		c.Stored = s.Stored
		c.File.Sizes = epoch.Sizes{"api": {Largest: cost}}
		c.Usage.Inherited = s.Inherited
		c.File.Content = must(epoch.ContentOf(p.file())) // this makes the core add its bucket sizes to an epoch that has none
		c.Inc = must(c.NewIncarnation(max(s.Above, c.Inc)))
		c.Installed = func([]*core.Budget) { p.lineage.know(p.Core.Epoch(), p.Core.Document()) }
		if w.plan.quotas {
			c.DelegatedBefore = w.quotaLasts()
		}
		if p.Durable {
			c.Usage.Stored, c.Usage.Save = p.counts, p.saveCounts
		}
	}
	p.Begin(s.Directory, s.Record.Epoch, s.Record.Doc, s.Bootstrap)
}

var errDiskFull = errors.New("disk full")

func (p *process) saveCounts(s allowance.Stored) error {
	if p.DiskFull {
		p.w.effect.add(fullDisk, true)
		return errDiskFull
	}
	p.counts = &s
	return nil
}

// step runs one iteration of the simulated process: gossip discovery, the lineage agent, and
// requests.
func (p *process) step() {
	p.call()
	if p.lineage == nil {
		p.join()
	}
	p.turnAgent()
	if p.stopping != nil {
		p.depart()
	} else {
		p.serve()
	}
}

// join requests the active config epoch from a peer. If the eligible peers belong to different
// cluster lineages, it waits.
func (p *process) join() {
	var asked []*process
	for q := range p.peers {
		if q.lineage != nil && p.agent.Accepts(p.Reading(), q.lineage.root) {
			asked = append(asked, q)
		}
	}
	if len(asked) == 0 || slices.ContainsFunc(asked, func(q *process) bool { return q.lineage != asked[0].lineage }) {
		p.foundAt = 0
		return
	}
	if p.foundAt == 0 { // the peer's response arrives one simulation step later
		p.foundAt = p.w.Now
		return
	}
	q := asked[p.Rand.IntN(len(asked))]
	if !p.w.reaches(p, q) || p.Rand.Int64N(1_000_000) < p.w.Net.Loss {
		return
	}
	e, dir := q.Core.EpochForJoiner(), ledger.NewDirectory()
	r := must(epoch.Decode(e.ID, e.Body, dir))
	if r.Canary != "" {
		return
	}
	if err := p.agent.Join(p.Reading(), r, dir); err != nil {
		p.w.Fail("join", "%s: %v", p.Name, err)
	}
}

// must panics on an error. It is for errors that only a bug in the campaign itself can cause.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// isCanary reports whether the process is the canary of a trial.
func (p *process) isCanary() bool {
	return p.Up && p.Core.Active() != p.Core.Epoch().ID && p.Core.Progress(p.Reading()).Canary == p.Name
}

// command runs f on the core, as the control loop does for an operator's command.
func (p *process) command(f func(now int64)) {
	f(p.Reading())
	p.Turn(p.Reading(), true)
}

// departure is the state of a planned stop.
type departure struct {
	from   int64
	freeAt int64  // when the cluster stopped needing the process as a member; 0 until then
	then   func() // may be nil
}

// countsMax is the maximum time that a stopping process waits, after leaving the membership roster,
// for its peers to take over its counts of spent allowances.
const countsMax = 5 // in ticks

// stop begins a graceful shutdown, as SIGTERM does. The callback then runs once the process has
// ended.
func (p *process) stop(then func()) {
	if p.stopping != nil {
		return
	}
	p.w.logf("%s receives SIGTERM", p.Name)
	p.stopping, p.traffic.readyFrom = &departure{from: p.w.Now, then: then}, 0
}

// depart ends a stopping process once its peers no longer need it, or when its shutdown timeouts
// have expired.
func (p *process) depart() {
	if p.Up {
		if p.needed() {
			return
		}
		p.Core.Retire(p.Reading())
		p.Core.Accounts().Close(p.Reading())
		p.saveLast()
	}
	p.w.logf("%s has stopped", p.Name)
	p.end()
}

// needed performs the steps of a graceful stop that are due, and reports whether any steps remain.
func (p *process) needed() bool {
	w := p.w
	d := p.stopping
	now := p.Reading()
	t, waited := w.plan.timing, time.Duration(w.Now-d.from)
	if p.Core.Obstacle(now) != core.Leaving {
		p.command(func(now int64) { p.Core.Leave(now, p.WallMillis()) })
	}
	if waited < t.term+1500*time.Millisecond && p.Core.Ledger().HandingOver(now) {
		return true
	}
	stage := p.Core.Withdraw(now)
	needed := stage == membership.Needed || stage == membership.Blocked
	if needed && waited < t.removeAfter+5*t.term {
		return true
	}
	if d.freeAt == 0 {
		d.freeAt = w.Now
	}
	if w.plan.amounts == [budgets]int64{} {
		return false
	}
	since := time.Duration(w.Now - d.freeAt)
	if stage == membership.Last && since < 2*countsMax*t.tick {
		removed := p.Core.Membership(now).Removed
		return slices.ContainsFunc(slices.Collect(p.peers), func(q *process) bool { return slices.Contains(removed, q.Name) })
	}
	return since < countsMax*t.tick && !p.Core.Accounts().HandedOver()
}

// crash ends the process at once.
func (p *process) crash() {
	p.w.logf("%s crashes", p.Name)
	w := p.w
	w.crashedAt, w.undetectedCrashes = w.Now, append(w.undetectedCrashes, p)
	w.after(time.Duration(deadAfter), func() { w.undetectedCrashes = w.undetectedCrashes[1:] })
	p.end()
}

func (p *process) end() {
	w := p.w
	w.running = slices.DeleteFunc(w.running, func(q *process) bool { return q == p })
	p.process = nil
	p.Kill()
	if p.stopping != nil && p.stopping.then != nil {
		w.after(0, p.stopping.then)
	}
}

func (m *machine) loseDisk() {
	if m.Disk != nil {
		m.w.logf("%s loses its disk", m.Name)
		m.emptyDisk()
		m.diskLost = true
	}
}

func (m *machine) emptyDisk() {
	m.Disk = nil
	m.counts = nil
	m.saved = knownSpend{}
}

// ready returns the result of /readyz.
func (p *process) ready() bool {
	return p.Up && p.Core.Obstacle(p.Reading()) == core.NoObstacle
}

// effects returns the features that are in effect at this process.
func (p *process) effects() (e set) {
	e.add(lostDisk, p.diskLost)
	e.add(merge, p.yielded)
	e.add(stop, p.stopping != nil)
	e.add(pause, p.Paused > 0)
	e.add(keptFlags, p.lineage == nil && p.bootstrap && p.w.plan.keepsFlags && len(p.w.lineages) > 0)
	if p.lineage == nil {
		return e
	}
	e.add(canary, p.isCanary())
	e.add(takeover, p.w.plan.takeoverPPM > 0 && p.Ledger.Parts(p.Reading(), api).Taken > 0)
	if p.w.plan.policy == refuse {
		roster, near := p.Core.Document().Nodes, 0
		for _, q := range p.w.running {
			if q.lineage == p.lineage && p.w.reaches(p, q) && engine.InRoster(p.Core.Document(), q.Name) {
				near++
			}
		}
		e.add(refuse, 2*near <= len(roster))
	}
	return e | p.lineage.origin
}
