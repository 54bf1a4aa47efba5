package render

import (
	"encoding/json"
	"encoding/xml"
	"math"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"
	"pgregory.net/rapid"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
)

// hostile returns strings that could break the report's markup if they appeared in a node name or a
// log.
func hostile() []string {
	all := []string{
		`<script>alert(1)</script>`, `"><img src=x onerror=alert(1)>`, `</text></svg><script>x</script>`,
		`' style="d" d="M0,0" x="5`, "]]>&amp;&#0;<!--", "a\x00b\x1b[31mred\x07\r\n\tc", "\u202egnp.exe\u2066", "\xff\xfe broken",
		"javascript:alert(1)", "{{.}}", strings.Repeat("W", 3000), "", "日本語 ελληνικά 🌊",
	}
	if !tier.Full() {
		return []string{all[1], all[2], all[5] + all[6]}
	}
	return all
}

func spoilt(name string) (evidence.Outcome, About) {
	o := outcome(synthetic("x", evidence.Subak, 2, 12*time.Second))
	r := &o.Run
	r.Scenario = name
	r.Title = name
	r.Why = name
	r.Variant = evidence.Variant(name)
	r.Version = name
	r.Topology = name
	for i := range r.Nodes {
		r.Nodes[i] = name
	}
	r.Classes = []string{name, name}
	r.Phases[1].Name, r.Load.Phases[1] = name, name
	r.Bands[0].Kind, r.Bands[0].Label = name, name
	r.Events[0].Kind, r.Events[0].Text = name, name
	r.Network = map[string]int64{name: 1}
	for i := range o.Verdicts {
		o.Verdicts[i] = report.Claim{Claim: name, Measured: name, Bound: name}
	}
	o.Simulated = simulated(name).Simulated
	return o, About{Machine: name, Command: name}
}

// elements calls with for every HTML element of the page.
func elements(t testing.TB, page string, with func(*html.Node)) {
	t.Helper()
	root, err := html.Parse(strings.NewReader(page))
	if err != nil {
		t.Fatal(err)
	}
	for n := range root.Descendants() {
		if n.Type == html.ElementNode {
			with(n)
		}
	}
}

func TestThePageRunsNothingAndLoadsNothingWhateverNamesAre(t *testing.T) {
	const known = " html head meta title style body h1 h2 h3 p div table tbody tr th td svg g path text details summary "
	for _, name := range hostile() {
		a, about := spoilt(name)
		b, c := outcome(synthetic(name, evidence.Naive, 1, 12*time.Second)), evidence.Outcome{}
		b.Run.Scenario, c.Run.Scenario = a.Run.Scenario, name+"!" // c is another scenario with a very similar name
		text := page(t, []evidence.Outcome{a, b, c}, about)
		elements(t, text, func(n *html.Node) {
			if !strings.Contains(known, " "+n.Data+" ") {
				t.Errorf("%q: element %s", name, n.Data)
			}
			for _, at := range n.Attr {
				switch {
				case strings.HasPrefix(at.Key, "on"), at.Key == "src", at.Key == "style", at.Key == "href":
					t.Errorf("%q: attribute %s=%q of %s", name, at.Key, at.Val, n.Data)
				}
			}
		})
		for _, never := range []string{"url(", "@import", "<script", "\x00", "\x1b", "\u202e"} {
			if strings.Contains(text, never) {
				t.Errorf("%q: the page has %q", name, never)
			}
		}
	}
}

