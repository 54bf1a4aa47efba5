package keylimits

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestAHelloThatLacksAFeatureShowsThatItsSenderIsOutdated(t *testing.T) {
	inWorld(t, func(w *world) {
		var refused []string
		a := w.start(Deps{Name: "a", RefuseOutdated: func(peer string) { refused = append(refused, peer) }})
		for release, features := range map[string]int64{"v0.8.0": 1<<9 - 1, "v0.9.0": 1<<10 - 1, "v0.10.0": 1<<12 - 1} {
			out, announcement := wire.NewWriter(), wire.Announcement()
			announcement.Tokens = features
			(&wire.Header{From: 1}).Code(out)
			announcement.Code(out.Begin(wire.KindLeaseReport))
			(&wire.Hello{}).Code(out.Begin(wire.KindHello))
			a.receiveCounts(release, out.Take())
		}
		slices.Sort(refused)
		if !slices.Equal(refused, []string{"v0.8.0", "v0.9.0"}) {
			t.Errorf("refused: %v", refused)
		}
	})
}

// b and c stand for nodes that do not refuse each other, and that count without a.
func TestAKeyGetsItsAmountOnlyOnceWhileANodeRefusesAMember(t *testing.T) {
	inWorld(t, func(w *world) {
		a, b, _ := w.startAll()
		turns := func(isolated bool, d time.Duration, each func()) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				a.Isolate(isolated)
				each()
			}
		}
		time.Sleep(5 * time.Second)
		turns(true, 3*time.Second, func() {})
		keys := []string{"k1", "k2", "k3", "k4", "k5", "k6"}
		for _, key := range keys {
			a.expect("at the node that refuses", key, 0)
			b.expect("at the others", key, perHour*2/3)
		}
		if a.CanCount() || a.Keys.Unready() == "" {
			t.Error("the node is ready")
		}
		got := map[string]int{}
		turns(false, 5*time.Second, func() {
			for _, key := range keys {
				got[key] += a.send(key, perHour)
			}
		})
		for _, key := range keys {
			if got[key] != perHour/3 {
				t.Errorf("after the upgrade, a admits %d of %s, want the remaining %d", got[key], key, perHour/3)
			}
		}
		a.expect("a new key", "k7", perHour)
	})
}
