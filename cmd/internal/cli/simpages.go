package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/evaluation"
	"github.com/subak-io/subak/internal/sim/service"
	"github.com/subak-io/subak/internal/sim/topology"
	"github.com/subak-io/subak/internal/sim/visitors"
)

// Limits of subak sim pages.
const (
	pagesDurationMax = time.Hour
	pagesInputMax    = 2 << 30    // bytes in all files
	pagesRequestsMax = 2_000_000  // of visitors; they are all scheduled at the start
	pagesFloodMax    = 20_000_000 // requests
)

// floodTimesLimit is the rate of the whole flood, as a multiple of the limit.
const floodTimesLimit = 2

const pagesExample = `nodes: [{name: ams}, {name: fra}, {name: gru}, {name: iad}, {name: sin}]
budgets:
  - {name: example, limit: 200/s, classes: [{name: visitors, reserve: 60%}, {name: bots, reserve: 40%}]}
`

// simPages holds the state of one invocation of subak sim pages.
type simPages struct {
	*program
	budgetName, topology, rate, flood string
	noWait                            bool
	seed                              uint64
	duration                          time.Duration

	names   evaluation.Names
	weights []int   // by node
	limit   float64 // requests per second
	trial   service.Trial
	report  pagesReport
}

func (p *program) simPagesCommand() *cobra.Command {
	s := &simPages{program: p}
	cmd := &cobra.Command{
		Use:   "pages [PAGES.json | FILE.har | ACCESS.log]...",
		Short: "Simulate whether visitors get whole pages, beside one central limiter",
		Long: `Send page loads to a simulated cluster, and the same requests to one central limiter that
has the whole budget. A page is whole if none of its requests is refused.

Without --config, five example nodes share 200/s. Without a file, the pages are made up.
A file is one of these:

  pages       a HAR file, or a JSON list with the start of each request in milliseconds,
              such as [[0, 120, 121], [0, 80]]. Visitors load them at random times.
  access log  Subak's own, or the common or combined format of nginx and Apache.
              Its busiest --duration is replayed at the logged times.`,
		Example: `  subak sim pages
  subak sim pages -c subak.yaml --rate 50% --flood all
  subak sim pages -c subak.yaml home.har --no-wait
  subak sim pages -c subak.yaml ams.log fra.log --duration 10m`,
		RunE: func(cmd *cobra.Command, args []string) error { return s.run(cmd.Context(), args) },
	}
	p.withConfig(cmd)
	f := cmd.Flags()
	f.StringVar(&s.budgetName, "budget", "", "the budget's `NAME`, if --config has several")
	f.StringVar(&s.topology, "topology", "cities22", "node locations, matched by name: cities22 or a .csv of round-trip times")
	f.StringVar(&s.rate, "rate", "", "the visitors' mean `RATE` of requests, such as 50/s, or a part of the limit (default 30%)")
	f.StringVar(&s.flood, "flood", "", "the `NODES` at which the last class asks for twice the limit: none, one or all (default one; none with a log or one class)")
	f.BoolVar(&s.noWait, "no-wait", false, "never wait for tokens from peers, as with wait: 0s, quotas and Allow")
	f.DurationVar(&s.duration, "duration", time.Minute, "simulated time, 1s to 1h")
	f.Uint64Var(&s.seed, "seed", 1, "seed of the random arrivals and delays")
	return p.withJSON(cmd)
}

func pagesUsageError(format string, args ...any) error {
	return &failure{exitUsage, fmt.Errorf(format, args...), "see subak sim pages --help"}
}

func (s *simPages) run(ctx context.Context, files []string) error {
	if s.duration < time.Second || s.duration > pagesDurationMax {
		return pagesUsageError("--duration %s: write 1s to 1h", s.duration)
	}
	if !slices.Contains([]string{"", "none", "one", "all"}, s.flood) {
		return pagesUsageError("--flood %s: write none, one or all", s.flood)
	}
	if err := s.setUpCluster(); err != nil {
		return err
	}
	pages, log, err := s.readFiles(ctx, files)
	switch {
	case err != nil:
	case log != nil:
		err = s.replay(log)
	default:
		err = s.drawVisits(pages)
	}
	if err != nil {
		return err
	}
	if err := s.addFlood(); err != nil {
		return err
	}
	onProgress, stop := s.progress("simulated seconds", false)
	cluster, central, err := s.trial.Compare(ctx, onProgress)
	stop()
	if err != nil {
		return fmt.Errorf("simulate: %w", err)
	}
	s.report.Seed = s.seed
	s.report.NoWait = s.noWait
	s.report.Seconds = s.trial.Span.Seconds()
	s.report.fill(&s.trial, s.names.Classes, cluster, central)
	return s.show(s.report, s.report.page())
}

