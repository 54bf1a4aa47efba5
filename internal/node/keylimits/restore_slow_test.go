//go:build slow

package keylimits

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/model/api"
)

func TestARestoreIntoALiveClusterRollsNothingBack(t *testing.T) {
	for name, edit := range map[string]func(*policy.Limit){
		"window":  func(l *policy.Limit) { l.Default.Amounts[0].Period = 1000 * time.Hour },
		"sliding": func(l *policy.Limit) { l.Sliding, l.Default.Amounts[0].Period = true, 1000*time.Hour },
		"bucket":  asSlowBucket,
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				edit(&w.limits[0])
				w.limits[0].Ban = time.Second
				live := w.bootstrap("a", "b", "c")
				for _, key := range []string{"kept", "reset", "reset and used", "refunded", "refunded twice"} {
					live[0].send(key, perHour)
				}
				live[0].refund("refunded twice", 2)
				live[0].block("unblocked", month)
				live[0].block("shortened", month)
				live[0].change(api.KeyBlock, api.KeyRequest{Key: "unset"})
				restore := w.save(live...)

				for _, key := range []string{"reset", "reset and used", "unblocked"} {
					live[1].reset(key)
				}
				live[1].send("reset and used", 3)
				live[1].refund("refunded", 5)
				live[1].refund("refunded twice", 5)
				live[1].block("shortened", time.Minute)
				live[1].change(api.KeyUnset, api.KeyRequest{Key: "unset"})
				time.Sleep(5 * time.Minute)
				restore(live...)

				if live[2].blocks("unset") {
					t.Error("the operator's block is back")
				}
				for key, want := range map[string]int{
					"kept": 0, "reset": perHour, "reset and used": perHour - 3, "refunded": 5, "refunded twice": 7, "unblocked": perHour, "shortened": perHour,
				} {
					w.spend("after the restore", live, key, want)
				}
			})
		})
	}
}

func TestBansAndTimedBlocksHoldUnderAnotherSecret(t *testing.T) {
	edits := map[string]func(*policy.Limit){
		"amount": func(*policy.Limit) {},
		"slots only": func(l *policy.Limit) {
			l.Default.Amounts = nil
			l.Concurrent = 5
			l.Ban = 0
		},
	}
	for _, how := range []string{"restore", "merge"} {
		for name, edit := range edits {
			t.Run(how+"/"+name, func(t *testing.T) {
				inWorld(t, func(w *world) {
					w.limits[0].Ban = 2 * time.Hour
					edit(&w.limits[0])
					live, other := w.bootstrap("a", "b", "c"), w.bootstrap("old")
					for _, key := range []string{"blocked", "reset", "shortened", "forgiven"} {
						other[0].block(key, month)
					}
					other[0].send("banned", perHour+1)
					live[0].send("first", 1)
					live[0].block("own", month)
					restore := w.save(other...)
					if how == "restore" {
						restore(live...)
					} else {
						live = slices.Concat(live, other)
						w.join(live...)
					}
					for _, key := range []string{"blocked", "own"} {
						w.expectBan(live, key, month)
					}
					w.expectBan(live, "banned", w.limits[0].Ban)
					w.expectBan(live, "first", 0)

					live[1].reset("reset")
					live[1].block("shortened", time.Hour)
					live[1].change(api.KeyReset, api.KeyRequest{Key: "forgiven"})
					w.expectBan(live, "reset", 0)
					w.expectBan(live, "shortened", time.Hour)
					w.expectBan(live, "forgiven", 0)
				})
			})
		}
	}
}
