package overview

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/base/observe"
)

func TestAPositionSurvivesItsTextAndNoOtherTextIsOne(t *testing.T) {
	for _, want := range []Position{{KeyLimits, "a.b", 0}, {RateLimitRules, "", 20_000}} {
		if got, ok := ParsePosition(want.String()); got != want || !ok {
			t.Errorf("got %v, %v, want %v", got, ok, want)
		}
	}
	for _, text := range []string{"web", "2.0", "x.0.web", "2.-1.web", "2.0." + strings.Repeat("w", 300)} {
		if got, ok := ParsePosition(text); ok {
			t.Errorf("%q is the position %v", text, got)
		}
	}
}

func TestAPageHasTheFirstPositionsInFullAndPointsToTheRest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		// Each node has its own match at every position, and sends the first of its rows.
		var reports []MatchReport
		var sizes []int
		for _, match := range []string{"a", "b", "c"}[:rapid.IntRange(1, 3).Draw(t, "nodes")] {
			size := rapid.SampledFrom([]int{0, 1, 20, MatchRowsMax, MatchRowsMax + 7}).Draw(t, "rules")
			report := MatchReport{More: max(size-MatchRowsMax, 0)}
			for i := range size - report.More {
				report.Rows = append(report.Rows, NewMatchRow(Position{ListenerRules, "web", i}, observe.Rule{Match: match}, 1))
			}
			reports, sizes = append(reports, report), append(sizes, size)
		}
		page := MatchesOf(reports, nil)
		last, _ := ParsePosition(page.Next)
		var shown, left int
		for _, size := range sizes {
			if page.Next != "" && size > last.Index+1 {
				left += size - last.Index - 1
				size = last.Index + 1
			}
			shown += size
		}
		if len(page.Rows) != shown || shown >= MatchRowsMax+len(sizes) || page.More > left || (page.More == 0) != (left == 0) {
			t.Fatalf("got %d rows and %d more after %q, want %d and up to %d", len(page.Rows), page.More, page.Next, shown, left)
		}
		if most := slices.Max(sizes) - last.Index - 1; left > 0 && page.More < most {
			t.Fatalf("got %d more, but one node alone has %d", page.More, most)
		}
	})
}

func TestThePageNotesWhatItsFiguresLack(t *testing.T) {
	for _, c := range []struct {
		delegating []Position
		missing    []string
		want       []string
	}{
		{nil, nil, nil},
		{nil, []string{"n3"}, []string{"lack n3"}},
		{[]Position{{Source: EnvoyRules, Name: "mesh"}}, nil, []string{"of envoy frontend mesh without asking"}},
		{[]Position{{Source: ListenerRules, Name: "web"}}, nil, []string{"of listener web without asking", "repeat a key's refusal"}},
	} {
		report := MatchReport{Delegating: c.delegating}
		if got := MatchesOf([]MatchReport{report, report}, c.missing).Notes; !slices.EqualFunc(got, c.want, strings.Contains) {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
