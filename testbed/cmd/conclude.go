//go:build linux

package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/checker"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/render"
	"github.com/subak-io/subak/testbed/scenario"
)

// verdict returns the summary line and whether every expectation was met.
func verdict(all []evidence.Outcome, took time.Duration) (line string, kept bool) {
	t, word := render.Count(all), "passed"
	if kept = t.Kept == t.Expectations; !kept {
		word = "FAILED"
	}
	line = fmt.Sprintf("testbed %s: %d of %d expectations met in %d runs, %.1f minutes", word, t.Kept, t.Expectations, len(all), took.Minutes())
	if t.Reduced > 0 {
		line += fmt.Sprintf("; %d at a reduced size", t.Reduced)
	}
	if t.Busy > 0 {
		line += fmt.Sprintf("; the machine was too busy in %d of them", t.Busy)
	}
	return line, kept
}

// conclude prints the verdicts and writes the report into dir.
func conclude(out io.Writer, dir string, all []evidence.Outcome, command string) error {
	about := render.About{Machine: hardware(), Command: command}
	if err := errors.Join(render.Document(all, about).Text(out), render.Write(dir, all, about)); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nreport: %s\n", filepath.Join(dir, "report.html"))
	return nil
}

// hardware describes this machine.
func hardware() string {
	text := fmt.Sprintf("%d cores, %s", runtime.NumCPU(), runtime.GOARCH)
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) == nil {
		text += fmt.Sprintf(", %.0f GB", float64(info.Totalram)*float64(info.Unit)/1e9)
	}
	var name unix.Utsname
	if unix.Uname(&name) == nil {
		text += ", Linux " + unix.ByteSliceToString(name.Release[:])
	}
	return text
}

func reportCommand(out io.Writer) *cobra.Command {
	var again bool
	cmd := &cobra.Command{
		Use: "report DIR", Short: "Write the report of stored outcomes again", Args: cobra.ExactArgs(1),
		Long: `Write the report of stored outcomes again, with the stored verdicts or, with --judge,
with new verdicts from the current scenario files.`,
		RunE: func(_ *cobra.Command, args []string) error {
			all, err := restore(args[0])
			if err == nil && again {
				err = recheck(args[0], all)
			}
			if err != nil {
				return err
			}
			return conclude(out, args[0], all, "testbed report")
		},
	}
	cmd.Flags().BoolVar(&again, "judge", false, "check the stored runs again, and store the new verdicts")
	return cmd
}

// recheck checks stored runs against the current expectations. It skips incomplete runs and those
// whose scenario does not exist.
func recheck(dir string, outcomes []evidence.Outcome) error {
	all, err := scenario.Files()
	if err != nil {
		return err
	}
	for i := range outcomes {
		o := &outcomes[i]
		k := slices.IndexFunc(all, func(s scenario.Scenario) bool { return s.Name == o.Run.Scenario })
		if k < 0 || slices.ContainsFunc(o.Verdicts, func(v report.Claim) bool { return v.Claim == runCompleted }) {
			continue
		}
		o.Verdicts = checker.Check(&all[k], &o.Run)
		if err := store(dir, o); err != nil {
			return err
		}
	}
	return nil
}
