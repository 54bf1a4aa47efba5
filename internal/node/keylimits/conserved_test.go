package keylimits

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

func (w *world) conserve() {
	w.limits[0].Burst, w.limits[0].Conserved = perHour, true
}

func (n *node) idleAfter(d time.Duration) *api.IdleParts {
	n.alarmsAfter(d)
	c, _ := n.Status()
	return c.Conserved
}

func TestTheStatusNamesTheNodesWhosePartIsIdle(t *testing.T) {
	inWorld(t, func(w *world) {
		w.conserve()
		a, b, _ := w.startAll()
		time.Sleep(5 * time.Second) // until the nodes know that they have all counts
		a.cut.Store(true)
		if idle := b.idleAfter(3 * time.Second); idle != nil {
			t.Errorf("a short break is reported: %+v", idle)
		}
		idle := b.idleAfter(7 * time.Second)
		if idle == nil || !slices.Equal(idle.Nodes, []string{"a"}) || !slices.Equal(idle.Limits, []string{"api"}) || int(100*idle.Part) != 33 {
			t.Errorf("the majority reports %+v", idle)
		}
		if got := a.send("ada", perHour) + b.send("ada", perHour); got > perHour || got < perHour-2 || a.Keys.Unready() != "" {
			t.Errorf("both sides admit %d of a burst of %d, and the minority says %q", got, perHour, a.Keys.Unready())
		}
		a.cut.Store(false)
		if idle := b.idleAfter(3 * time.Second); idle != nil {
			t.Errorf("%+v lasts", idle)
		}
	})
}

func TestANodeThatStartsAloneNamesOnlyTheOthers(t *testing.T) {
	inWorld(t, func(w *world) {
		w.conserve()
		a := w.start(Deps{Name: "a"})
		if idle := a.idleAfter(10 * time.Second); idle == nil || idle.Part != 1 || !slices.Equal(idle.Nodes, []string{"b", "c"}) || a.Keys.Unready() == "" {
			t.Errorf("it reports %+v, and says %q", idle, a.Keys.Unready())
		}
	})
}

func TestANodeWithoutAPartIsNotReady(t *testing.T) {
	inWorld(t, func(w *world) {
		w.conserve()
		a, _, _ := w.startAll()
		fenced := w.setting()
		fenced.Parts = nil
		a.Apply(fenced)
		if got := a.send("ada", 1); got > 0 || a.Keys.Unready() == "" || a.ServesAlone() {
			t.Errorf("it admits %d, and says %q", got, a.Keys.Unready())
		}
		a.Apply(w.setting())
		if got := a.send("ada", 1); got == 0 || a.Keys.Unready() != "" {
			t.Errorf("with its part, it admits %d, and says %q", got, a.Keys.Unready())
		}
	})
}

func TestANodeWithOnlyTheLimitAPIServesWithoutAMajority(t *testing.T) {
	inWorld(t, func(w *world) {
		a, _, _ := w.startAll()
		stated := w.setting()
		stated.Limits, stated.Stated = nil, true
		a.Apply(stated)
		a.cut.Store(true)
		time.Sleep(5 * time.Second)
		if !a.ServesAlone() {
			t.Errorf("it does not, and says %q", a.Keys.Unready())
		}
	})
}
