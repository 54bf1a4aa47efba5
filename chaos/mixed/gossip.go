package mixed

import (
	"errors"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

// This file models the peer discovery of package gossip. A process sends only to peers that it has
// discovered. It discovers them by contacting its seed addresses and its former peers, at the same
// intervals as the real gossip layer. It drops a peer soon after that peer becomes unreachable.

const (
	callEvery  = int64(7500 * time.Millisecond)
	eagerEvery = int64(1500 * time.Millisecond) // applies at start-up, while a process has no peers, and while a seed is missing
	eagerCalls = 5
	pullCalls  = 4 // memberlist exchanges its list with some member every 30 s
	deadAfter  = int64(4 * time.Second)
)

// link is the gossip connection state of two processes, which both share.
type link struct {
	met, lost   bool  // met: the two processes are in each other's gossip member list; lost: they were earlier
	reachableAt int64 // the last time at which they could reach each other
	clearFrom   int64 // the time since which both have been running on a healthy network
}

// faults is the state of the network.
type faults struct {
	losesGreeting func(to *machine, packet []byte) bool // may be nil
	side          set64                                 // the machines on one side of a partition
	hidesStore    bool                                  // the machines in side also cannot reach the witness
	deaf          *machine
}

// set64 is a set of machines, by ID.
type set64 uint64

func (f *faults) split(a, b int) bool { return f.side>>a&1 != f.side>>b&1 }

func (f *faults) cut(from, to int) bool { return f.split(from, to) || f.deaf != nil && f.deaf.ID == to }

func (w *world) reaches(p, q *process) bool {
	return p.Paused == 0 && q.Paused == 0 && !w.faults.cut(p.ID, q.ID) && !w.faults.cut(q.ID, p.ID)
}

// watchLinks disconnects processes that have not reached each other for deadAfter.
func (w *world) watchLinks() {
	for i, p := range w.running {
		for _, q := range w.running[:i] {
			l, reached := p.link(q), w.reaches(p, q)
			if !reached || w.Net.Loss > 0 {
				l.clearFrom = w.Now
				w.disturbedAt = w.Now
			}
			if reached {
				l.reachableAt = w.Now
			} else if l.met && w.Now-l.reachableAt > deadAfter {
				l.met, l.lost = false, true
			}
			w.effect.add(partition, w.faults.cut(p.ID, q.ID) || w.faults.cut(q.ID, p.ID))
		}
	}
}

// link returns the link to another running process.
func (p *process) link(q *process) *link {
	if p.serial < q.serial {
		return &q.links[p.serial]
	}
	return &p.links[q.serial]
}

// peers yields the running processes in p's gossip member list.
func (p *process) peers(yield func(*process) bool) {
	for _, q := range p.w.running {
		if q != p && p.link(q).met && !yield(q) {
			return
		}
	}
}

// call attempts to connect to the process's seeds and former peers, if the next attempt is due.
func (p *process) call() {
	w := p.w
	if w.Now < p.callAt || p.stopping != nil {
		return
	}
	// Without oneSeed, every process is a seed, so any that p has not met is a missing seed.
	mayMissSeed := !w.plan.oneSeed || p.missesFounder()
	alone := true
	for _, q := range w.running {
		if q == p {
			continue
		}
		l := p.link(q)
		knowsAddress := l.lost || w.isSeed(q.machine) // q is a former peer or a seed
		if !l.met && knowsAddress && w.reaches(p, q) {
			p.meet(q)
		}
		alone = alone && !p.link(q).met
	}
	if peers := slices.Collect(p.peers); p.calls%pullCalls == pullCalls-1 && len(peers) > 0 {
		if q := peers[p.calls/pullCalls%len(peers)]; q.lineage == p.lineage && w.reaches(p, q) {
			p.meet(q)
		}
	}
	mean := callEvery
	p.calls++
	justStarted := p.calls < eagerCalls
	if alone || justStarted || mayMissSeed {
		mean = eagerEvery
	}
	p.callAt = w.Now + mean*2/3 + p.Rand.Int64N(mean*2/3)
}

// missesFounder reports whether the founder is another machine, with which p has no connection.
func (p *process) missesFounder() bool {
	founder := p.w.founder
	return p.machine != founder && (founder.process == nil || !p.link(founder.process).met)
}

func (w *world) isSeed(m *machine) bool { return !w.plan.oneSeed || m == w.founder }

// meet merges the gossip member lists of p and q.
func (p *process) meet(q *process) {
	all := slices.AppendSeq(slices.AppendSeq([]*process{p, q}, p.peers), q.peers)
	for i, a := range all {
		for _, b := range all[:i] {
			if a != b && p.w.reaches(a, b) {
				a.link(b).met = true
				a.knew = a.knew | 1<<b.ID
				b.knew = b.knew | 1<<a.ID
			}
		}
	}
}

// The next four methods implement core.Outbox, through which the process's core sends packets and
// persists its state.

// Publish sends a gossip row to the peers that belong to the same bootstrap of the cluster
// (lineage).
func (p *process) Publish(packet []byte, _ bool) { p.Spread(slices.Clone(packet)) }

// Spread sends a packet to the peers of the same lineage.
func (p *process) Spread(packet []byte) {
	for q := range p.peers {
		if q.lineage == p.lineage {
			p.Send(q.Host, packet)
		}
	}
}

var errNoPeer = errors.New("no such peer")

// SendTo sends a packet to one peer of the same lineage.
func (p *process) SendTo(name string, packet []byte) error {
	for q := range p.peers {
		if q.Name == name && q.lineage == p.lineage {
			p.Send(q.Host, slices.Clone(packet))
			return nil
		}
	}
	return errNoPeer
}

// Save writes the ledger's state.
func (p *process) Save(s ledger.Stored) error {
	p.w.effect.add(fullDisk, p.DiskFull)
	return p.Host.Save(s)
}
