package mixed

import (
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/cluster/lineage"
	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
)

// agentHost connects a simulated process to its lineage agent, the component that decides which
// cluster the process joins or founds. It implements [lineage.Process].
type agentHost struct{ p *process }

// open initializes a new process. It creates the core if the process has a config epoch, from its
// disk or as a bootstrap, and then creates the lineage agent.
func (p *process) open() {
	w, dir := p.w, ledger.NewDirectory()
	switch {
	case p.Disk != nil:
		p.begin(lineage.Start{Record: must(epoch.Load(p.Disk, dir)), Directory: dir, Stored: p.Disk})
	case p.bootstrap && (!w.plan.auto || p.existing):
		doc := w.plan.document(w.file, w.names())
		p.begin(lineage.Start{Record: &epoch.Record{Epoch: must(epoch.Root(doc, dir)), Doc: doc}, Directory: dir, Bootstrap: true})
	}
	mode := map[feature]lineage.Mode{refuse: lineage.Refuse, regroup: lineage.Regroup, witness: lineage.Witness}[w.plan.policy]
	p.agent = lineage.New(p.Reading(), lineage.Config{
		Name: p.Name, Pod: p.Name, Mode: mode, Term: w.plan.term, Wait: w.plan.term + w.plan.term*eps/1_000_000 + guard,
		RemoveAfter: w.plan.removeAfter, File: p.file, Random: p.Rand.Uint64,
	}, agentHost{p})
}

// names returns the names of the replicas.
func (w *world) names() (names []string) {
	for _, m := range w.replicas {
		names = append(names, m.Name)
	}
	return names
}

func (p *process) file() *epoch.Document {
	if p.document == nil {
		names := []string{p.Name}
		if !p.w.plan.auto {
			names = p.w.names()
		}
		p.document = p.w.plan.document(p.w.file, names)
		p.document.Canonical()
	}
	return p.document
}

// turnAgent runs one step of the lineage agent, with the process's current view of its peers.
func (p *process) turnAgent() {
	w := p.w
	env := lineage.Environment{WallMillis: p.WallMillis(), Addr: p.Name, Founder: p.bootstrap && w.plan.auto, Leaving: p.stopping != nil}
	for _, q := range slices.Concat(w.running, w.undetectedCrashes) {
		replaced := q.process != nil && q.process != q // q has crashed, and its machine runs a new process
		if q != p && q.machine != p.machine && !replaced && p.link(q).met {
			peer := lineage.Peer{Name: q.Name, Addr: q.Name}
			if q.lineage != nil {
				peer.Lineage = q.lineage.root
			}
			env.Peers = append(env.Peers, peer)
		}
	}
	if !w.plan.oneSeed && w.plan.service {
		env.Services = [][]string{w.pods()}
	}
	p.agent.Turn(p.Reading(), env)
	if !p.Up && !p.yielded {
		p.yielded = p.agent.Status(p.Reading()).Yielded
	}
	if w.Log != nil {
		p.logAgent()
	}
}

func (p *process) logAgent() {
	s := p.agent.Status(p.Reading())
	if s.Leader != p.logged.Leader || s.Obstacle.Kind != p.logged.Obstacle.Kind || s.Pledged != p.logged.Pledged {
		p.w.logf("%s: leader %q, obstacle %v, pledged %v", p.Name, s.Leader, s.Obstacle, s.Pledged)
	}
	p.logged = s
}

func (s agentHost) Core() *core.Core {
	if !s.p.Up {
		return nil
	}
	return s.p.Core
}

func (s agentHost) Stop(int64) {
	p := s.p
	p.w.logf("%s stops its core of %v", p.Name, p.lineage)
	p.lineage = nil
	p.foundAt = 0
	p.traffic.readyFrom = 0
	p.Kill()
}

func (s agentHost) Begin(_ int64, start lineage.Start) error {
	p, w := s.p, s.p.w
	known := len(w.lineages)
	t := w.lineageOf(start.Record)
	if len(w.lineages) > known {
		p.founded(t)
	}
	w.logf("%s begins in %v under epoch %v", p.Name, t, start.Record.Epoch.ID)
	p.begin(start)
	return nil
}

// founded records how the process founded the new cluster lineage t. The safety checks allow
// different exceptions depending on how a lineage was founded.
func (p *process) founded(t *lineageState) {
	w := p.w
	byGroup, since := p.agent.Status(p.Reading()).Pledged, p.born
	switch {
	case byGroup:
		t.origin.add(w.plan.policy, true)
		t.spent = p.groupKnownSpend()
		since = w.Now - w.meetWithin()
	case p.repeats:
		t.origin.add(refounded, true)
	case t.number > 1:
		t.origin.add(keptFlags, true)
	}
	t.rival = w.plan.auto && w.plan.policy != witness
	for _, q := range w.running {
		otherEnforces := q != p && q.share(api) > 0
		// Even a lineage that may have a rival must not be founded if gossip had time to connect p with q.
		if otherEnforces && (!t.rival || w.inTouchFrom(p, q) <= since) {
			w.Fail("one cluster", "%s founds %v, while %s enforces in %v", p.Name, t, q.Name, q.lineage)
		}
	}
	if w.plan.policy == witness && !p.swapped {
		w.Fail("witness", "%s founds %v, which the witness has not recorded", p.Name, t)
	}
	w.logf("%s founds %v: by a group %v, must count %v as spent", p.Name, t, byGroup, t.spent)
}

// Send delivers a greeting (a message between lineage agents) with the same delay and loss as
// gossip rows. Unlike a row, a greeting also reaches a process that has not joined a cluster yet.
func (s agentHost) Send(peer string, packet []byte) {
	p, w := s.p, s.p.w
	for q := range p.peers {
		if q.Name != peer || w.faults.cut(p.ID, q.ID) || p.Rand.Int64N(1_000_000) < w.Net.Loss {
			continue
		}
		if lost := w.faults.losesGreeting; lost != nil && lost(q.machine, packet) {
			continue
		}
		took := delay
		if w.Net.Late > 0 && p.Rand.IntN(10) == 0 {
			took += p.Rand.Int64N(w.Net.Late)
		}
		w.after(time.Duration(took), func() {
			if q.process == q && q.Paused == 0 && !q.agent.Receive(q.Reading(), p.Name, packet) {
				w.Fail("greeting", "%s cannot read a greeting of %s", q.Name, p.Name)
			}
		})
	}
}