func (s *simPages) readBudget() (*evaluation.WhatIfBudget, error) {
	files := s.files(nil)
	switch len(files) {
	case 0:
		return evaluation.ReadBudget("the example", []byte(pagesExample), s.budgetName)
	case 1:
		return (&simRun{program: s.program, budgetName: s.budgetName}).readBudget(files[0])
	}
	return nil, pagesUsageError("--config: give the one file that has the nodes and budgets")
}

func (s *simPages) setUpCluster() error {
	b, err := s.readBudget()
	if err != nil {
		// This command has only the flag --budget.
		return errors.New(strings.Replace(err.Error(), "--budget-name", "--budget", 1))
	}
	cfg, at := b.Config()
	budget := &cfg.Budgets[at]
	s.names, s.limit = b.Names(), float64(budget.Limit.Rate)/float64(allocator.Unit)
	switch {
	case budget.Limit.Unit != config.Requests:
		return fmt.Errorf("budget %s has the limit %s; fix: choose a budget of requests", budget.Name, b.Limit())
	case cfg.Nodes.Auto():
		return errors.New("the configuration has nodes: auto; fix: list the nodes in a copy of it")
	case len(s.names.Nodes) > topology.MaxPlaces:
		return fmt.Errorf("the configuration has %d nodes; fix: list at most %d", len(s.names.Nodes), topology.MaxPlaces)
	}
	if e := cfg.Document().Budgets[at]; len(e.Tenants)+len(e.Allowances) > 0 || budget.Adapt != nil {
		s.warn("budget " + budget.Name + " is simulated without its tenants, allowances and adapt")
	}
	if slices.ContainsFunc(b.Spec().Classes, changesSharing) {
		s.warn("the central limiter ignores lend, borrow and preempts of budget " + budget.Name + ", so they can explain a difference")
	}
	top, err := topology.Find(s.topology)
	if err != nil {
		return err
	}
	s.warn(top.Warnings...)
	delay, guessed := service.Place(s.names.Nodes, top)
	if len(guessed) > 0 && len(delay) > 1 {
		s.warn(fmt.Sprintf("topology %s has no place named %s, so other places stand in; for your own round trips, pass --topology FILE.csv", top.Name, list(guessed)))
	}
	s.trial = service.Configured(cfg, at, delay, s.seed)
	for _, w := range s.trial.Setup.Weights {
		s.weights = append(s.weights, int(w))
	}
	s.report = pagesReport{
		Budget: budget.Name, Limit: b.Limit(), Mode: epoch.ModeName(b.Spec().Mode), Nodes: s.names.Nodes,
		RoundTripMillis: engine.LongestRoundTrip(delay).Milliseconds(),
	}
	return nil
}

// changesSharing reports whether a class shares capacity with other classes differently than by default.
func changesSharing(c allocator.ClassSpec) bool {
	lendsAll := c.Lend == allocator.Whole || c.Lend == allocator.Unlimited
	return !lendsAll || c.Borrow != allocator.Unlimited || c.Preempts
}

// readFiles returns the pages or the log that the files contain, or neither if there are no files.
func (s *simPages) readFiles(ctx context.Context, files []string) (pages []visitors.Page, log *visitors.Log, err error) {
	in := &pagesInput{ctx: ctx}
	for _, name := range files {
		if info, err := os.Stat(name); err == nil {
			in.size += info.Size()
		}
	}
	var warnings []string
	var stop func()
	in.progress, stop = s.progress("megabytes read", false)
	defer func() { stop(); s.warn(warnings...) }()
	all := &visitors.Log{Nodes: s.names.Nodes, Classes: s.names.Classes, Weights: s.weights}
	if len(s.files(nil)) > 0 {
		all.Budget = s.report.Budget
	}
	for _, name := range files {
		if in.file, err = os.Open(name); err != nil {
			return nil, nil, err
		}
		r := bufio.NewReader(in)
		var notes []string
		more, err := visitors.ReadPages(r)
		if more == nil && err == nil {
			log = all
			notes, err = log.Read(r)
		}
		if err = errors.Join(err, in.file.Close()); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", name, err)
		}
		for _, note := range notes {
			warnings = append(warnings, name+": "+note)
		}
		if pages = append(pages, more...); pages != nil && log != nil {
			return nil, nil, pagesUsageError("%s: give either pages or access logs, not both", name)
		}
	}
	return pages, log, nil
}

// pagesInput reads the input files one after another, limits their size and reports progress.
type pagesInput struct {
	ctx        context.Context
	file       io.ReadCloser
	read, size int64 // bytes; size excludes pipes
	progress   func(done, all int)
}

