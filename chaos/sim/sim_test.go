package main

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/chaos"
	"github.com/subak-io/subak/chaos/schedule"
)

func simulate(t *testing.T, args ...string) (code int, out, errs string) {
	t.Helper()
	var o, e bytes.Buffer
	code = run(context.Background(), args, &o, &e)
	return code, o.String(), e.String()
}

func TestACampaignEndsWithOneLineOfVerdict(t *testing.T) {
	code, out, _ := simulate(t, "-seeds", "14", "-steps", "200", "-jobs", "2", "-adversary", "schedule")
	if code != exitOK || !strings.HasPrefix(out, "sim: ok, 14 seeds, ") || strings.Count(out, "\n") != 1 {
		t.Errorf("exit %d, output %q", code, out)
	}
}

func TestTheTraceOfACampaignDoesNotDependOnTheNumberOfJobs(t *testing.T) {
	traces := map[string]bool{}
	for _, jobs := range []string{"1", "3"} {
		code, out, _ := simulate(t, "--seeds", "20", "--steps", "200", "--json", "--jobs", jobs, "--adversary", "schedule")
		var got struct {
			OK    bool
			Seeds int
			Trace string
			Seen  map[string]int64
		}
		if err := json.Unmarshal([]byte(out), &got); err != nil || code != exitOK || !got.OK || got.Seeds != 20 {
			t.Fatalf("exit %d, error %v, output %s", code, err, out)
		}
		if got.Seen["row published"] == 0 {
			t.Error("the counters are missing")
		}
		traces[got.Trace] = true
	}
	if len(traces) != 1 {
		t.Errorf("traces %v, want one", traces)
	}
}

func TestASingleSeedIsPrintedInFull(t *testing.T) {
	code, out, _ := simulate(t, "--seed", "3", "--mode", "plain", "--steps", "60", "-v", "--adversary", "schedule")
	if code != exitOK || !strings.Contains(out, "seed 3, mode plain") || !strings.Contains(out, " publishes ") {
		t.Errorf("exit %d, output %q", code, out)
	}
}

func TestAScheduleFromAFileIsReplayed(t *testing.T) {
	actions, _ := schedule.New(schedule.Options{}).Record(5, chaos.Plain, 50)
	path := filepath.Join(t.TempDir(), "schedule")
	if err := os.WriteFile(path, []byte(chaos.Format(actions)), 0o600); err != nil {
		t.Fatal(err)
	}
	code, out, errs := simulate(t, "--seed", "5", "--mode", "plain", "--schedule", path)
	if code != exitOK || !strings.Contains(out, " publishes ") || !strings.Contains(out, "\nsim: ok, 1 seeds") {
		t.Errorf("exit %d, output %q, errors %q", code, out, errs)
	}
}

func TestAnInterruptedCampaignSaysWhatWasDone(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	var out, errs bytes.Buffer
	if code := run(ctx, []string{"--seeds", "100", "--adversary", "schedule"}, &out, &errs); code != exitInterrupted {
		t.Errorf("exit %d, want %d", code, exitInterrupted)
	}
	if !strings.HasPrefix(out.String(), "sim: interrupted, ") {
		t.Errorf("output %q", out.String())
	}
}

func TestAViolationOrMissingCoverageFailsTheCampaign(t *testing.T) {
	c := &campaign{runner: schedule.New(schedule.Options{}), modes: chaos.Modes()}
	c.total = totals{Seeds: minSeedsForCoverage, counts: make([]int64, len(c.runner.Counters()))}
	if code := c.finish(false, time.Second); code != exitTooLittle || !strings.Contains(c.total.Verdict, "TOO LITTLE MET") {
		t.Errorf("exit %d, %+v", code, c.total)
	}
	code, out, _ := simulate(t, "--seed", "1283", "--mode", "forced-removal", "--profile", "lost-witnesses", "--schedule", "../schedule/testdata/clock-set-back.txt")
	if code != exitViolation || !strings.Contains(out, "VIOLATION of ") || !strings.Contains(out, "sim: VIOLATION") {
		t.Errorf("exit %d, %s", code, out)
	}
}

func TestWrongArgumentsAreRefusedWithTheReason(t *testing.T) {
	for want, args := range map[string][]string{
		"mode \"x\"":        {"--mode", "x"},
		"profile \"x\"":     {"--profile", "x"},
		"adversary \"x\"":   {"--adversary", "x"},
		"must be 1 or more": {"--steps", "0"},
		"--schedule needs":  {"--schedule", "f"},
	} {
		if code, _, errs := simulate(t, args...); code != exitUsage || !strings.Contains(errs, want) {
			t.Errorf("%v: exit %d, errors %q, want %q", args, code, errs, want)
		}
	}
}
