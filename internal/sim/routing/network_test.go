package routing

import (
	"math"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/subak-io/subak/allocator/steer"
	"github.com/subak-io/subak/internal/base/textfile/textfiletest"
)

const (
	latencies    = "location,Demand (req/min),fra (ms),iad,sin\nams,600,7.5,80,160\nSão Paulo,5/s,-,120,330\n"
	backendsYAML = "Name,Region,capacity_rps,Service time (ms)\neu,FRA,20.5,25\nus,iad,1k,\n"
)

// load writes the two CSV files into the current directory and loads a network from them.
func load(latencies, backends string) (*Network, error) {
	os.WriteFile("l.csv", []byte(latencies), 0o600)
	os.WriteFile("b.csv", []byte(backends), 0o600)
	n, _, err := Input{Latencies: "l.csv", Backends: "b.csv"}.Load()
	return n, err
}

func TestFilesAreReadAsSpreadsheetsSaveThem(t *testing.T) {
	t.Chdir(t.TempDir())
	want := &steer.Problem{
		Rate: []float64{10, 5}, Delay: [][]float64{{0.0075, 0.08}, {math.Inf(1), 0.12}},
		Backends: []steer.Backend{{Capacity: 20.5, Base: 0.025, Queue: 0.005}, {Capacity: 1000, Base: 0.01, Queue: 0.005}},
	}
	second := textfiletest.Each(textfiletest.Tables(backendsYAML))
	for form, first := range textfiletest.Each(textfiletest.Tables(latencies)) {
		n, err := load(first, second[form])
		if err != nil {
			t.Fatalf("%s: %v", form, err)
		}
		if got := n.Problem(); !reflect.DeepEqual(got, want) {
			t.Fatalf("%s: got %+v, want %+v", form, got, want)
		}
	}
}

func TestAMistakeInAFileIsNamed(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct{ from, to, want string }{
		{latencies, "", "l.csv: the file is empty"},
		{latencies, "ams,1,2\nlhr,3,4\n", "names no place"},
		{backendsYAML, textfiletest.UTF16(backendsYAML)[2:], "b.csv: line "},
		{"7.5", "-7", `line 2, column 3: "-7" is not a usable time`},
		{"7.5", "7,5", "6 cells and the header 5"},
		{"120", "", "São Paulo has no route"},
		{"São Paulo", "ams", "twice"},
		{"req/min", "MB/s", "not a unit of requests"},
		{"FRA", "frx", "did you mean fra?"},
		{"1k", "0", "us has no capacity"},
		{"1k", "", "b.csv: line 3, column 3"},
		{"1k", "-5", "out of range"},
		{"capacity_rps", "size", "no column named capacity"},
		{"time (ms)", "time (s)", "write milliseconds"},
	} {
		_, err := load(strings.Replace(latencies, c.from, c.to, 1), strings.Replace(backendsYAML, c.from, c.to, 1))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q for %q: got %v, want %s", c.to, c.from, err, c.want)
		}
	}
}

func TestAWhatIfChangesACopy(t *testing.T) {
	t.Chdir(t.TempDir())
	n, _ := load(latencies, backendsYAML)
	before := n.Problem()
	changed, _, err := n.With(Change{
		Capacity: []string{"us=50%", "sin=60/min"}, Demand: []string{"ams=20", "all=+100%"},
		RTT: []string{"ams:us=1s"}, Without: []string{"EU"},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := &steer.Problem{
		Rate: []float64{40, 10}, Delay: [][]float64{{1, 0.16}, {0.12, 0.33}},
		Backends: []steer.Backend{{Capacity: 500, Base: 0.01, Queue: 0.005}, {Capacity: 1, Base: 0.025, Queue: 0.005}},
	}
	if got := changed.Problem(); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(n.Problem(), before) {
		t.Errorf("got %+v, want %+v; the original is %+v", got, want, n.Problem())
	}
}

func FuzzFiles(f *testing.F) {
	f.Add([]byte(latencies), []byte(backendsYAML))
	f.Fuzz(func(t *testing.T, latencies, backends []byte) {
		var n Network
		if _, err := n.readLatencies(latencies); err != nil {
			return
		}
		if _, err := n.readBackends(backends); err != nil || n.check() != nil {
			return
		}
		if err := n.Problem().Validate(); err != nil {
			t.Fatal(err)
		}
	})
}

func TestADemandColumnIsUsedOrWarnedAbout(t *testing.T) {
	t.Chdir(t.TempDir())
	for heading, want := range map[string]float64{
		"requests": 1200, "Requests/s": 1200, "req/min": 20, "requests_per_minute": 20, "Request rate": 1200, "RPM": 20, "QPS": 1200, "Traffic": 1200, "Anfragen": 0,
	} {
		os.WriteFile("l.csv", []byte("location,"+heading+",fra,iad\nberlin,1200,12,98\nnew-york,60,88,7\n"), 0o600)
		n, warnings, err := Input{Latencies: "l.csv", Backends: "fra=2000/s,iad=2000/s"}.Load()
		if err != nil {
			t.Fatalf("%s: %v", heading, err)
		}
		asked := strings.Contains(strings.Join(warnings, "\n"), `Is "`+heading+`" the demand?`)
		if got := n.Locations[0].Demand; asked != (want == 0) || !asked && (math.Abs(got-want) > 1e-6 || len(warnings) > 0) {
			t.Errorf("%s: got %g/s and %q, want %g/s", heading, got, warnings, want)
		}
	}
}

func TestARowOfTotalsIsIgnoredWithAWarning(t *testing.T) {
	t.Chdir(t.TempDir())
	if _, err := load(latencies+"Total,900,1,2,3\n", backendsYAML+"Sum,,1020.5,\n"); err != nil {
		t.Fatal(err)
	}
	_, warnings, _ := Input{Latencies: "l.csv", Backends: "b.csv"}.Load()
	if said := strings.Join(warnings, "\n"); strings.Count(said, "line 4 is ignored as a row of totals") != 2 {
		t.Errorf("got %q", said)
	}
}
