package demo

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/sim/report"
)

// table is the result as text, at most 100 columns wide.
func table(r *Result) string {
	tenths := func(percent float64) string { return fmt.Sprintf("%.1f %%", percent) }
	served := report.Table{{"phase", "class", "offered", "admitted", "refused", "lost", "served", "static", "central"}}
	pages := report.Table{{"phase", "pages", "whole", "static", "central", "p95"}}
	peaks := report.Table{nil}
	var all classSum
	var slower uint64
	for _, ph := range r.Phases {
		all.add(ph.Classes...)
		slower += ph.Slower
		name := ph.Name
		for _, c := range ph.Classes {
			served.Add(name, c.Name, count(c.Offered), count(c.Admitted), count(c.Refused), count(c.Lost), tenths(c.Served), tenths(c.Static), tenths(c.Ideal))
			name = ""
		}
		if c := ph.Pages; c.Loaded > 0 {
			pages.Add(ph.Name, comma(c.Loaded), comma(c.Whole), comma(c.Static), comma(c.Central), short(c.P95))
		}
		head, row := []string{"phase"}, []string{ph.Name}
		for _, w := range ph.Windows {
			head, row = append(head, w.Window.String()), append(row, w.peakOverBound())
		}
		peaks[0] = append(head, "shares", "counters")
		peaks.Add(append(row, perSecond(ph.SharesSteady), tenths(100*ph.Counters.used()))...)
	}
	text := fmt.Sprintf(`
Requests:
%s
lost      requests that no node decided: %s
served    the part of the offered requests that was admitted
static    what a fixed split of the limit over the nodes would have served
central   what one limiter with the whole budget would have served, without making requests wait

Pages of the visitors, each a burst of 8 to 80 requests of the class confirmed at one node:
%s
pages     without those at the killed node until it was ready, or in the first %s of throttling
whole     the pages of which every request was served; static and central count the same
p95       the response time of the served requests, including any wait for tokens

Most requests at the origin in any window / the bound for that window:
%s
bound     %s/s * (window + %s burst + %s spread) + %d
spread    the p99.9 of uncleared's time from client to origin; %s slower requests are left out
shares    the highest sum of the nodes' shares that lasted three polls (--json has single polls too)
counters  how close the nodes' own counts of admissions came to the bound

No window of any length had more than %s requests above limit * window; %s are allowed.
`, served.Text("", 1), lostKinds(all), pages.Text(""), short(findingTakes), peaks.Text(""),
		comma(int(r.Limit)), time.Duration(r.BurstSeconds*float64(time.Second)), short(r.Spread), r.Extra,
		count(slower), comma(int(r.Level)), comma(int(r.LevelMax)))
	if r.BackAfter > 0 {
		text += fmt.Sprintf("The killed node was ready %s after its restart%s.\n", short(r.BackAfter), baseAfter(r))
	}
	return text + describeAdaptation(r) + problems(r.Broken, r.Void)
}

func (w WindowResult) peakOverBound() string { return comma(w.Prompt) + " / " + comma(w.Bound) }

func problems(broken, void []string) (text string) {
	for _, line := range slices.Concat(broken, void) {
		text += "! " + line + "\n"
	}
	return text
}

func lostKinds(all classSum) string {
	if all.lost == 0 {
		return "none"
	}
	unsent := all.lost
	for _, n := range all.errors {
		unsent -= min(n, unsent)
	}
	if unsent > 0 {
		all.errors["not sent"] = unsent
	}
	return kinds(all.errors)
}

func baseAfter(r *Result) string {
	if r.BaseAfter == 0 {
		return " and had not got its own base back by the end"
	}
	return ", and had its own base back after " + short(r.BaseAfter)
}

func count(n uint64) string { return comma(int(n)) }

// short formats a duration, rounded for display.
func short(d time.Duration) string {
	switch {
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d >= 10*time.Millisecond:
		return d.Round(time.Millisecond).String()
	}
	return d.Round(10 * time.Microsecond).String()
}
