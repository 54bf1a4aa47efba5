package evaluation

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/csvfile"
)

var twoByTwo = Names{Nodes: []string{"ams", "fra"}, Classes: []string{"high", "low"}}

func read(text string) (*Recorded, error) { return ReadCSV(strings.NewReader(text), twoByTwo, 0) }

// cyclesOf returns copies of all cycles of a trace.
func cyclesOf(trace Trace) (demands, legits [][]allocator.Rate) {
	for demand, legit := range trace {
		demands, legits = append(demands, slices.Clone(demand)), append(legits, slices.Clone(legit))
	}
	return demands, legits
}

func TestATraceIsReadRowByRow(t *testing.T) {
	r, err := read("time,location,class,demand,legit\n" +
		"0,ams,high,10,0\n0,fra,low,2.5,1.25\n" +
		"1.5,fra,high,0.000001,0\n1.5,ams,low,7,7\n1.5,ams,high,1,0\n")
	if err != nil {
		t.Fatal(err)
	}
	demands, legits := cyclesOf(r.Replay)
	if diff := cmp.Diff([][]allocator.Rate{{10_000_000, 0, 0, 2_500_000}, {1_000_000, 1, 7_000_000, 0}}, demands); diff != "" {
		t.Errorf("demand (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([][]allocator.Rate{{0, 1_250_000}, {7_000_000, 0}}, legits); diff != "" {
		t.Errorf("legitimate (-want +got):\n%s", diff)
	}
	if r.Cycles() != 2 || r.Rows() != 5 || r.Missing != 3 {
		t.Errorf("%d cycles, %d rows, %d missing", r.Cycles(), r.Rows(), r.Missing)
	}
}

func TestCSVRoundTrip(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		cycle := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) allocator.Rate {
			return allocator.Rate(rapid.Int64Range(0, maxDemand*int64(allocator.Unit)).Draw(t, "demand"))
		}), 4, 4)
		cycles := rapid.SliceOfN(cycle, 1, 20).Draw(rt, "cycles")
		var file bytes.Buffer
		w, err := NewCSVWriter(&file, twoByTwo)
		if err != nil {
			rt.Fatal(err)
		}
		for i, c := range cycles {
			if err := w.Write(fmt.Sprintf("2026-11-30T12:00:%02d.5Z", i), c); err != nil {
				rt.Fatal(err)
			}
		}
		if err := w.Flush(); err != nil {
			rt.Fatal(err)
		}
		r, err := ReadCSV(&file, twoByTwo, 0)
		if err != nil {
			rt.Fatal(err)
		}
		got, _ := cyclesOf(r.Replay)
		if diff := cmp.Diff(cycles, got); diff != "" {
			rt.Fatalf("(-written +read):\n%s", diff)
		}
	})
}

func TestTraceErrorsIncludeLocationAndFix(t *testing.T) {
	const head = "time,location,class,demand\n"
	for _, c := range []struct{ name, text, says string }{
		{"empty", "", "the file is empty; fix: begin with the line time,location"},
		{"no rows", head, "the file has no rows"},
		{"other columns", "when,location,class,demand\n", `line 1: the header "when,location,class,demand" has no column named time`},
		{"too few columns", "time,location\n", "has no column named class or demand; fix"},
		{"a column twice", "time,node,location,class,demand\n", `"location" and column 2 both hold the location`},
		{"per minute", "time,location,class,demand (req/min)\n", `column 4: the unit "(req/min)" is not`},
		{"per minute below", head + "s,,,req/min\n", `line 2, column 4: the unit "req/min" is not`},
		{"too few fields", head + "0,ams,high\n", "line 2: the header has 4 cells, but this row has 3"},
		{"bare decimal comma", "time,location,class,demand,note\n0,ams,high,1,5,\n", "line 2: the header has 5 cells, but this row has 6"},
		{"no node", head + "0,ams,high,1\n0,lhr,high,1\n", `line 3, column 2: location "lhr" is not in the budget file; fix: write one of ams, fra`},
		{"no class", head + "0,ams,mid,1\n", `line 2, column 3: class "mid" is not in the budget file; fix: write one of high, low`},
		{"no rate", head + "0,ams,high,many\n", `line 2, column 4: demand "many" is not a rate; fix: write units per second`},
		{"empty cell", "Title\n\n" + head + "\n# a\n0,ams,high,\n", "line 6, column 4: demand is empty"},
		{"negative", head + "0,ams,high,-0.5\n", `demand "-0.5" is not a rate`},
		{"NaN", head + "0,ams,high,NaN\n", `demand "NaN" is not a rate`},
		{"too much", head + "0,ams,high,1000000001\n", "demand 1000000001 is too much; fix: write at most 1000000000"},
		{"twice", head + "1,ams,high,1\n1.0,ams,high,1\n", "line 3: location ams and class high already have a row for this time, on line 2"},
		{"no time", head + "soon,ams,high,1\n", `line 2, column 1: time "soon" is not a number or a date; fix: write seconds`},
		{"an error is no comment", head + "#REF!,ams,high,1\n", `time "#REF!" is not`},
		{"mixed", head + "1,ams,high,1\n2026-11-30T12:00:00Z,ams,high,1\n", "is a date with a time zone, but the first time is a number"},
		{"quotes", head + "0,\"ams,high,1\n1,ams,high,1\n", `line 2: extraneous or missing "`},
		{"legit above demand", "time,location,class,demand,legit\n0,ams,low,1,2\n", "line 2, column 5: legit 2 is more than the demand 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := read(c.text)
			if _, ok := errors.AsType[*csvfile.Error](err); !ok || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v, want %q", err, c.says)
			}
		})
	}
}

func FuzzReadCSV(f *testing.F) {
	f.Add("time,location,class,demand\n0,ams,high,1\n1,fra,low,2.5\n")
	f.Add("time,location,class,demand,legit\n2026-11-30T12:00:00Z,ams,low,1,0.5\n")
	f.Add("\ufefftime,location,class,demand\n\"0\",ams,high,9223372036854775807\n")
	f.Add("May;\nDate;time;node;class;rps\n3.11.26;8:00 pm +01;ams;low;1.234,5e1\nTotal\n")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := read(text)
		if err != nil {
			if !strings.Contains(err.Error(), "; fix: ") {
				t.Errorf("%v names no fix", err)
			}
			return
		}
		demands, legits := cyclesOf(r.Replay)
		if len(demands) != r.Cycles() || len(demands) == 0 {
			t.Fatalf("%d cycles replayed of %d", len(demands), r.Cycles())
		}
		for i := range demands {
			for n, l := range legits[i] {
				if d := demands[i][2+n]; l < 0 || l > d {
					t.Fatalf("legitimate %d of %d", l, d)
				}
			}
		}
	})
}

// BenchmarkReadCSV reads a trace of a million rows.
func BenchmarkReadCSV(b *testing.B) {
	var file bytes.Buffer
	fmt.Fprintln(&file, "time,location,class,demand")
	for i := range 250_000 {
		for _, cell := range []string{"ams,high", "fra,high", "ams,low", "fra,low"} {
			fmt.Fprintf(&file, "%d,%s,%d.5\n", i, cell, i%100_000)
		}
	}
	b.SetBytes(int64(file.Len()))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := ReadCSV(bytes.NewReader(file.Bytes()), twoByTwo, 0); err != nil {
			b.Fatal(err)
		}
	}
}
