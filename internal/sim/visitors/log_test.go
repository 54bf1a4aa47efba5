package visitors

import (
	"bufio"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
)

const ms = time.Millisecond

// ownLog has a page of three requests, another client's request, and the first client's next page.
const ownLog = `{"time":"2030-01-02T10:00:00.500Z","node":"fra","client":"192.0.2.1","decision":"admitted","budget":"web","class":"low","duration_ms":500}
{"time":"2030-01-02T10:00:00.100Z","node":"fra","client":"192.0.2.1","decision":"refused","budget":"web","class":"low"}
{"time":"2030-01-02T10:00:01.000Z","node":"ams","client":"192.0.2.2","decision":"admitted","budget":"web","class":"high","cost":3}
{"time":"2030-01-02T10:00:02.000Z","node":"fra","client":"192.0.2.1","decision":"admitted","budget":"web","class":"low"}
{"time":"2030-01-02T10:00:04.000Z","node":"fra","client":"192.0.2.1","decision":"admitted","budget":"web","class":"low"}
`

const harFile = `{
  "log": {"entries": [
    {"pageref": "a", "startedDateTime": "2030-01-02T10:00:00.000Z", "request": {"url": "http://example.com/"}},
    {"pageref": "a", "startedDateTime": "2030-01-02T11:00:00.300+01:00", "request": {"url": "https://www.example.com/a.css"}},
    {"pageref": "a", "startedDateTime": "2030-01-02T10:00:00.100Z", "request": {"url": "https://www.example.com/"}},
    {"pageref": "b", "startedDateTime": "2030-01-02T10:00:09.000Z", "request": {"url": "data:image/png,x"}},
    {"pageref": "b", "startedDateTime": "2030-01-02T10:00:09.000Z", "request": {"url": "https://www.example.com/b"}}]}}
`

func commonLine(address string, second int, rest string) string {
	return fmt.Sprintf("%s - - [02/Jan/2030:11:%02d:%02d +0100] \"GET / HTTP/1.1\" 200 5%s\n", address, second/60, second%60, rest)
}

func readLog(text string) (*Log, []string, error) {
	l := &Log{Budget: "web", Nodes: []string{"ams", "fra"}, Classes: []string{"high", "low"}, Weights: []int{3, 1}}
	warnings, err := l.Read(strings.NewReader(text))
	return l, warnings, err
}

func busiest(t *testing.T, text string, length time.Duration) Replay {
	t.Helper()
	l, _, err := readLog(text)
	if err != nil {
		t.Fatal(err)
	}
	return l.Busiest(length, 1)
}

func TestALogGivesTheSamePagesHoweverItIsSaved(t *testing.T) {
	want := Replay{Start: time.Date(2030, 1, 2, 10, 0, 0, 0, time.UTC), Span: 5 * time.Second, Requests: 5, Logged: 5, Visits: []LoggedVisit{
		{Visit{0, 1, Page{0, 100 * ms, 2000 * ms}}, 1, 1}, {Visit{1000 * ms, 0, Page{0}}, 0, 3}, {Visit{4000 * ms, 1, Page{0}}, 1, 1},
	}}
	lines := strings.SplitAfter(ownLog, "\n")
	slices.Reverse(lines)
	for form, text := range textfiletest.Each(map[string]string{"in order": ownLog, "reversed": strings.Join(lines, ""), "with junk": "[notice] x\n" + ownLog + ownLog[:70] + "\n"}) {
		if pages, err := ReadPages(bufio.NewReader(strings.NewReader(text))); pages != nil || err != nil {
			t.Errorf("%s: taken for pages: %v, %v", form, pages, err)
		}
		if got := busiest(t, text, time.Minute); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", form, got, want)
		}
	}
}

func TestPagesAreRecognizedHoweverTheyAreSaved(t *testing.T) {
	for form, text := range textfiletest.Each(map[string]string{"list": "[\n [0, 200],\n [5]\n]\n", "HAR": harFile}) {
		got, err := ReadPages(bufio.NewReader(strings.NewReader(text)))
		if want := []Page{{0, 200 * ms}, {0}}; err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, %v; want %v", form, got, err, want)
		}
	}
}

