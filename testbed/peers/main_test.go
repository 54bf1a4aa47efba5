package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/peers/frontends"
	"github.com/subak-io/subak/testbed/peers/measure"
	"github.com/subak-io/subak/testbed/peers/place"
)

// call runs the program and returns what it prints.
func call(t *testing.T, args ...string) (code int, out, errs string) {
	t.Helper()
	var o, e strings.Builder
	code = program(t.Context(), args, &o, &e)
	return code, o.String(), e.String()
}

func TestCommandLinesThatMakeNoSenseExitWith2(t *testing.T) {
	for _, args := range [][]string{
		{"--no-such-flag"}, {"an argument"}, {"--only", "("}, {"--only", "no such case"}, {"--rounds", "4"}, {"serve", "nothing"}, {"pin", "x"},
	} {
		if code, out, errs := call(t, args...); code != exitUsage || errs == "" {
			t.Errorf("%q: exit code %d, %q, %q; want 2 and why", args, code, out, errs)
		}
	}
}

func TestTheListNamesTheMainExpectations(t *testing.T) {
	code, out, errs := call(t, "--list")
	if code != 0 {
		t.Fatalf("exit code %d, %s", code, errs)
	}
	for _, want := range []string{
		"library/decision             goal <= 0.450", "library/coarse               goal <= 0.200", "library/cores                goal <= 0.200",
		"library/refusal              goal <= 1.100", "library/allocs-admitted      goal <= 0 allocs",
		"library/tenants              goal <= 0.620", "library/tenants-handle       goal <= 0.350", "counters/one                 goal <= 8 ns",
		"frontend/rls                 goal >= 0.850", "frontend/rls-cpu             goal <= 1.150", "frontend/check               goal >= 0.950",
		"frontend/proxy               goal >= 0.950", "frontend/proxy-p99           goal <= 1.200", "frontend/proxy-tuned         goal >= 1.600",
		"stress/precise               goal <= ", "keys/rls-series              goal <= 0 series", "keys/check-memory            goal <= ",
		"proxies/refused              goal <= 1.100", "proxies/forwarded            goal <= 1.400",
		"http2/refused-1              goal <= 2.600", "http2/refused-16             goal <= 4.000",
		"flood/cpu                    goal <= 0.500", "flood/pages-http1            goal <= 1.000", "flood/pages-http2-haproxy    goal <= 1.000",
		"misses/nginx                 goal <= 1.300", "misses/varnish               goal <= 1.300", "misses/trafficserver         goal <= 1.300",
		"scale/hosts                  goal <= 1.100", "scale/budgets                goal <= 1.500",
	} {
		if !strings.Contains(out, "  "+want) {
			t.Errorf("%q is not in the list", want)
		}
	}
}

// This runs one case end to end, from the command line to the report files.
func TestASmokeRunWritesItsReport(t *testing.T) {
	dir := t.TempDir()
	code, out, errs := call(t, "--smoke", "--only", "library/(decision|allocs)", "--json", "--out", dir)
	if code != 0 {
		t.Fatalf("exit code %d: %s", code, errs)
	}
	var printed, kept struct {
		Smoke, OK bool
		Verdict   string
	}
	if err := json.Unmarshal([]byte(out), &printed); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	file, err := os.ReadFile(filepath.Join(dir, "report.json"))
	if err == nil {
		err = json.Unmarshal(file, &kept)
	}
	if err != nil || kept != printed || !kept.OK || !kept.Smoke {
		t.Errorf("printed %+v, kept %+v, %v", printed, kept, err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "report.txt"))
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if last := lines[len(lines)-1]; err != nil || !strings.HasPrefix(last, "bench-peers: ok, ") || !strings.Contains(last, kept.Verdict) {
		t.Errorf("the report ends with %q, %v", last, err)
	}
	if chart, err := os.ReadFile(filepath.Join(dir, "report.svg")); err != nil || !strings.Contains(string(chart), "library/decision-raw") {
		t.Errorf("%v: %s", err, chart)
	}
}

// A case that cannot be measured must fail the run instead of being skipped.
func TestAServerThatIsNotThereFailsTheRun(t *testing.T) {
	code, out, errs := call(t, "--smoke", "--only", "frontend/check", "--node", filepath.Join(t.TempDir(), "none"))
	if code != exitShort || !strings.Contains(out, "MISSING") || !strings.Contains(out, "bench-peers: FAILED") {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}
}

// The program re-executes itself for its subcommands. Under go test, that executable is the test
// binary.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && !strings.HasPrefix(os.Args[1], "-") {
		main()
		return
	}
	os.Exit(m.Run())
}

// This runs frontend cases with baseline servers on both sides, using the real load generator,
// server processes and CPU pinning.
func TestBaselinesAreServedAndDriven(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	b := &frontends.Bench{Self: self, Node: "/none", Place: place.Find(), Scale: frontends.Scale{Batch: 20 * time.Millisecond, Batches: 1}}
	for _, c := range b.Noise() {
		f, err := c.Run(t.Context(), 1, nil)
		if err != nil {
			t.Error(err)
			continue
		}
		for side := range c.Sides {
			if rate := f[0][side][measure.Rate]; !(rate > 0) {
				t.Errorf("%s, %s: %v requests/s", c.ID, c.Sides[side].Name, rate)
			}
		}
	}
}
