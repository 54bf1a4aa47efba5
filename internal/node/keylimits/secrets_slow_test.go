//go:build slow

package keylimits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

func TestRuleCountsAddUp_RestoredAndNewCountsShareOneLimit(t *testing.T) {
	for name, edit := range map[string]func(*policy.Limit){
		"window":  func(*policy.Limit) {},
		"strict":  func(l *policy.Limit) { l.Strict = true },
		"sliding": func(l *policy.Limit) { l.Sliding = true },
		"bucket":  func(l *policy.Limit) { l.Burst, l.Default.Amounts[0].Period = perHour, 1000*time.Hour },
		"dollars": func(l *policy.Limit) {
			l.Unit, l.Default.Amounts[0] = "USD", policy.Amount{Units: perHour, Calendar: calendar.Month}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				edit(&w.limits[0])
				lost, live := w.bootstrap("old")[0], w.bootstrap("a", "b", "c")
				for _, key := range []string{"both", "reset", "reset before"} {
					lost.send(key, 5)
					live[0].send(key, 3)
				}
				lost.send("spent", perHour)
				lost.change(api.KeyReset, api.KeyRequest{Key: "reset before"})
				lost.send("reset before", 2)
				lost.restoreInto(live, 20*time.Second)
				live[1].send("both", 1)
				lost.restoreInto(live, 0)
				shown, err := live[2].manager.Show(w.t.Context(), api.KeyRequest{Name: "api", Key: "both"})
				if err != nil || shown.Amounts[0].Left != perHour-9 {
					t.Errorf(objection+"show gives %+v, %v", shown.Amounts, err)
				}
				w.spend("after two restores", live, "both", perHour-9)
				w.spend("after two restores", live, "spent", 0)
				w.spend("after two restores", live, "reset before", perHour-5)
				live[0].change(api.KeyReset, api.KeyRequest{Key: "reset"})
				w.spend("after a reset", live, "reset", perHour)
			})
		})
	}
}

func TestRuleKeepSecrets_ClustersThatMergeKeepTheirCountsAndBlocks(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits = hourly(true)
		first, second := w.bootstrap("a", "b"), w.bootstrap("c", "d")
		for i, side := range [][]fullNode{first, second} {
			side[0].send("both", 4)
			side[1].change(api.KeyBlock, api.KeyRequest{Key: fmt.Sprint("thief", i)})
		}
		all := slices.Concat(first, second)
		w.join(all...)
		for _, n := range all {
			n.stop()
		}
		for i, n := range all {
			all[i] = w.startFull(Deps{Name: n.deps.Name, DataDir: n.deps.DataDir})
		}
		time.Sleep(70 * time.Second) // longer than the time for which a saved secret is kept unconditionally
		w.spend("after the merge and a restart", all, "both", perHour-8)
		for _, n := range all {
			if !n.blocks("thief0") || !n.blocks("thief1") {
				t.Errorf(objection+"a block is void at %s", n.deps.Name)
			}
		}
	})
}

func TestASecretGoesOnceItsCountsHaveEndedAndItsOverridesHaveMoved(t *testing.T) {
	inWorld(t, func(w *world) {
		w.limits[0].Default.Amounts[0].Period = time.Minute
		first, second := w.bootstrap("a")[0], w.bootstrap("b")[0]
		first.change(api.KeyBlock, api.KeyRequest{Key: "other"})
		second.send("k", 1)
		fingerprint := second.change(api.KeyBlock, api.KeyRequest{Key: "thief"}).Key.Fingerprint
		w.join(first, second)
		time.Sleep(3 * time.Minute)
		if first.secretCount() != 2 || !first.blocks("thief") {
			t.Fatal("the secret of a block was dropped")
		}
		time.Sleep(2 * time.Minute)
		if list, _ := second.manager.List("", ""); first.secretCount()+second.secretCount() != 2 || !second.blocks("thief") || len(list.Overrides) != 2 {
			t.Errorf("there are %d secrets, and the overrides %+v", first.secretCount(), list.Overrides)
		}
		first.change(api.KeyUnset, api.KeyRequest{Fingerprint: fingerprint})
		if second.blocks("thief") {
			t.Error("the former fingerprint does not lead to the block")
		}
	})
}
