package replication

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/subak-io/subak/internal/keylimit/table"
)

func TestAnUpdatedRankingEqualsOneComputedFromNothing(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var all, set []*peer
	for i := range 20 {
		all = append(all, &peer{hash: hashOf(fmt.Sprint("n", i))})
	}
	r := ranking{top: make([][2]*peer, 64)}
	for step := range 500 {
		changes := 1 + random.IntN(1+step%len(all))
		set = slices.DeleteFunc(slices.Clone(all), func(p *peer) bool {
			return slices.Contains(set, p) == (random.IntN(len(all)) < changes) || step%50 == 0
		})
		r.update(set)
		for slot, got := range r.top {
			if first, second := topTwo(slot, set); got != [2]*peer{first, second} {
				t.Fatalf("step %d, slot %d of %d peers: the ranking differs", step, slot, len(set))
			}
		}
	}
}

func TestTheNextSlotOfASetSkipsTheExceptions(t *testing.T) {
	var set, except slotSet
	for _, slot := range []int{0, 63, 64, 70, 700, table.Slots - 1} {
		set.add(slot)
	}
	except.add(64)
	for from, want := range map[int]int{0: 0, 1: 63, 63: 63, 64: 70, 71: 700, 701: table.Slots - 1, table.Slots: table.Slots} {
		if got := set.next(from, &except); got != want {
			t.Errorf("from %d: got %d, want %d", from, got, want)
		}
	}
}
