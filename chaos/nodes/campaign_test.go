package nodes

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/base/tier"
)

//nolint:gochecknoglobals // flags
var (
	from    = flag.Uint64("from", 1, "the first seed")
	seeds   = flag.Uint64("seeds", 0, "how many seeds to run; by default a few")
	match   = flag.String("match", "", "run only the seeds whose plans match this regular expression")
	logs    = flag.Bool("logs", false, "print the logs of the nodes")
	routine = flag.Duration("routine", 2*time.Minute, "the virtual time of the test of deploys, scaling and pauses")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the heap is small, and by default garbage collection would take a third of the run time
	os.Exit(m.Run())
}

func TestWholeNodesKeepTheirGuaranteesUnderRandomFaults(t *testing.T) {
	wanted := regexp.MustCompile("(?s)" + *match)
	for seed := *from; seed < *from+cmp.Or(*seeds, tier.Pick[uint64](2, 5, 5)); seed++ {
		plan := Generate(seed)
		if !wanted.MatchString(plan.String()) {
			continue
		}
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			h := runVirtual(t, plan)
			t.Logf("%v of virtual time, %d requests", h.Events[len(h.Events)-1].At.Sub(h.Events[0].At).Round(time.Second), len(h.Requests))
			check(t, plan, h)
			if t.Failed() {
				t.Logf("To run it again: make sim CAMPAIGN=nodes FROM=%d SEEDS=1 ARGS='-test.count 20 -logs'", seed)
			}
		})
	}
}

func check(t *testing.T, plan *Plan, h *history.History) {
	for i, v := range h.Check() {
		if i == 0 {
			t.Log(plan)
		}
		t.Errorf("seed %d breaks the rule %s\n%s", plan.Seed, &v, h.Explain(v))
	}
}

// runVirtual runs a plan in virtual time, in its own synctest bubble.
func runVirtual(t *testing.T, plan *Plan) *history.History {
	root := memoryDir(t)
	var h *history.History
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2031, 4, 1, 0, 0, 0, 0, time.UTC).Add(-plan.MonthEndsIn)))
		cluster := newVirtual(t, plan, root, nodeLog())
		defer cluster.close()
		var err error
		if h, err = Run(plan, cluster); err != nil {
			t.Fatalf("%v\n%s%s", err, plan, h.Explain(history.Violation{At: time.Now()}))
		}
	})
	return h
}

// memoryDir returns a temporary directory in /dev/shm, where fsync is free, or an ordinary
// temporary directory if that fails.
func memoryDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "subak-nodes")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// nodeLog returns the handler for the nodes' logs. It prints times in seconds since the start, to
// match the printed history.
func nodeLog() slog.Handler {
	if !*logs {
		return slog.DiscardHandler
	}
	start := time.Now()
	return slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey && a.Value.Kind() == slog.KindTime {
			a.Value = slog.StringValue(fmt.Sprintf("%.3f", a.Value.Time().Sub(start).Seconds()))
		}
		return a
	}})
}
