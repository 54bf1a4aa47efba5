package ledger

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
)

// explorer visits every state that a small world can reach in a given number of
// moves, breadth first, so that the first violation found is a shortest one.
type explorer struct {
	w       *smallWorld
	workers int
	// maxStates bounds the states visited; the layer that reaches the bound is the last.
	maxStates int
	// One in every sample new states is checked for recovery after all faults end; 0 turns that
	// off.
	sample int
	each   func(*worldState) // if not nil, called for every new state

	seen  [64]seenPart
	known []moveCache  // by worker
	trail []parentLink // by state number, of states that were expanded
	worst *violation
	tally
}

// seenPart is one shard of the set of visited states. Sharding reduces lock contention between
// workers.
type seenPart struct {
	sync.Mutex
	keys map[key]struct{}
}

// tally holds the statistics of a search.
type tally struct {
	depth               int
	states, transitions int64
	healed              int64
	full                int64 // states in which the whole budget is enforced
	lapsed              int64 // number of time steps at which a loan expired
	activations, proofs int64
}

// parentLink records the state and the move from which a state was reached.
type parentLink struct {
	from int32 // state number, -1 for the root
	by   move
}

// queuedState is a state that waits to be expanded.
type queuedState struct {
	s      worldState
	number int32
}

// newState is a newly found state of the next search layer.
type newState struct {
	s   worldState
	how parentLink
}

type violation struct {
	law  string
	from int32
	by   move
	heal bool // the violation is a failure to recover after all faults end
}

// run explores to the given depth, or until an invariant is violated or the bound on states is
// reached. It reports whether every state within depth was visited.
func (x *explorer) run(depth int) (complete bool) {
	for i := range x.seen {
		x.seen[i].keys = map[key]struct{}{}
	}
	root := x.w.root()
	var enc encoder
	x.add(enc.key(x.w, &root))
	x.states = 1
	x.trail = append(x.trail[:0], parentLink{from: -1})
	layer := []queuedState{{root, 0}}
	x.known = make([]moveCache, x.workers)
	for x.depth = 0; x.depth < depth && len(layer) > 0; x.depth++ {
		found := x.expand(layer, x.depth+1 < depth)
		if x.worst != nil || x.states > int64(x.maxStates) {
			x.depth++
			return false
		}
		layer = layer[:0]
		for k, list := range found {
			for i := range list {
				layer = append(layer, queuedState{list[i].s, int32(len(x.trail))})
				x.trail = append(x.trail, list[i].how)
			}
			found[k] = nil
		}
	}
	return true
}

func (x *explorer) add(k key) bool {
	part := &x.seen[k[0]%64]
	part.Lock()
	defer part.Unlock()
	if _, ok := part.keys[k]; ok {
		return false
	}
	part.keys[k] = struct{}{}
	return true
}

// expand applies every move to every state of a layer and returns the new states, by worker.
func (x *explorer) expand(layer []queuedState, keep bool) [][]newState {
	found := make([][]newState, x.workers)
	tallies := make([]tally, x.workers)
	worst := make([]*violation, x.workers)
	room := (int64(x.maxStates) - x.states) / int64(x.workers)
	var all sync.WaitGroup
	for k := range x.workers {
		all.Go(func() {
			part := layer[len(layer)*k/x.workers : len(layer)*(k+1)/x.workers]
			h := worker{x: x, keep: keep, known: &x.known[k]}
			h.known.nextLayer()
			for i := range part {
				if h.worst != nil || h.states > room {
					break
				}
				h.expand(&part[i])
			}
			found[k] = h.found
			tallies[k] = h.tally
			worst[k] = h.worst
		})
	}
	all.Wait()
	for k := range tallies {
		x.tally.add(tallies[k])
		if x.worst == nil {
			x.worst = worst[k]
		}
	}
	return found
}

func (t *tally) add(o tally) {
	t.states += o.states
	t.transitions += o.transitions
	t.healed += o.healed
	t.full += o.full
	t.lapsed += o.lapsed
	t.activations += o.activations
	t.proofs += o.proofs
}

// worker holds one goroutine's state while a layer is expanded.
type worker struct {
	x     *explorer
	keep  bool
	enc   encoder
	known *moveCache
	moves []move
	found []newState
	worst *violation
	tally
}

func (h *worker) expand(at *queuedState) {
	w := h.x.w
	h.moves = w.moves(&at.s, h.moves[:0])
	for _, m := range h.moves {
		n, possible, broken := w.applyMove(&at.s, m, h.known)
		if !possible {
			continue
		}
		h.transitions++
		if broken == "" {
			broken = w.laws(&n)
		}
		if broken != "" {
			h.worst = &violation{law: broken, from: at.number, by: m}
			return
		}
		if !h.x.add(h.enc.key(w, &n)) {
			continue
		}
		h.states++
		h.note(&at.s, &n, m)
		if h.x.each != nil {
			h.x.each(&n)
		}
		if h.x.sample > 0 && h.states%int64(h.x.sample) == 0 {
			h.healed++
			if text := w.heals(n); text != "" {
				h.worst = &violation{law: text, from: at.number, by: m, heal: true}
				return
			}
		}
		if h.keep {
			h.found = append(h.found, newState{n, parentLink{at.number, m}})
		}
	}
}

