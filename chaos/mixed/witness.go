package mixed

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/subak-io/subak/internal/cluster/lineage"
)

// store models the Kubernetes API server, which acts as the witness: it stores one record with the
// cluster's identity, configuration and spent allowances.
type store struct {
	record     []byte
	version    int
	knownSpend knownSpend // the minimum counts that the record must contain

	down      bool
	contended bool          // every compare-and-swap loses against another writer
	slow      time.Duration // maximum additional latency in each direction
}

var errUnreachable = errors.New("the API server does not answer")

// pods returns the names of the machines on which a process may be running, as the API server lists
// them. A crashed process stays listed for a while.
func (w *world) pods() (names []string) {
	for _, p := range slices.Concat(w.running, w.undetectedCrashes) {
		if !slices.Contains(names, p.Name) {
			names = append(names, p.Name)
		}
	}
	return names
}

// reachesStore reports whether the process can reach the API server. In a partition, the API server
// is on the side that is not in faults.side.
func (p *process) reachesStore() bool {
	w := p.w
	return !w.store.down && (w.faults.side>>p.ID&1 == 0 || !w.faults.hidesStore)
}

// afterLatency runs do after the one-way latency to the API server.
func (p *process) afterLatency(do func()) {
	p.w.after(time.Duration(delay+p.Rand.Int64N(int64(p.w.store.slow)+1)), do)
}

// respond delivers a response of the API server to the agent, waiting first if the process is
// paused.
func (p *process) respond(give func(now int64)) {
	p.afterLatency(func() {
		switch {
		case p.process != p:
		case p.Paused > 0:
			p.w.after(time.Duration(beat), func() { p.respond(give) })
		default:
			give(p.Reading())
		}
	})
}

func (s agentHost) ReadWitness(pods bool) {
	p, w := s.p, s.p.w
	p.afterLatency(func() {
		observed := lineage.WitnessState{Version: strconv.Itoa(w.store.version), Record: w.store.record}
		p.afterLatency(func() {
			var err error
			if !p.reachesStore() {
				observed, err = lineage.WitnessState{}, errUnreachable
			} else if pods {
				observed.Pods = w.pods()
			}
			p.respond(func(now int64) { p.agent.OnRead(now, observed, err) })
		})
	})
}

// SwapWitness performs a compare-and-swap of the witness record. The swap may take effect even if
// the process has ended, or receives an error.
func (s agentHost) SwapWitness(version string, record []byte) {
	p, w := s.p, s.p.w
	// A process that has no core yet is founding a new cluster. The record that it writes keeps the
	// spent counts of the previous record.
	covers := w.store.knownSpend
	if p.Up {
		covers = p.sentKnownSpend()
	}
	p.afterLatency(func() {
		err := errUnreachable
		if p.reachesStore() {
			err = w.store.swap(version, record, covers)
		}
		p.swapped = err == nil
		p.afterLatency(func() {
			if !p.reachesStore() {
				err = errUnreachable
			}
			p.respond(func(now int64) { p.agent.OnSwapped(now, err) })
		})
	})
}

// sentKnownSpend returns a lower bound on the spent units in the witness record that the agent is
// writing. The agent built that record before its latest read, so the bound is zero if the API
// server is slow or the network had a recent fault.
func (p *process) sentKnownSpend() knownSpend {
	if p.w.store.slow > 0 || p.w.Now-p.w.disturbedAt < 2*p.w.lag() {
		return knownSpend{}
	}
	return p.knownSpend
}

func (s *store) swap(version string, record []byte, covers knownSpend) error {
	if s.contended || version != strconv.Itoa(s.version) {
		return lineage.ErrChanged
	}
	if !slices.Equal(record, s.record) {
		s.record, s.knownSpend = record, covers
		s.version++
	}
	return nil
}

// saveLast writes the final spent counts to the simulated API server when a process stops, after
// its last request.
func (p *process) saveLast() {
	w := p.w
	if record := p.agent.Record(p.Reading()); record != nil && p.reachesStore() {
		covers := p.knownSpend
		if p.knownSpend.lineage == p.lineage && p.stopping.from-w.disturbedAt > w.lag() && len(w.running) == 1 {
			covers.spent = p.lineage.spent // a clean scale to zero must lose no counts
		}
		_ = w.store.swap(strconv.Itoa(w.store.version), record, covers) // the swap uses the current version
	}
}
