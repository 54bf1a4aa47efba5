package chaos

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestShrinkFindsTheFewElementsThatMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 300).Draw(t, "n")
		need := rapid.SliceOfNDistinct(rapid.IntRange(0, n-1), 1, min(n, 5), rapid.ID).Draw(t, "need")
		items := make([]int, n)
		for i := range items {
			items[i] = i
		}
		got := Shrink(items, 5000, func(list []int) bool {
			for _, x := range need {
				if !slices.Contains(list, x) {
					return false
				}
			}
			return true
		})
		slices.Sort(need)
		if !slices.Equal(got, need) {
			t.Fatalf("got %v, want %v", got, need)
		}
		if len(items) != n || items[0] != 0 || items[n-1] != n-1 {
			t.Fatal("the list given was changed")
		}
	})
}

func TestShrinkAsksNoMoreThanItMayAndKeepsAFailure(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		tries := rapid.IntRange(0, 60).Draw(t, "tries")
		bad := rapid.IntRange(0, 99).Draw(t, "bad")
		asked := 0
		got := Shrink(make99(), tries, func(list []int) bool { asked++; return slices.Contains(list, bad) })
		if asked > tries || !slices.Contains(got, bad) {
			t.Fatalf("asked %d of %d times, got %v without %d", asked, tries, got, bad)
		}
	})
}

func make99() []int {
	items := make([]int, 100)
	for i := range items {
		items[i] = i
	}
	return items
}
