package mixed

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/subak-io/subak/internal/cluster/lineage"
)

// store stands in for the API server of Kubernetes.
type store struct {
	record     []byte
	version    int
	knownSpend knownSpend // what the record must cover

	down      bool
	contended bool          // every swap loses against another writer
	slow      time.Duration // a request takes up to this much longer, each way
}

var errUnreachable = errors.New("the API server does not answer")

// pods returns the machines on which a process may run. A crash is noticed late.
func (w *world) pods() (names []string) {
	for _, p := range slices.Concat(w.running, w.undetectedCrashes) {
		if !slices.Contains(names, p.Name) {
			names = append(names, p.Name)
		}
	}
	return names
}

// reachesStore reports whether the API server answers. It is on the unmarked side of a partition.
func (p *process) reachesStore() bool {
	w := p.w
	return !w.store.down && (w.faults.side>>p.ID&1 == 0 || !w.faults.hidesStore)
}

// afterLatency runs do after the time that a request or its answer takes.
func (p *process) afterLatency(do func()) {
	p.w.after(time.Duration(delay+p.Rand.Int64N(int64(p.w.store.slow)+1)), do)
}

// respond gives the agent an answer as soon as the process can take it.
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

// SwapWitness may take effect although its process has ended, or its answer is an error.
func (s agentHost) SwapWitness(version string, record []byte) {
	p, w := s.p, s.p.w
	covers := w.store.knownSpend // a founding record keeps the counts that it replaces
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

// sentKnownSpend is what a record covers that the agent made before its last look.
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

// saveLast saves the record after the last request.
func (p *process) saveLast() {
	w := p.w
	if record := p.agent.Record(p.Reading()); record != nil && p.reachesStore() {
		covers := p.knownSpend
		if p.knownSpend.lineage == p.lineage && p.stopping.from-w.disturbedAt > w.lag() && len(w.running) == 1 {
			covers.spent = p.lineage.spent // a clean scale to zero loses nothing
		}
		_ = w.store.swap(strconv.Itoa(w.store.version), record, covers) // the version is the present one
	}
}
