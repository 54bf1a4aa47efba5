package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

// runFakeAdversary runs the given shell script in place of an adversary's binary.
func runFakeAdversary(t *testing.T, a Adversary, script string) (runResult, error) {
	t.Helper()
	b := &builder{dir: t.TempDir()}
	if err := os.WriteFile(b.binary(a), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	return b.runAdversary(t.Context(), &Mutant{Name: "a", Adversary: a}, "a", 10)
}

func TestAViolationInTheReportCatchesTheMutant(t *testing.T) {
	got, err := runFakeAdversary(t, Adversary{}, `echo '{"seeds":7,"peak":1.5,"violations":[{"checker":"budget","detail":"over"}]}'; exit 1`)
	if err != nil || got.Seeds != 7 || got.Peak != 1.5 || len(got.Violations) != 1 || got.Violations[0].Checker != "budget" {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestASimulatorThatDiesGivesNoVerdict(t *testing.T) {
	for name, script := range map[string]string{"no report": "echo panic >&2; exit 2", "success without report": "exit 0"} {
		if got, err := runFakeAdversary(t, Adversary{}, script); err == nil {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestRunningTwiceDetectsTracesThatDiffer(t *testing.T) {
	same := `echo '{"seeds":5,"trace":"aa"}'`
	other := `echo x >>"$0.count"; echo "{\"seeds\":5,\"trace\":\"$(wc -l <"$0.count")\"}"`
	for script, want := range map[string]int{same: 0, other: 1} {
		got, err := runFakeAdversary(t, Adversary{Twice: true}, script)
		if err != nil || len(got.Violations) != want {
			t.Errorf("got %+v, %v; want %d violations", got, err, want)
		}
	}
}

func TestAFailedTestCatchesAMutantOnlyThroughAChecker(t *testing.T) {
	script := `echo 'checker "budget" objects at a peak of 1500000 ppm: over'; exit 1`
	if got, err := runFakeAdversary(t, Adversary{Tests: "p"}, script); err != nil || got.Peak != 1.5 || len(got.Violations) != 1 {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err := runFakeAdversary(t, Adversary{Tests: "p"}, "echo FAIL; exit 1"); err == nil {
		t.Errorf("got %+v", got)
	}
}

func TestArgumentsNameTheAdversary(t *testing.T) {
	got, err := runFakeAdversary(t, Adversary{Args: "--adversary=timed --mode=plain"}, `echo "{\"trace\":\"$SUBAK_MUTANT $*\"}"`)
	if want := "a --adversary=timed --mode=plain --json --jobs=1 --seeds=10"; err != nil || got.Trace != want {
		t.Errorf("got %q, %v; want %q", got.Trace, err, want)
	}
}

func TestTheVerdictNamesWhatFailed(t *testing.T) {
	objects := []violation{{Checker: "budget"}}
	caught := outcome{Mutant: &Mutant{Name: "caught"}, mutated: runResult{Seeds: 12, Violations: objects}}
	survivor := outcome{Mutant: &Mutant{Name: "survivor"}, mutated: runResult{Seeds: 500}}
	accused := outcome{Mutant: &Mutant{Name: "accused"}, mutated: caught.mutated, product: runResult{Violations: objects}}
	fault := outcome{Mutant: &Mutant{Name: "fault"}, err: errors.New("does not build")}
	for _, c := range []struct {
		name string
		rows []outcome
		code int
		want string
	}{
		{"all caught", []outcome{caught}, exitOK, "mutants: ok, 1 of 1 caught, slowest 12 seeds, 9 s"},
		{"one survives", []outcome{caught, survivor}, exitSurvivor, "mutants: FAILED, 1 of 2 caught, slowest 12 seeds, 9 s; failed: survivor"},
		{"the product is accused", []outcome{accused}, exitSurvivor, "failed: accused"},
		{"one cannot be built", []outcome{fault, survivor}, exitError, "failed: fault; survivor"},
	} {
		line, code := verdict(c.rows, 9*time.Second)
		if code != c.code || !strings.HasSuffix(line, c.want) {
			t.Errorf("%s: got %d %q, want %d %q", c.name, code, line, c.code, c.want)
		}
		if row, _ := c.rows[0].row(); !strings.HasPrefix(row, c.rows[0].Name) {
			t.Errorf("%s: the first row is %q", c.name, row)
		}
	}
}

func TestAnUnknownNameIsRefused(t *testing.T) {
	var out, errs strings.Builder
	if code := run(context.Background(), []string{"-only", "nothing"}, &out, &errs); code != exitError || !strings.Contains(errs.String(), `"nothing"`) {
		t.Errorf("got %d, %q", code, errs.String())
	}
}

func TestTheListNeedsNoBuild(t *testing.T) {
	var out, errs strings.Builder
	if code := run(context.Background(), []string{"-list"}, &out, &errs); code != exitOK || strings.Count(out.String(), "\n") != len(Mutants()) {
		t.Errorf("got %d, %d lines for %d mutants", code, strings.Count(out.String(), "\n"), len(Mutants()))
	}
}