func TestOddEvidenceIsShownAndDoesNotStopTheReport(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		o := outcome(synthetic("x", rapid.SampledFrom([]evidence.Variant{"", evidence.Subak, evidence.Naive}).Draw(t, "variant"), 2, 6*time.Second))
		r := &o.Run
		cut := func(name string, n int) int { return rapid.IntRange(0, n).Draw(t, name) }
		r.Nodes, r.Classes, r.Weights = r.Nodes[:cut("nodes", 2)], r.Classes[:cut("classes", 2)], r.Weights[:cut("weights", 2)]
		r.Series = r.Series[:cut("series", 2)]
		for i := range r.Series {
			s := &r.Series[i]
			s.Up, s.Share = s.Up[:cut("up", 60)], s.Share[:cut("share", 60)]
			s.Offered, s.GossipSent, s.CPU = s.Offered[:cut("offered", 2)], s.GossipSent[:cut("gossip", 60)], s.CPU[:cut("cpu", 1)]
			if len(s.Share) > 0 {
				s.Share[0] = rapid.SampledFrom([]float64{math.NaN(), math.Inf(1), -5, 1e300}).Draw(t, "odd")
			}
		}
		r.Load.Streams, r.Phases = r.Load.Streams[:cut("streams", 4)], r.Phases[:cut("phases", 3)]
		r.Origin.Arrivals = r.Origin.Arrivals[:cut("arrivals", 2)]
		r.Bands[0].Nodes, r.Events[0].Node = []int{-1, 99}, 77
		r.Bin = rapid.SampledFrom([]time.Duration{0, -1, 1, 100 * time.Millisecond, time.Hour}).Draw(t, "bin")
		r.Limit = rapid.SampledFrom([]int64{0, -7, 1100, math.MaxInt64}).Draw(t, "limit")
		r.Length = rapid.SampledFrom([]time.Duration{0, -time.Hour, 6 * time.Second, math.MaxInt64}).Draw(t, "length")
		all := []evidence.Outcome{o, {}}
		if table, summary := forms(t, all, About{}); strings.Contains(page(t, all, About{})+table+summary, "NaN") {
			t.Fatal("NaN is shown")
		}
	})
}

// someOutcomes returns the outcomes of several runs with n nodes, or of one small run below the full tier.
func someOutcomes(n int) []evidence.Outcome {
	if !tier.Full() {
		return campaign(2, 12*time.Second)[:1]
	}
	return campaign(n, 20*time.Second)
}

func TestTheSameOutcomesGiveTheSameBytes(t *testing.T) {
	all := func() []evidence.Outcome { return append(someOutcomes(4), simulated("five")) }
	if first := page(t, all(), someAbout); first != page(t, all(), someAbout) {
		t.Error("two pages of the same outcomes differ")
	}
}

func TestARunOfManyPlacesStaysSmall(t *testing.T) {
	size := func(outcomes []evidence.Outcome) int { return len(page(t, outcomes, About{})) }
	o := outcome(synthetic("x", evidence.Subak, 22, 150*time.Second))
	grew := size([]evidence.Outcome{o}) - size(nil)
	if most := 6_000_000 / 35; grew > most {
		t.Errorf("a run of 22 places takes %d bytes, 35 such are to fit in 6 MB: %d each", grew, most)
	}
}

func TestTheVerdictCountsEveryExpectation(t *testing.T) {
	page := page(t, campaign(5, 60*time.Second), someAbout)
	for _, want := range []string{"7 of 8 expectations met, 1 FAILED", "Failed in flood.", "v0.4.0-12-gabcdef0", "30 November 2026, 20:00 UTC", "make testbed"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not say %q", want)
		}
	}
	if kept, broken := strings.Count(page, `class="kept"`), strings.Count(page, `class="BROKEN"`); kept != 7 || broken != 1 {
		t.Errorf("%d kept and %d broken claims on the page, want 7 and 1", kept, broken)
	}
	for _, c := range []struct {
		verdicts []report.Claim
		want     string
	}{
		{nil, "No expectations"},
		{[]report.Claim{{Kept: true}, {Kept: true}}, "All 2 expectations met"},
		{[]report.Claim{{Kept: true}, {}}, "1 of 2 expectations met, 1 FAILED"},
	} {
		if got := Count([]evidence.Outcome{{Verdicts: c.verdicts}}).String(); got != c.want {
			t.Errorf("%v: %q", c.verdicts, got)
		}
	}
}

func TestEvidenceFromAFileIsShownAsEvidenceFromARun(t *testing.T) {
	all := someOutcomes(3)
	text, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	var again []evidence.Outcome
	if err := json.Unmarshal(text, &again); err != nil {
		t.Fatal(err)
	}
	if page(t, all, someAbout) != page(t, again, someAbout) {
		t.Error("the pages differ")
	}
}

func TestPicturesAreWellFormedWhateverNamesAre(t *testing.T) {
	for _, name := range hostile() {
		o, _ := spoilt(name)
		o.Run.Scenario = shown
		files := pictures([]evidence.Outcome{o})
		for _, p := range files {
			if err := xml.Unmarshal([]byte(p.SVG()), new(struct{})); err != nil {
				t.Errorf("%q: %v", name, err)
			}
		}
		if len(files) != 2 {
			t.Errorf("%q: %d pictures, want the origin and the reaction", name, len(files))
		}
	}
	if files := pictures([]evidence.Outcome{{}}); len(files) > 0 {
		t.Errorf("%d pictures of nothing", len(files))
	}
}
