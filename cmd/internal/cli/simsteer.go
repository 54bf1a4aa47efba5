package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/sim/routing"
)

// The default values of --stale and --ticks. The simulation's results are compared with the
// documented results only if both flags have these values.
const steerStale, steerTicks = 2, 300

// simSteer holds the state of one invocation of subak sim steer.
type simSteer struct {
	*program
	input               routing.Input
	change              routing.Change
	methods             []string
	stale, ticks, seeds int
	report              string // path of the HTML report
	quiet               bool
}

func (p *program) simSteerCommand() *cobra.Command {
	s := &simSteer{program: p}
	var scenarios strings.Builder
	for _, one := range routing.Scenarios() {
		fmt.Fprintf(&scenarios, "  %-10s %s\n", one.Name, one.Title)
	}
	cmd := &cobra.Command{
		Use:   "steer [all | SCENARIO]...",
		Short: "Compare methods of steering traffic over backends with the optimum",
		Long: `Compare ways of splitting traffic over backends with the central optimum, on 22 cities
and five backends or on your own network. The scenarios are:

  paper      the price iteration of the source paper, beside the centralized solution
  placement  where the optimum sends the mean demand
` + scenarios.String() + `  large      the flash crowds on 330 locations and 20 backends

By default all scenarios run except placement and large. With your own network, --set-*
or --without, the default is placement, steady, flash and half-lost.

--backends is a list, or CSV with the columns backend, place and capacity. --latencies
is CSV with a row for each location: its name, its demand, and its round trip in ms to
each place, under a header such as location,demand,fra,iad.`,
		Example: `  subak sim steer --report steer.html
  subak sim steer flash --method waterfall,price --stale 5
  subak sim steer --backends fra=4000/s,iad=6000/s --demand 7000/s --set-capacity sin=2000/s
  subak sim steer --latencies rtt.csv --backends backends.csv --without eu`,
		RunE: func(cmd *cobra.Command, args []string) error { return s.run(cmd.Context(), args) },
	}
	f := cmd.Flags()
	f.StringVar(&s.input.Topology, "topology", "", "locations: cities22 (the default), five or a .csv of round-trip times between all locations")
	f.StringVar(&s.input.Latencies, "latencies", "", "CSV of round trips from locations to backends, instead of --topology")
	f.StringVar(&s.input.Backends, "backends", "", "CSV of backends, or places with capacities such as fra=4000/s,iad=6000/s")
	f.StringVar(&s.input.Demand, "demand", "", "total demand, such as 7000/s, or 80% of the capacity")
	f.StringSliceVar(&s.change.Capacity, "set-capacity", nil, "what if backends had these `CAPACITIES`, such as fra=50%; a new place adds a backend")
	f.StringSliceVar(&s.change.Demand, "set-demand", nil, "what if locations had this `DEMAND`, such as ams=900/s or all=+20%")
	f.StringSliceVar(&s.change.RTT, "set-rtt", nil, "what if routes had these round-trip `TIMES`, such as ams:fra=80ms")
	f.StringSliceVar(&s.change.Without, "without", nil, "what if these `BACKENDS` were lost")
	f.StringSliceVar(&s.methods, "method", nil, "`METHODS` to compare (default "+strings.Join(steerMethodNames(), ",")+")")
	f.IntVar(&s.stale, "stale", steerStale, "age of the data that a node has from its peers, in ticks of 200ms")
	f.IntVar(&s.ticks, "ticks", steerTicks, "length of a scenario, in ticks of 200ms")
	f.IntVar(&s.seeds, "seeds", 3, "number of seeds for each scenario")
	f.StringVar(&s.report, "report", "", "write an HTML page with plots to this file")
	f.BoolVar(&s.quiet, "quiet", false, "do not show progress")
	return p.withJSON(cmd)
}

func steerMethodNames() (names []string) {
	for _, m := range routing.Methods() {
		names = append(names, m.Name)
	}
	return names
}

func steerUsageError(format string, args ...any) error {
	return &failure{exitUsage, fmt.Errorf(format, args...), "see subak sim steer --help"}
}

func (s *simSteer) builtIn() bool { return s.input == routing.Input{} && s.change.Description() == "" }