func TestClientsOfACommonLog(t *testing.T) {
	line := func(address, rest string) string { return commonLine(address, 0, rest) }
	for _, c := range []struct {
		name, text string
		pages      int
	}{
		{"one address", line("192.0.2.1", "") + line("192.0.2.1", ""), 1},
		{"virtual hosts", line("a:80 ::1", "") + line("b:80 ::1", "") + line("b:80 ::2", ""), 2},
		{"referers", line("::1", ` "-" "x"`) + line("::1", ` "/\"a" "x" "0.25"`), 1},
		{"user agents", line("::1", ` "-" "x"`) + line("::1", ` "-" "y"`), 2},
		{"behind a proxy", line("::1", ` "-" "x" "192.0.2.1, ::2"`) + line("::1", ` "-" "x" "192.0.2.2"`), 2},
		{"a pause", commonLine("::1", 0, "") + commonLine("::1", 1, "") + commonLine("::1", 3, ""), 2},
	} {
		if got := len(busiest(t, c.text, time.Minute).Visits); got != c.pages {
			t.Errorf("%s: got %d pages, want %d", c.name, got, c.pages)
		}
	}
}

func TestTheBusiestPeriodIsReplayedWithItsBursts(t *testing.T) {
	text := strings.Repeat(commonLine("::1", 0, ""), 4) + strings.Repeat(commonLine("::2", 100, ""), 3) +
		strings.Repeat(commonLine("::3", 130, ""), 3) + commonLine("::4", 200, "")
	r := busiest(t, text, time.Minute)
	if r.Start.Format(time.TimeOnly) != "10:01:40" || r.Requests != 6 || r.Logged != 11 || !slices.Equal(r.Visits[1].Page, Page{0, 5 * ms, 10 * ms}) {
		t.Errorf("got %v", r)
	}
}

func TestClientsAreAssignedToNodesByWeight(t *testing.T) {
	var text strings.Builder
	for i := range 1000 {
		text.WriteString(commonLine(fmt.Sprintf("2001:db8::%x", i), 0, ""))
	}
	var byNode [2]int
	for _, v := range busiest(t, text.String(), time.Minute).Visits {
		byNode[v.Node]++
	}
	if byNode[0] < 700 || byNode[0] > 800 {
		t.Errorf("got %v, want about 750 and 250", byNode)
	}
}

func TestOddLinesAndFilesAreExplained(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{ownLog + "\nx\ny\n", `2 lines skipped, not a request in a known format; the first is line 7: "x"`},
		{strings.Replace(ownLog, "web", "api", 1), `line 1 skipped, not charged to the budget: "api"`},
		{strings.Replace(ownLog, "ams", "lhr", 1), `line 3 assigned to a node`},
		{strings.Replace(ownLog, "high", "top", 1), `line 3 counted in the class high`},
		{strings.ReplaceAll(ownLog, "admitted", "refused"), "access_log.requests"},
		{commonLine("::1", 0, ""), "whole seconds"},
		{strings.ReplaceAll(ownLog, "web", "api"), `no request was charged to the budget web (line 1 has "api")`},
		{strings.Repeat("x\n", junkAtStartMax) + ownLog, "no requests in a known format"},
		{"\n", "empty"},
		{"\x1f\x8b\x08", "no requests in a known format"},
		{textfiletest.UTF16(ownLog)[2:], "no requests in a known format"},
	} {
		if _, warnings, err := readLog(c.text); !strings.Contains(fmt.Sprint(warnings, err), c.want) {
			t.Errorf("got %q, %v; want %q", warnings, err, c.want)
		}
	}
}

func FuzzRecordedTraffic(f *testing.F) {
	for _, text := range []string{ownLog, harFile, "[[0, 1]]", commonLine("::1", 0, ` "-" "x" "::2"`) + commonLine("::1", 1, "")} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		pages, _ := ReadPages(bufio.NewReader(strings.NewReader(text)))
		if l, _, err := readLog(text); err == nil {
			r := l.Busiest(time.Minute, 1)
			for _, v := range r.Visits {
				pages = append(pages, v.Page)
				if v.At < 0 || v.At >= r.Span || v.Cost < 1 || v.Node > 1 || v.Class > 1 {
					t.Errorf("visit %v in %s", v, r.Span)
				}
			}
		}
		for _, p := range pages {
			if len(p) == 0 || p[0] != 0 || !slices.IsSorted(p) || p[len(p)-1] > pageSpanMax {
				t.Errorf("page %v", p)
			}
		}
	})
}
