//go:build linux

package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/run"
)

// screen shows a run's progress. It redraws one line on a terminal, and otherwise prints a line
// periodically.
type screen struct {
	*report.Screen
	name  string
	shown time.Time // time of the last progress line; only one goroutine calls progress
}

// plainEvery is the interval between progress lines without a terminal.
const plainEvery = 10 * time.Second

func newScreen(out io.Writer, name string) *screen {
	return &screen{report.NewScreen(out, false), name, time.Now()}
}

// say prints a line that the progress display does not overwrite.
func (s *screen) say(format string, args ...any) {
	s.Say("%s: %s", s.name, fmt.Sprintf(format, args...))
}

func (s *screen) progress(p run.Progress) {
	if s.Live() {
		s.Draw([]string{s.name + ": " + progressLine(p)})
	} else if time.Since(s.shown) >= plainEvery {
		s.shown = time.Now()
		s.say("%s", progressLine(p))
	}
}

func progressLine(p run.Progress) string {
	line := fmt.Sprintf("%s, %.0f s left, shares %.0f, origin %.0f of %d/s", p.Phase, max(0, (p.Length-p.At).Seconds()), p.Shares, p.Origin, p.Limit)
	if len(p.Down) > 0 {
		line += ", down: " + strings.Join(p.Down, " ")
	}
	return line
}

// conclude prints the verdicts.
func (s *screen) conclude(o *evidence.Outcome) {
	for _, v := range o.Verdicts {
		s.say("%-6s %s: %s (%s)", report.Mark(v.Kept), v.Claim, v.Measured, v.Bound)
	}
	for _, b := range o.Run.Busy {
		s.say("machine too busy: %s", b)
	}
	for _, e := range o.Run.Events {
		if e.Kind == "failed" {
			s.say("not done: %s", e.Text)
		}
	}
	if o.Run.Logs != "" {
		s.say("logs: %s", o.Run.Logs)
	}
}
