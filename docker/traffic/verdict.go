package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/subak-io/subak/internal/sim/origin"
)

const (
	// spreadMax caps the allowance for network jitter (the spread), which is otherwise the p99 of
	// the transit time from client to origin. Requests that take longer than the spread are not
	// checked, and the bound on arrivals is widened by the spread.
	spreadMax = 250 * time.Millisecond
	// slowerMax is the maximum percentage of requests that may be excluded from the check for their
	// long transit time. Above it, the run gets no verdict.
	slowerMax = 2
	// arrivalsMin is how many requests a verdict needs.
	arrivalsMin = 1000
)

func printVerdict(ctx context.Context, s *cluster) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	client := originClient()
	r, err := client.Report(ctx)
	if err != nil {
		return err
	}
	j, err := client.Check(ctx, origin.Expectation{
		Limit: s.limit, Burst: s.burst, Slots: s.slots(), Spread: min(r.Transit.P99, spreadMax), TryAll: true,
	})
	if err != nil {
		return err
	}
	return conclude(os.Stdout, r, j)
}

// conclude prints the measurements, and then the verdict as the last line. Its error, if any, is an
// [exitCode].
func conclude(w io.Writer, r origin.Report, j origin.CheckResult) error {
	all, slower := r.Arrived(), uint64(0)
	for _, n := range j.Slower {
		slower += n
	}
	comma := func(n int64) string { return humanize.Comma(n) }
	fmt.Fprintf(w, "origin: %s requests in %s; %s took longer than %s to arrive and are not checked\n",
		comma(int64(all)), r.Elapsed.Round(time.Second), comma(int64(slower)), j.Expectation.Spread.Round(100*time.Microsecond))
	for _, b := range j.Bound.Results {
		fmt.Fprintf(w, "  any %-6s at most %6s requests, the bound is %6s\n", b.Window, comma(b.Peak), comma(b.Bound))
	}
	fmt.Fprintf(w, "  any length %s above the limit's line, %s are allowed\n", comma(j.Bound.Level), comma(j.Bound.LevelMax))
	void := ""
	switch {
	case !j.Bound.OK():
		worst := j.Bound.Worst()
		fmt.Fprintf(w, "budget BROKEN: worst in %s: %s of %s requests\n", worst.Window, comma(worst.Peak), comma(worst.Bound))
		return exitCode(exitNo)
	case r.Dropped > 0:
		void = fmt.Sprintf("%s arrivals came after the log was full; reset it sooner", comma(int64(r.Dropped)))
	case all < arrivalsMin:
		void = fmt.Sprintf("only %d requests arrived, %d are needed", all, arrivalsMin)
	case slower*100 > all*slowerMax:
		void = fmt.Sprintf("%s of %s requests were slow; this machine is too busy", comma(int64(slower)), comma(int64(all)))
	}
	if void != "" {
		fmt.Fprintf(w, "no verdict: %s\n", void)
		return exitCode(exitNoVerdict)
	}
	worst := j.Bound.Worst()
	fmt.Fprintf(w, "budget kept: %s/s; the fullest window (%s) holds %s of %s requests\n",
		comma(j.Expectation.Limit), worst.Window, comma(worst.Peak), comma(worst.Bound))
	return nil
}
