package churn

import (
	"slices"
	"testing"
	"time"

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

func TestRuleIgnoreLapsing_ASickMemberDelaysOnlyTheFirstJoin(t *testing.T) {
	const ms = time.Millisecond
	for _, tc := range []struct {
		name             string
		sickness         func(*world, *engine.Host) func(bool)
		sickFor, wellFor time.Duration
	}{
		{"it receives nothing", (*world).deafens, 12 * time.Second, 120 * ms},
		{"it is cut off", (*world).isolates, 6 * time.Second, 500 * ms},
		{"it is well for seconds", (*world).isolates, 5 * time.Second, 4 * time.Second},
		{"it crashes", (*world).crashes, 400 * ms, time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := started(t, 5)
			sick := w.Hosts[2]
			heal := w.alternate(tc.sickFor, tc.wellFor, tc.sickness(w, sick))
			othersSettled := func() bool {
				return w.isFullCluster(slices.DeleteFunc(w.running(), func(h *engine.Host) bool { return h == sick }))
			}
			w.Run(13 * time.Second)
			toNotice := 2 * (tc.sickFor + tc.wellFor) // the joining node must see the repetition too
			for _, within := range []time.Duration{toNotice + crashRemoval, 5 * time.Second, 5 * time.Second} {
				w.add(1)
				if !w.runUntil(within, othersSettled) {
					w.Fail("capacity", "the steady nodes do not have the budget after %v\n%s", within, w)
				}
				if w.runUntil(removeAfter, func() bool { return !othersSettled() }) {
					w.Fail("capacity", "the sick node has joined again\n%s", w)
				}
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