// note updates the coverage counters for the transition from s to n. They show whether the search
// reaches the behaviour under test.
func (h *worker) note(s, n *worldState, m move) {
	w := h.x.w
	sum := w.sum(n)
	if sum == w.limit(n) {
		h.full++
	}
	if m.kind == tick && sum < w.sum(s) {
		h.lapsed++
	}
	if n.greatest != s.greatest {
		h.activations++
	}
	for i := range w.nodes {
		if p, q := s.actors[i], n.actors[i]; p != nil && q != nil && !p.l.incarnation.Proved() && q.l.incarnation.Proved() {
			h.proofs++
		}
	}
}

// path is the list of moves that leads to the violation.
func (x *explorer) path() []move {
	moves := []move{x.worst.by}
	for k := x.worst.from; x.trail[k].from >= 0; k = x.trail[k].from {
		moves = append(moves, x.trail[k].by)
	}
	for i, j := 0, len(moves)-1; i < j; i, j = i+1, j-1 {
		moves[i], moves[j] = moves[j], moves[i]
	}
	return moves
}

// explore searches one world and prints one result line, followed by the trace of a violation if
// there is one.
func explore(t *testing.T, w *smallWorld, depth int, x *explorer) {
	t.Helper()
	x.w = w
	start := time.Now()
	complete := x.run(depth)
	took := time.Since(start).Seconds()
	verdict := "no law broken"
	switch {
	case x.worst != nil:
		verdict = "BROKEN: " + x.worst.law
	case !complete:
		verdict += ", stopped at the bound on states"
	}
	t.Logf("world %-9s depth %2d: %8d states, %9d transitions, %9d deduplicated, %5.1f s, %6.0f states/s; %d healed, %d with the whole budget in use, %d lapses, %d activations, %d proofs: %s",
		w.name, x.depth, x.states, x.transitions, x.transitions-x.states+1, took, float64(x.states)/took,
		x.healed, x.full, x.lapsed, x.activations, x.proofs, verdict)
	if x.worst != nil {
		t.Errorf("%s after %d states\n%s", x.worst.law, x.states, w.trace(x.path()))
	}
}

// TestExploreSmallWorlds visits every state within a few moves of every small world. It is the
// short search that always runs; TestExploreLong goes deeper. Except in the full tier, it
// is two moves shorter and uses two workers.
func TestExploreSmallWorlds(t *testing.T) {
	for _, w := range smallWorlds() {
		x := &explorer{workers: 1, maxStates: 1 << 30, sample: 200}
		shallow := underRace || !tier.Full()
		if shallow {
			x.workers, w.slice = 2, w.slice-2
		}
		explore(t, w, w.slice, x)
		if x.depth == w.slice && !shallow {
			x.mustHaveSeen(t)
		}
	}
}

// mustHaveSeen fails the test if the search never reached the behaviour that the explored scenario
// is meant to test.
func (x *explorer) mustHaveSeen(t *testing.T) {
	t.Helper()
	for _, s := range []struct {
		what string
		n    int64
		need bool
	}{
		{"the whole budget in use", x.full, true},
		{"a loan that ran out", x.lapsed, true},
		{"a healed state", x.healed, true},
		{"an activation", x.activations, x.w.activates},
	} {
		if s.need && s.n == 0 {
			t.Errorf("world %s at depth %d never saw %s", x.w.name, x.depth, s.what)
		}
	}
}

// TestExploreLong runs the model checker to its full depth. The environment variable EXPLORE_WORLD
// names one world or all of them, EXPLORE_DEPTH overrides the depth, EXPLORE_STATES the maximum
// number of states (2 million take about 4 GB), and EXPLORE_WORKERS the number of workers.
func TestExploreLong(t *testing.T) {
	name := os.Getenv("EXPLORE_WORLD")
	if name == "" {
		name = "loans" // by default, run a short smoke test of the same code on two workers
	}
	maximum := envNumber(t, "EXPLORE_STATES", 2_000_000)
	found := false
	for _, w := range smallWorlds() {
		if name != w.name && name != "all" {
			continue
		}
		found = true
		depth := envNumber(t, "EXPLORE_DEPTH", w.depth)
		if os.Getenv("EXPLORE_WORLD") == "" {
			depth = w.slice - 2
		}
		explore(t, w, depth, &explorer{workers: envNumber(t, "EXPLORE_WORKERS", 2), maxStates: maximum, sample: 1000})
	}
	if !found {
		t.Errorf("EXPLORE_WORLD=%s is no small world", name)
	}
}

func envNumber(t *testing.T, name string, otherwise int) int {
	t.Helper()
	v := os.Getenv(name)
	if v == "" {
		return otherwise
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < 1 {
		t.Fatal(fmt.Errorf("%s=%s is not a positive number", name, v))
	}
	return n
}
