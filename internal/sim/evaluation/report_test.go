package evaluation

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/topology"
)

// sampleReport runs a short evaluation of the given scenarios and methods.
func sampleReport(t *testing.T, scenarios, methods []string) *Report {
	t.Helper()
	top := topology.Cities22()
	p := &Plan{Lags: []int{1, 0}, Seeds: []uint64{1, 2}, Workers: 2}
	for _, name := range scenarios {
		s, err := contention.Find(name)
		if err != nil {
			t.Fatal(err)
		}
		p.Cases = append(p.Cases, Contended(&s, top, 1000, 60))
	}
	var err error
	if p.Methods, err = Find(methods); err != nil {
		t.Fatal(err)
	}
	rows, err := Run(t.Context(), p)
	if err != nil {
		t.Fatal(err)
	}
	r := NewReport(p, rows)
	r.Settings.Budget = "1000/s"
	return r
}

func TestAllOutputFormatsHaveTheSameFigures(t *testing.T) {
	r := sampleReport(t, []string{"S2", "S6"}, []string{"paper", "pool-first"})
	var table, markdown, text, rows bytes.Buffer
	for _, err := range []error{r.Document().Text(&table), r.Document().Markdown(&markdown), report.JSON(&text, r), r.CSV(&rows)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	var back Report
	if err := json.Unmarshal(text.Bytes(), &back); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(*r, back); diff != "" {
		t.Errorf("JSON read again (-had +read):\n%s", diff)
	}
	records, err := csv.NewReader(&rows).ReadAll()
	if err != nil || len(records) != 1+len(r.Lines)*8 {
		t.Errorf("%d records of CSV, %v, want a head and 8 for each of %d lines", len(records), err, len(r.Lines))
	}
	for _, row := range r.grid(high, 1) {
		if !strings.Contains(markdown.String(), "| "+strings.Join(row, " | ")+" |") {
			t.Errorf("Markdown lacks the row %v", row)
		}
		for _, cell := range row {
			if !strings.Contains(table.String(), cell) {
				t.Errorf("the table lacks %q", cell)
			}
		}
	}
}

type full struct{}

func (full) Write([]byte) (int, error) { return 0, errors.New("disk full") }

func TestAReportThatCannotBeWrittenSaysSo(t *testing.T) {
	r := sampleReport(t, []string{"S2"}, []string{"paper"})
	a := NewAblation(r, &Report{})
	for name, err := range map[string]error{"table": r.Document().Text(full{}), "markdown": r.Document().Markdown(full{}), "json": report.JSON(full{}, r), "csv": r.CSV(full{}), "ablation": a.Document().Text(full{})} {
		if err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// findClaim returns the first claim whose statement contains the given text.
func findClaim(t *testing.T, r *Report, text string) Claim {
	t.Helper()
	for _, c := range r.Claims {
		if strings.Contains(c.Statement, text) {
			return c
		}
	}
	t.Fatalf("no claim about %q", text)
	return Claim{}
}

// uniformReport returns a made-up report of S1 to S8 in which every method has the same results.
func uniformReport() *Report {
	r := &Report{Settings: Settings{Lags: []int{1, 0}}}
	for _, m := range []string{"paper", "no-borrowing", "lp1", "lp2", "class-first", "pool-first", "pool-revocable", "revocable", "pool-protect50"} {
		r.Methods = append(r.Methods, Name{m, m})
	}
	for _, name := range contention.Names() {
		r.Cases = append(r.Cases, Name{name, name})
		for _, m := range r.Methods {
			for lag := range 2 {
				r.Lines = append(r.Lines, Line{Case: name, Method: m.Name, Lag: lag, Classes: make([]Figures, 2)})
			}
		}
	}
	return r
}

func (r *Report) set(method string, lag int, high, legit float64) {
	for _, c := range r.Cases {
		l := r.Find(c.Name, method, lag)
		l.Classes[0].Mean, l.Legit.Mean = high, legit
	}
}

func TestEveryClaimCanFail(t *testing.T) {
	good := func() *Report {
		r := uniformReport()
		for name, want := range reference() {
			r.Find(name, "paper", 1).Classes[0].Mean = want
			r.Find(name, "no-borrowing", 1).Classes[0].Mean = want
			r.Find(name, "lp1", 1).Classes[0].Mean = want
			r.Find(name, "class-first", 1).Classes[0].Mean = want
			r.Find(name, "class-first", 1).Legit.Mean, r.Find(name, "paper", 1).Legit.Mean = 56, 56
		}
		r.Find("S6", "no-borrowing", 1).Classes[0].Mean -= 1.5
		r.set("lp2", 1, 50, 50)
		r.set("pool-first", 1, 85, 56)
		r.set("pool-revocable", 1, 86, 57)
		r.set("revocable", 1, 82, 57)
		r.set("pool-protect50", 1, 95, 50)
		for _, c := range r.Cases {
			r.Protocol = append(r.Protocol, ProtocolRow{Case: c.Name, High: Figures{Mean: 80}, Ideal: Figures{Mean: 81}, PeakPPM: 1_000_000})
		}
		return r
	}
	r := good()
	r.CheckClaims(nil)
	if len(r.Claims) != 15 || r.Broken() != 0 {
		t.Fatalf("%d of %d claims broken: %+v", r.Broken(), len(r.Claims), r.Claims)
	}
	for _, c := range []struct {
		text  string
		spoil func(*Report)
	}{
		{"never over-committed, by any method", func(r *Report) { r.Lines[3].Over = 0.000001 }},
		{"nothing idle", func(r *Report) { r.Find("S4", "paper", 0).Unplaced.Max = 0.01 }},
		{"66 to 93 %", func(r *Report) { r.Find("S5", "paper", 1).Classes[0].Mean = 65 }},
		{"within a point of the reference", func(r *Report) { r.Find("S7", "paper", 1).Classes[0].Mean += 1.1 }},
		{"single-class LP", func(r *Report) { r.set("lp1", 1, 90, 0) }},
		{"two-class LP's centre", func(r *Report) { r.set("lp2", 1, 90, 0) }},
		{"under bursts", func(r *Report) { r.Find("S6", "no-borrowing", 1).Classes[0].Mean += 1 }},
		{"stationary", func(r *Report) { r.Find("S2", "no-borrowing", 1).Classes[0].Mean += 1 }},
		{"pool-first serves", func(r *Report) { r.set("pool-first", 1, 70, 56) }},
		{"the default", func(r *Report) { r.Find("S2", "class-first", 1).Classes[0].Mean += 0.1 }},
		{"reservations kept", func(r *Report) { r.set("revocable", 1, 80, 57) }},
		{"reservations kept", func(r *Report) { r.set("revocable", 1, 90, 55.4) }},
		{"base kept", func(r *Report) { r.set("pool-revocable", 1, 85.8, 57) }},
		{"base kept", func(r *Report) { r.set("pool-revocable", 1, 90, 55.4) }},
		{"with preemption", func(r *Report) { r.set("pool-protect50", 1, 95, 48.9) }},
		{"lag-1 ideal", func(r *Report) {
			for i := range r.Protocol {
				r.Protocol[i].High.Mean = 78.9
			}
		}},
		{"at any event", func(r *Report) { r.Protocol[2].PeakPPM++ }},
		{"at any event", func(r *Report) { r.Protocol[2].Violation = "seen" }},
	} {
		r := good()
		c.spoil(r)
		r.CheckClaims(nil)
		if findClaim(t, r, c.text).Kept {
			t.Errorf("%q is kept whatever the figures", c.text)
		}
	}
}

func TestS7MayDifferFromTheReferenceIfANoonStartMatchesIt(t *testing.T) {
	r := uniformReport()
	for name, want := range reference() {
		r.Find(name, "paper", 1).Classes[0].Mean = want
	}
	r.Find("S7", "paper", 1).Classes[0].Mean += 2
	shifted := *r.Find("S7", "paper", 1)
	shifted.Classes = []Figures{{Mean: reference()["S7"] + 0.4}}
	r.CheckClaims(&shifted)
	if c := findClaim(t, r, "reference"); !c.Kept || !strings.Contains(c.Note, "half day") {
		t.Errorf("%+v, want it explained", c)
	}
	r.Claims = nil
	shifted.Classes[0].Mean += 1
	r.CheckClaims(&shifted)
	if findClaim(t, r, "reference").Kept {
		t.Error("explained by what does not explain it")
	}
}

func TestThePageHoldsEveryFigureAndNeedsNothingElse(t *testing.T) {
	r := sampleReport(t, []string{"S2", "S6"}, []string{"paper", "pool-first"})
	r.Cases[0].Name, r.Lines[0].Case = `<b>"x"&y`, `<b>"x"&y` // a user-supplied name, which must be escaped
	var page bytes.Buffer
	if err := r.HTML(&page); err != nil {
		t.Fatal(err)
	}
	text := page.String()
	for _, cell := range r.grid(high, 1)[2] {
		if !strings.Contains(text, ">"+cell) {
			t.Errorf("the page lacks %q", cell)
		}
	}
	if strings.Contains(text, "<b>") || strings.Contains(text, "src=") || strings.Contains(text, "<link") || strings.Count(text, "<svg") != 2 {
		t.Error("the page holds a name as markup, wants something from elsewhere, or lacks a plot")
	}
	if err := r.HTML(full{}); err == nil {
		t.Error("a page that cannot be written says nothing")
	}
}

func TestClaimsWithoutResultsAreOmitted(t *testing.T) {
	for method, want := range map[string]int{"paper": 3, "lp2": 12, "no-borrowing": 11, "pool-first": 10, "class-first": 12} {
		r := uniformReport()
		r.Lines = slices.DeleteFunc(r.Lines, func(l Line) bool { return l.Method == method })
		r.CheckClaims(nil)
		if len(r.Claims) != want {
			t.Errorf("without %s: want %d claims, got %+v", method, want, r.Claims)
		}
	}
}