func (in *pagesInput) Read(b []byte) (int, error) {
	if max(in.read, in.size) > pagesInputMax {
		return 0, fmt.Errorf("the input is larger than %d GiB; fix: keep only the busiest hours", pagesInputMax>>30)
	}
	n, err := in.file.Read(b)
	in.read += int64(n)
	if in.progress != nil {
		in.progress(int(in.read/1e6), int(max(in.read, in.size)/1e6))
	}
	return n, cmp.Or(in.ctx.Err(), err)
}

func (s *simPages) visitorRate() (float64, error) {
	text := cmp.Or(s.rate, "30%")
	var part config.Percent
	if strings.HasSuffix(text, "%") && part.UnmarshalText([]byte(text)) == nil && part > 0 {
		return s.limit * float64(part) / 1e6, nil
	}
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "/s"
	}
	if a, err := config.ParseAmount(text); err == nil && a.Unit == config.Requests && a.Rate > 0 {
		return float64(a.Rate) / float64(allocator.Unit), nil
	}
	return 0, pagesUsageError("--rate %s: write requests above 0, such as 50/s or 600/min, or a part of the limit, such as 30%%", s.rate)
}

func (s *simPages) drawVisits(pages []visitors.Page) error {
	perSecond, err := s.visitorRate()
	if err != nil {
		return err
	}
	if err := tooManyRequests("the visitors", perSecond*s.duration.Seconds(), pagesRequestsMax); err != nil {
		return err
	}
	what := count(len(pages), "recorded page", "recorded pages")
	if pages == nil {
		pages, what = visitors.Typical(), "made-up pages"
	}
	visits := visitors.Traffic{Pages: pages, Rate: perSecond, Nodes: s.weights}.Visits(s.seed, s.duration)
	if len(visits) == 0 {
		return pagesUsageError("no visitor arrives within %s at %s: raise --duration or --rate", s.duration, rate(perSecond, ""))
	}
	s.trial.Span, s.trial.Groups = s.duration, []service.Group{{Request: engine.Request{Cost: 1, NoWait: s.noWait}, Visits: visits}}
	s.report.Traffic = fmt.Sprintf("%s at %s (%.0f%% of the limit) for %s", what, rate(perSecond, ""), 100*perSecond/s.limit, formatSeconds(s.duration.Seconds()))
	if len(s.names.Classes) > 1 {
		s.flood = cmp.Or(s.flood, "one")
	}
	return nil
}

func (s *simPages) replay(log *visitors.Log) error {
	if s.rate != "" {
		return pagesUsageError("--rate applies to pages; a log is replayed at its own times")
	}
	r := log.Busiest(s.duration, s.seed)
	if err := tooManyRequests("the visitors", float64(r.Requests), pagesRequestsMax); err != nil {
		return err
	}
	t, groups := &s.trial, map[engine.Request]int{}
	for _, v := range r.Visits {
		request := engine.Request{Class: v.Class, Cost: v.Cost, NoWait: s.noWait}
		if _, ok := groups[request]; !ok {
			groups[request] = len(t.Groups)
			t.Groups = append(t.Groups, service.Group{Request: request})
		}
		g := &t.Groups[groups[request]]
		g.Visits = append(g.Visits, v.Visit)
		t.Setup.MaxCost = max(t.Setup.MaxCost, v.Cost)
	}
	t.Span = r.Span
	what := "the whole log"
	if r.Requests < r.Logged {
		what = fmt.Sprintf("the busiest %d of %d logged requests", r.Requests, r.Logged)
	}
	s.report.Traffic = fmt.Sprintf("%s: %s from %s UTC", what, formatSeconds(r.Span.Seconds()), r.Start.Format(time.DateTime))
	return nil
}

func tooManyRequests(who string, requests float64, most int) error {
	if requests > float64(most) {
		return pagesUsageError("%s would send %.0f requests, and at most %d million can be simulated: lower --duration", who, requests, most/1_000_000)
	}
	return nil
}

func (s *simPages) addFlood() error {
	s.report.Flood = "none"
	if s.flood == "" || s.flood == "none" {
		return nil
	}
	total, class := floodTimesLimit*s.limit, len(s.names.Classes)-1
	flood := service.Stream{Request: engine.Request{Class: class, Cost: 1, NoWait: s.noWait}, Rate: total}
	where := "all nodes"
	if s.flood == "one" {
		flood.Node = slices.Index(s.weights, slices.Max(s.weights))
		s.trial.Streams = []service.Stream{flood}
		where = s.names.Nodes[flood.Node]
	} else {
		for node := range s.weights {
			flood.Node, flood.Rate = node, total/float64(len(s.weights))
			s.trial.Streams = append(s.trial.Streams, flood)
		}
	}
	s.report.Flood = fmt.Sprintf("%s of class %s at %s", rate(total, ""), s.names.Classes[class], where)
	return tooManyRequests("the flood", total*s.trial.Span.Seconds(), pagesFloodMax)
}
