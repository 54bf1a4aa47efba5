package chaos

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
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

func TestShrinkRespectsMaxTriesAndKeepsAFailure(t *testing.T) {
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

func TestModesAreReadByTheirNamesAndTakeTurns(t *testing.T) {
	turns := map[Mode]bool{}
	for i, m := range Modes() {
		if got, err := ParseMode(m.String()); err != nil || got != m {
			t.Errorf("mode %v is read as %v, %v", m, got, err)
		}
		turns[ModeOf(uint64(i)+1_000_000)] = true
	}
	if len(turns) != len(Modes()) {
		t.Errorf("%d modes had a turn, want %d", len(turns), len(Modes()))
	}
	if _, err := ParseMode("nonsense"); err == nil {
		t.Error("a mode of no such name is read")
	}
}

func TestCountersAreReadFromTheirTags(t *testing.T) {
	seen := struct {
		A int64 `must:"a"`
		B int64 `may:"b" only:"plain"`
		C int64 `must:"c" not:"plain,no-release"`
	}{1, 2, 3}
	want := []Counter{{"a", true, Modes()}, {"b", false, Modes()[:1]}, {"c", true, Modes()[2:]}}
	if got := Counters(seen); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := Counts(seen, seen); !slices.Equal(got, []int64{1, 2, 3, 1, 2, 3}) {
		t.Errorf("got the counts %v", got)
	}
}

func TestLogTailKeepsTheLastLines(t *testing.T) {
	var s LogTail
	for i := range maxLogLines + 5 {
		s.Add(fmt.Sprint(i))
	}
	if got := s.String(); !strings.HasPrefix(got, "... 5 lines\n5\n6\n") || !strings.HasSuffix(got, fmt.Sprintln(maxLogLines+4)) {
		t.Errorf("got %q", got)
	}
}
