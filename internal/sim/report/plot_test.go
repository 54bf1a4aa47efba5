package report

import (
	"encoding/xml"
	"errors"
	"io"
	"math"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

const hostile = "<script>\"x\"&\x1b[2J|*"

func TestAnAxisHasRoundTicks(t *testing.T) {
	for want, s := range map[string]scale{
		"0 50 100 150 200 250 300": newScale(Axis{}, []float64{0, 299}),
		"50 100 200 500":           newScale(Axis{Log: true}, []float64{45, 700}),
		"50 55 60 65":              newScale(Axis{Log: true}, []float64{50, 66}),
		"0% 20% 40% 60% 80% 100%":  newScale(Axis{Max: 100, Format: Unit("%")}, []float64{500}),
		"a b":                      newScale(Axis{Names: []string{"a", "b"}}, nil),
	} {
		var labels []string
		for _, tick := range s.ticks(6.5) {
			labels = append(labels, tick.label)
		}
		if got := strings.Join(labels, " "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestALineJoinsLevelStepsAndKeepsEveryPeak(t *testing.T) {
	got := path([]Point{{0, 5}, {1, 5}, {2, 5}, {2.1, 0.2}, {3, 5}, {9, 5}, {4, 5}})
	if want := `<path d="M0 5l2 0 0.1 -4.8 0.9 4.8 6 0 -5 0 "/>`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestBarsOfOneNameStandSideBySide(t *testing.T) {
	c := canvas{x: newScale(Axis{Names: []string{"a"}}, nil), y: newScale(Axis{Max: 100}, nil)}
	c.x.to, c.y.from = 60, 200
	all := []Series{{Name: "real", Style: Bars}, {Style: Line}, {Name: "simulated", Style: Bars}}
	got := c.bar(all, 0, Point{0, 25}) + c.bar(all, 2, Point{0, 100})
	if want := `<path d="M10 200H30V150H10z"><title>real 25</title></path><path d="M30 200H50V0H30z"><title>simulated 100</title></path>`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAPlotIsWellFormedWhateverItsNamesAndNumbers(t *testing.T) {
	number := rapid.OneOf(rapid.Float64Range(-1e12, 1e12), rapid.SampledFrom([]float64{0, math.NaN(), math.Inf(1), math.Inf(-1)}))
	axis := rapid.SampledFrom([]Axis{{}, {Log: true, Title: hostile}, {Max: 10}, {Max: math.Inf(1)}, {Names: []string{hostile, "b"}}})
	rapid.Check(t, func(t *rapid.T) {
		p := Plot{Title: hostile, X: axis.Draw(t, "x"), Y: axis.Draw(t, "y"), Spans: []Span{{hostile, 1, 2, Red}, {hostile, 1, 1, Grey}}}
		for _, style := range []Style{Line, Area, Dots, Bars} {
			s := Series{Name: hostile, Style: style}
			for range rapid.IntRange(0, 3).Draw(t, "points") {
				s.Points = append(s.Points, Point{number.Draw(t, "x"), number.Draw(t, "y")})
			}
			p.Series = append(p.Series, s)
		}
		for d := xml.NewDecoder(strings.NewReader(p.SVG())); ; {
			token, err := d.Token()
			if errors.Is(err, io.EOF) {
				return
			} else if err != nil {
				t.Fatal(err)
			}
			element, _ := token.(xml.StartElement)
			for _, a := range element.Attr {
				if strings.Contains(a.Value, "NaN") || strings.Contains(a.Value, "Inf") {
					t.Fatalf("%s has %s=%q", element.Name.Local, a.Name.Local, a.Value)
				}
			}
		}
	})
}

func TestADocumentIsWrittenInEachForm(t *testing.T) {
	d := Document{Title: "T", Sections: []Section{
		{Title: "one", Note: "a|b", Table: Table{{"", "n"}, {"x", "10"}}},
		{Title: "two", Minor: true, Claims: []Claim{AtMost("c", 2, 1)}},
		{Title: hostile, Note: hostile, PageOnly: true, Folded: true, Table: Table{{hostile}}, Plots: []Plot{{Title: hostile}}},
	}}
	var text, markdown, page strings.Builder
	if err := errors.Join(d.Text(&text), d.Markdown(&markdown), d.HTML(&page)); err != nil {
		t.Fatal(err)
	}
	if want := "one\na|b\n\n      n\n  x  10\n\ntwo\n  BROKEN  c  2.000  at most 1\n"; text.String() != want {
		t.Errorf("got %q, want %q", &text, want)
	}
	if want := "# T\n\n## one\n\na\\|b\n\n|  | n |\n| --- | --- |\n| x | 10 |\n\n### two\n\n" +
		"| claim | measured | bound |  |\n| --- | --- | --- | --- |\n| c | 2.000 | at most 1 | BROKEN |\n"; markdown.String() != want {
		t.Errorf("got %q, want %q", &markdown, want)
	}
	for part, want := range map[string]int{"<script": 0, "<svg": 1, "<table": 3, "<details>": 1, "</details>": 1, ">BROKEN<": 1} {
		if got := strings.Count(page.String(), part); got != want {
			t.Errorf("the page has %s %d times, want %d", part, got, want)
		}
	}
}
