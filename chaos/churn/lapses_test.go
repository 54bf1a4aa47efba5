package churn

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/core"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
)

// alternate makes a host sick and well in turn, until the returned function is called.
func (w *world) alternate(sickFor, wellFor time.Duration, setSick func(bool)) (heal func()) {
	recovered := false
	var turn func(sick bool)
	turn = func(sick bool) {
		if sick && recovered {
			return
		}
		setSick(sick)
		next := wellFor
		if sick {
			next = sickFor
		}
		w.At(w.Now+int64(next), engine.Custom, func() { turn(!sick) })
	}
	turn(true)
	return func() { recovered = true }
}

func (w *world) deafens(h *engine.Host) func(bool) {
	return func(sick bool) { w.Net.Cut = func(_, to int) bool { return sick && w.Hosts[to] == h } }
}

func (w *world) isolates(h *engine.Host) func(bool) {
	return func(sick bool) {
		w.Net.Cut = func(from, to int) bool { return sick && (w.Hosts[from] == h || w.Hosts[to] == h) }
	}
}

func (*world) crashes(h *engine.Host) func(bool) {
	return func(sick bool) {
		if sick {
			h.Kill()
		} else {
			h.Start(false)
		}
	}
}

func TestRuleIgnoreLapsing_ASickMemberDelaysAtMostOneJoin(t *testing.T) {
	const ms, joinTime = time.Millisecond, 5 * time.Second
	for _, tc := range []struct {
		name             string
		sickness         func(*world, *engine.Host) func(bool)
		sickFor, wellFor time.Duration
	}{
		{"it receives nothing", (*world).deafens, 12 * time.Second, 120 * ms},
		{"it is cut off", (*world).isolates, 6 * time.Second, 500 * ms},
		{"it is cut off for almost a lease", (*world).isolates, 9500 * ms, 2 * time.Second},
		{"it is well for seconds", (*world).isolates, 5 * time.Second, 4 * time.Second},
		{"it crashes", (*world).crashes, 400 * ms, 150 * ms},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := started(t, 5)
			sick := w.Hosts[2]
			heal := w.alternate(tc.sickFor, tc.wellFor, tc.sickness(w, sick))
			w.Run(13 * time.Second)
			delayed := 0
			for range 5 {
				began, joiner := w.Now, w.add(1)[0]
				if !w.runUntil(tc.sickFor+crashRemoval+joinTime, func() bool { return joiner.Share("b0") > 0 }) {
					w.Fail("capacity", "a node has not joined\n%s", w)
				}
				if w.Now-began > int64(2*joinTime) {
					delayed++
				}
				w.Run(7 * time.Second)
			}
			if delayed > 1 {
				w.Fail("capacity", "%d of 5 joins were delayed\n%s", delayed, w)
			}
			heal()
			w.requireFullCluster(tc.sickFor + crashRemoval)
		})
	}
}

func TestRuleIgnoreLapsing_AMemberStaysIfItDelaysNothingOrLapsesOnce(t *testing.T) {
	w := started(t, 5)
	sick := w.Hosts[2]
	heal := w.alternate(4*time.Second, time.Second, w.isolates(sick))
	w.Run(3 * removeAfter)
	heal()
	w.Run(2 * removeAfter)

	w.isolates(sick)(true)
	w.add(1)
	w.Run(5 * time.Second)
	w.isolates(sick)(false)
	w.requireFullCluster(5 * time.Second)
	if len(w.declared) > 0 {
		t.Errorf("a node was removed\n%s", w)
	}
}

// lapseTwice cuts a host off twice, for long enough that it notices.
func (w *world) lapseTwice(h *engine.Host) {
	for range 2 {
		w.isolates(h)(true)
		w.Run(3500 * time.Millisecond)
		w.isolates(h)(false)
		w.Run(1500 * time.Millisecond)
	}
}

func TestANodeThatFindsNoRoomGetsNoLapsingMemberRemoved(t *testing.T) {
	w := started(t, 5)
	w.mustEdit(t, w.Hosts[0], core.Change{}, func(d *epoch.Document) {
		full := *d.Auto
		full.MaxNodes, d.Auto = 5, &full
	})
	w.expect(t, "the change", 5*time.Second, w.settled)
	w.add(1)
	w.Run(removeAfter)
	w.lapseTwice(w.Hosts[2])
	w.Run(2 * removeAfter)
	if len(w.declared) > 0 {
		t.Errorf("a node was removed\n%s", w)
	}
}

func TestANodeThatWaitsForATrialGetsNoLapsingMemberRemoved(t *testing.T) {
	w := started(t, 5)
	w.mustEdit(t, w.Hosts[0], core.Change{Canary: w.Hosts[1].Name}, setLimit(15000))
	w.add(1)
	w.Run(removeAfter)
	w.lapseTwice(w.Hosts[2])
	w.Run(2 * removeAfter)
	if h := w.Hosts[0]; len(w.declared) > 0 || h.Core.Progress(h.Reading()).Canary == "" {
		t.Errorf("a node was removed, or the trial has ended\n%s", w)
	}
}

func TestAMemberThatHasRecoveredFromItsLapsesDelaysNoChange(t *testing.T) {
	const recovered = 2
	// Its acknowledgements reach one member long before the others.
	delay := func(i, j int) int64 {
		if i != 0 && j != 0 && (i == recovered) != (j == recovered) {
			return 80e6
		}
		return 1e6
	}
	for name, change := range map[string]func(*world) error{
		"a limit":      func(w *world) error { return w.edit(w.Hosts[1], core.Change{}, setLimit(15000)) },
		"a join":       func(w *world) error { w.add(1); return nil },
		"its own stop": func(w *world) error { w.stop(w.Hosts[recovered]); return nil },
	} {
		for seed := range uint64(8) {
			s := setup(seed, 5)
			s.Delay = engine.Matrix(5, delay)
			w := newWorld(s)
			w.Run(10 * time.Second)
			w.lapseTwice(w.Hosts[recovered])
			w.Run(time.Duration(seed) * 17 * time.Millisecond)
			if err := change(w); err != nil {
				t.Fatal(err)
			}
			if !w.runUntil(6*time.Second, w.settled) || len(w.declared) > 0 {
				t.Fatalf("%s, seed %d: the change has not finished with that member (violation: %v)\n%s", name, seed, w.Err(), w)
			}
		}
	}
}