func (s *simSteer) run(ctx context.Context, args []string) error {
	if err := s.checkFlags(); err != nil {
		return err
	}
	r := &routing.Report{Stale: s.stale, WhatIf: s.change.Description(), Methods: routing.Methods()}
	if len(s.methods) > 0 {
		r.Methods = slices.DeleteFunc(r.Methods, func(m routing.Method) bool { return !slices.Contains(s.methods, m.Name) })
	}
	if err := s.simulate(ctx, r, args); err != nil {
		return err
	}
	broken := 0
	if s.builtIn() && s.stale == steerStale && s.ticks == steerTicks {
		broken = r.CheckClaims()
	}
	var err error
	if s.json {
		err = printJSON(s.out, r)
	} else {
		err = r.Document().Text(s.out)
	}
	if err == nil && s.report != "" {
		err = atomicfile.Publish(s.report, r.Document().HTML)
	}
	return cmp.Or(err, claimsError(broken, len(r.Claims)))
}

func (s *simSteer) checkFlags() error {
	for _, f := range []struct {
		name               string
		value, least, most int
	}{{"stale", s.stale, 0, 15}, {"ticks", s.ticks, 20, 3000}, {"seeds", s.seeds, 1, 100}} {
		if f.value < f.least || f.value > f.most {
			return steerUsageError("--%s %d: write %d to %d", f.name, f.value, f.least, f.most)
		}
	}
	for _, name := range s.methods {
		if known := steerMethodNames(); !slices.Contains(known, name) {
			return steerUsageError("there is no method %q; %s", name, yamlfile.Suggestion(name, known))
		}
	}
	return nil
}

// selectScenarios returns the names of the scenarios to run.
func (s *simSteer) selectScenarios(args []string) ([]string, error) {
	var timed []string
	for _, one := range routing.Scenarios() {
		timed = append(timed, one.Name)
	}
	known := append([]string{"all", "placement"}, timed...)
	if s.builtIn() {
		known = append(known, "paper", "large")
	}
	for _, arg := range args {
		switch {
		case slices.Contains(known, arg):
		case arg == "paper" || arg == "large":
			return nil, steerUsageError("the scenario %s has a fixed network; run it without your own and without what-ifs", arg)
		default:
			return nil, steerUsageError("there is no scenario %q; %s", arg, yamlfile.Suggestion(arg, known))
		}
	}
	switch {
	case slices.Contains(args, "all"):
		return known, nil
	case len(args) > 0:
		return args, nil
	case s.builtIn():
		return append(timed, "paper"), nil
	}
	return []string{"placement", "steady", "flash", "half-lost"}, nil
}

func (s *simSteer) simulate(ctx context.Context, r *routing.Report, args []string) error {
	given, warnings, err := s.input.Load()
	if err != nil {
		return err
	}
	changed, more, err := given.With(s.change)
	if err != nil {
		return err
	}
	names, err := s.selectScenarios(args)
	if err != nil {
		return err
	}
	s.warn(append(warnings, more...)...)
	if slices.Contains(names, "paper") {
		if r.Paper, err = routing.RunPaper(); err != nil {
			return err
		}
	}
	if slices.Contains(names, "placement") {
		if r.Placement, err = routing.Place(given); err == nil && r.WhatIf != "" {
			r.Changed, err = routing.Place(changed)
		}
		if err != nil {
			return err
		}
	}
	return s.compare(ctx, r, names, changed)
}

// compare runs the methods in the named scenarios.
func (s *simSteer) compare(ctx context.Context, r *routing.Report, names []string, n *routing.Network) error {
	var cases []routing.Case
	for _, one := range routing.Scenarios() {
		if slices.Contains(names, one.Name) {
			cases = append(cases, routing.Case{Scenario: one, Network: n, Ticks: s.ticks, Seeds: s.seeds})
		}
	}
	if slices.Contains(names, "large") {
		large := routing.LargeCase()
		large.Ticks = min(large.Ticks, s.ticks)
		cases = append(cases, large)
	}
	onProgress, stop := s.progress("scenarios", s.quiet)
	defer stop()
	for done, c := range cases {
		if onProgress != nil {
			onProgress(done, len(cases))
		}
		outcome, err := routing.Run(ctx, c, r.Methods, s.stale)
		if err != nil {
			return err
		}
		r.Outcomes = append(r.Outcomes, outcome)
	}
	return nil
}
