package cli

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/internal/sim/evaluation"
	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/internal/sim/topology"
)

func (p *program) simCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "sim",
		Short: "Simulate how much demand different ways of sharing a budget serve",
		Long: `Compare ways of sharing a budget on the eight built-in contention scenarios, on a
scenario file, or on a trace of your traffic. The simulator does not contact a cluster.`,
	}
	cmd.AddCommand(p.simScenariosCommand(), p.simMethodsCommand(), p.simRunCommand(), p.simPagesCommand(), p.simAblateCommand(), p.simSteerCommand())
	return cmd
}

func (p *program) simScenariosCommand() *cobra.Command {
	var show string
	cmd := &cobra.Command{
		Use:   "scenarios",
		Short: "List the contention scenarios, or print one as a file",
		Example: `  subak sim scenarios
  subak sim scenarios --show S5 > mine.yaml`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if show != "" {
				text := contention.Source(show)
				if text == nil {
					_, err := contention.Find(show)
					return err
				}
				_, err := p.out.Write(text)
				return err
			}
			var all []contention.Scenario
			page := &page{}
			for _, name := range contention.Names() {
				s, err := contention.Find(name)
				if err != nil {
					return err
				}
				all = append(all, s)
				page.line("%s  %s\n    %s", s.Name, s.Title, strings.TrimSpace(s.Why))
			}
			return p.show(all, page)
		},
	}
	cmd.Flags().StringVar(&show, "show", "", "print the file of one scenario")
	return p.withJSON(cmd)
}

func (p *program) simMethodsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "methods",
		Short: "List the ways to share a budget",
		Args:  cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			page := &page{}
			var rows [][]string
			for _, m := range evaluation.Methods() {
				rows = append(rows, []string{m.Name, m.Title, m.Description})
			}
			page.table("", []string{"METHOD", "IN TABLES", "WHAT IT IS"}, rows)
			return p.show(evaluation.Methods(), page)
		},
	}
	return p.withJSON(cmd)
}

// simRun holds the state of one invocation of subak sim run or subak sim ablate.
type simRun struct {
	*program
	methods, lags             string
	seeds, cycles, workers    int
	limit                     int64
	topology                  string
	trace, budget, budgetName string
	against                   string
	change                    evaluation.WhatIfChange
	csv, markdown, quiet      bool
	protocol                  bool
	report                    string // path of the HTML report
	decimal                   string
	tables                    bool
	topo                      topology.Topology        // the scenarios' topology, once loaded
	traceBudget               *evaluation.WhatIfBudget // the budget for --trace, once loaded
}

func (p *program) simRunCommand() *cobra.Command {
	s := &simRun{program: p}
	cmd := &cobra.Command{
		Use:   "run [all | SCENARIO | FILE.yaml]...",
		Short: "Simulate scenarios or a trace and print what is served",
		Long: `Print how much of the demand each sharing method serves. The arguments are scenario
names, scenario files or "all". To simulate your own traffic, pass --trace and --config.

A trace is a CSV file with the columns time (seconds or a date), location (a node's
name), class and demand (units per second). The optional column legit is the legitimate
part of the demand. The --config file needs only nodes and budgets; a node's full
configuration works too. The output has one line per class; --tables compares all methods.

--against, --set-limit, --set-reserve and --set-weight compare the budget with a
modified one. To see what a lost node or a partition costs, run subak drill.`,
		Example: `  subak sim run all
  subak sim run S3 S5 --method paper,pool-first,revocable --lag 1
  subak sim run mine.yaml --seeds 1
  subak sim run --trace my.csv --config subak.yaml
  subak sim run --trace my.csv --config subak.yaml --set-limit 15000/s
  subak sim run all --json > figures.json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("without") {
				return &failure{exitUsage, errors.New("--without is gone, because it ignored that a lost node's capacity stays unused"), "run subak drill -c FILE --trace FILE.csv --phases crash"}
			}
			// These flags affect only the detailed tables, so any of them implies --tables.
			s.tables = s.tables || slices.ContainsFunc([]string{"method", "lag", "json", "csv", "markdown", "report"}, cmd.Flags().Changed)
			if err := s.findBudget(); err != nil {
				return err
			}
			return s.run(cmd.Context(), args)
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.methods, "method", "", "methods to compare, such as paper,pool-first (see subak sim methods); default all")
	f.StringVar(&s.lags, "lag", "1,0", "delay between demand and allocation, in cycles (time steps): 0, 1 or 1,0")
	s.limit = 100_000
	f.Var((*perSecond)(&s.limit), "limit", "the `RATE` of a scenario's budget")
	f.StringVar(&s.topology, "topology", "cities22", "node locations for scenarios: cities22, five or a .csv of round-trip times")
	f.StringVar(&s.trace, "trace", "", "CSV file with your own demand")
	f.StringVar(&s.decimal, "decimal", "", "decimal mark of the trace: point or comma (default: detected)")
	f.BoolVar(&s.tables, "tables", false, "with --trace, print the tables of all methods instead of the summary")
	p.withConfig(cmd)
	f.StringVar(&s.budget, "budget", "", "the budget's `NAME`, if --config has several; without --config, the configuration file")
	f.StringVar(&s.budgetName, "budget-name", "", "the budget's name, if --budget is the file")
	hideInShortHelp(cmd, "budget-name")
	f.StringVar(&s.against, "against", "", "another file with a budget for the same nodes and classes, to compare with")
	f.StringVar(&s.change.Limit, "set-limit", "", "what if the limit were this, such as 12000/s")
	f.StringToStringVar(&s.change.Reserve, "set-reserve", nil, "what if classes had these `RESERVES`, such as high=70%,low=30%")
	f.StringToStringVar(&s.change.Weights, "set-weight", nil, "what if nodes had these `WEIGHTS`, such as ams=80")
	f.String("without", "", "removed")
	_ = f.MarkHidden("without")
	f.BoolVar(&s.protocol, "protocol", true, "with \"all\", also simulate complete nodes that gossip; this takes most of the run time")
	f.BoolVar(&s.csv, "csv", false, "print CSV instead of tables")
	f.StringVar(&s.report, "report", "", "write an HTML page with plots to this file")
	return s.withFlags(cmd)
}

// withFlags adds the flags that run and ablate share.
func (s *simRun) withFlags(cmd *cobra.Command) *cobra.Command {
	f := cmd.Flags()
	f.IntVar(&s.seeds, "seeds", 5, "number of seeds for each scenario")
	f.IntVar(&s.cycles, "cycles", 600, "length of a scenario, in cycles (time steps)")
	f.IntVar(&s.workers, "workers", 0, "number of parallel simulations (default one per core)")
	f.BoolVar(&s.markdown, "markdown", false, "print tables in Markdown")
	f.BoolVar(&s.quiet, "quiet", false, "do not show progress")
	return s.withJSON(cmd)
}

func (s *simRun) run(ctx context.Context, args []string) error {
	plan, checkable, err := s.plan(args)
	if err != nil {
		return err
	}
	if s.traceBudget != nil && !s.tables {
		return s.summarize(ctx, plan)
	}
	r, err := s.runPlan(ctx, plan, "runs")
	if err != nil {
		return err
	}
	r.Settings.Budget, r.Settings.WhatIf = s.budgetWords(), s.change.Description()
	if s.traceBudget != nil {
		r.Settings.Classes = s.traceBudget.Names().Classes
	}
	if err := s.vertices(r, plan); err != nil {
		return err
	}
	if s.protocol && slices.Equal(args, []string{"all"}) {
		if r.Protocol, err = s.throughProtocol(ctx, plan); err != nil {
			return err
		}
	}
	if checkable {
		shifted, err := s.fromNoon(ctx, plan)
		if err != nil {
			return err
		}
		r.CheckClaims(shifted)
	}
	if err := s.print(r); err != nil {
		return err
	}
	return claimsError(r.Broken(), len(r.Claims))
}

func claimsError(broken, all int) error {
	if broken > 0 {
		return &failure{exitBroken, fmt.Errorf("%s of %d not kept", count(broken, "claim", "claims"), all), ""}
	}
	return nil
}

// fromNoon runs a variant of scenario S7 whose simulated day starts at noon. It uses the allocation
// method named "paper", with a lag of one cycle (time step).
func (s *simRun) fromNoon(ctx context.Context, plan *evaluation.Plan) (*evaluation.Line, error) {
	one, err := contention.Find("S7")
	if err != nil {
		return nil, err
	}
	one.Sun.Begins = one.Sun.Day / 2
	methods, err := evaluation.Find([]string{"paper"})
	if err != nil {
		return nil, err
	}
	noon := &evaluation.Plan{Cases: []evaluation.Case{evaluation.Contended(&one, s.topo, s.limit, s.cycles)}, Methods: methods, Lags: []int{1}, Seeds: plan.Seeds, Workers: plan.Workers}
	rows, err := evaluation.Run(ctx, noon)
	if err != nil {
		return nil, err
	}
	return evaluation.NewReport(noon, rows).Find("S7", "paper", 1), nil
}

// vertexEvery is the sampling interval, in cycles (time steps), at which the allocation's linear
// program is solved by the simplex method. Solving every cycle would be too slow: the simplex
// method takes milliseconds, far longer than the closed-form methods.
const vertexEvery = 60

// vertices adds to the report how much demand would be served if the linear program that allocates
// a budget to two classes were solved by the simplex method, which yields a vertex solution. It
// does nothing unless the plan includes the method lp2. It stops at the first case that does not
// have exactly two classes, or that has more than 100 nodes.
func (s *simRun) vertices(r *evaluation.Report, plan *evaluation.Plan) error {
	if !slices.ContainsFunc(plan.Methods, func(m evaluation.Method) bool { return m.Name == "lp2" }) {
		return nil
	}
	for _, c := range plan.Cases {
		if len(c.Spec.Classes) != 2 || len(c.Spec.Weights) > 100 {
			return nil
		}
		t, err := c.Open(plan.Seeds[0])
		if err != nil {
			return err
		}
		percent, cycles, err := evaluation.VertexPercent(t, c.Spec, vertexEvery)
		if err != nil {
			return fmt.Errorf("%s: %w", c.Name, err)
		}
		r.Vertices = append(r.Vertices, evaluation.Vertex{Case: c.Name, Percent: percent, Cycles: cycles})
	}
	return nil
}

func (s *simRun) budgetWords() string {
	if s.traceBudget != nil {
		return s.traceBudget.Limit()
	}
	return fmt.Sprintf("%d/s", s.limit)
}

// protocolLimit is the budget, in requests per second, for the simulations that run complete nodes
// and decide every request individually. The testbed uses the same value.
const protocolLimit = 1100

func (s *simRun) throughProtocol(ctx context.Context, plan *evaluation.Plan) ([]evaluation.ProtocolRow, error) {
	c := contention.DefaultSimulation()
	c.Topology, c.Limit = s.topo, protocolLimit
	onProgress, stop := s.progress("through the protocol", s.quiet)
	defer stop()
	return evaluation.RunProtocol(ctx, &evaluation.ProtocolPlan{Simulation: c, Scenarios: contention.Names(), Seeds: plan.Seeds, Workers: plan.Workers, Progress: onProgress})
}

func simUsageError(format string, args ...any) error {
	return &failure{exitUsage, fmt.Errorf(format, args...), "see subak sim run --help"}
}

// plan builds the simulation plan from the command line. checkable is true if the plan runs all
// eight built-in scenarios with the settings used in the documentation, so that the results can be
// compared with the documented ones.
func (s *simRun) plan(args []string) (plan *evaluation.Plan, checkable bool, err error) {
	plan = &evaluation.Plan{Workers: s.workers}
	if plan.Workers <= 0 {
		plan.Workers = runtime.GOMAXPROCS(0)
	}
	if plan.Methods, err = s.selectMethods(); err != nil {
		return nil, false, err
	}
	for _, text := range strings.Split(s.lags, ",") {
		lag, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || lag < 0 || lag > 1 || slices.Contains(plan.Lags, lag) {
			return nil, false, simUsageError("--lag %s: write 0, 1 or 1,0", s.lags)
		}
		plan.Lags = append(plan.Lags, lag)
	}
	if s.trace != "" || s.budget != "" {
		if len(args) > 0 || s.trace == "" || s.budget == "" {
			return nil, false, simUsageError("a trace is simulated by --trace FILE.csv with --config FILE.yaml, and without scenarios")
		}
		plan.Seeds = []uint64{0}
		plan.Cases, err = s.traceCases()
		return plan, false, err
	}
	if !s.change.Zero() || s.against != "" {
		return nil, false, simUsageError("--against, --set-limit, --set-reserve and --set-weight change the budget of a --trace")
	}
	if s.seeds < 1 || s.seeds > 1000 || s.cycles < 3 || s.cycles > 1_000_000 {
		return nil, false, simUsageError("%d seeds of %d cycles: write 1 to 1000 seeds, and 3 to 1000000 cycles", s.seeds, s.cycles)
	}
	for n := range s.seeds {
		plan.Seeds = append(plan.Seeds, uint64(n+1))
	}
	plan.Cases, err = s.scenarios(args)
	published := s.topology == "cities22" && s.cycles == 600 && s.seeds == 5
	return plan, published && slices.Equal(args, []string{"all"}), err
}

// selectMethods returns the methods named by --method, or all methods. The method "configured" is
// included by default only if there is a budget file.
func (s *simRun) selectMethods() ([]evaluation.Method, error) {
	if s.methods != "" {
		return evaluation.Find(strings.Split(s.methods, ","))
	}
	all := evaluation.Methods()
	if s.budget == "" {
		all = slices.DeleteFunc(all, func(m evaluation.Method) bool { return m.Name == evaluation.Configured })
	}
	return all, nil
}

// scenarios returns one case for each argument, which names a built-in scenario or a scenario file.
func (s *simRun) scenarios(args []string) ([]evaluation.Case, error) {
	if len(args) == 0 {
		return nil, simUsageError("name scenarios, files of your own, or all")
	}
	top, err := topology.Find(s.topology)
	if err != nil {
		return nil, err
	}
	s.topo = top
	s.warn(top.Warnings...)
	if len(args) == 1 && args[0] == "all" {
		args = contention.Names()
	}
	var cases []evaluation.Case
	for _, arg := range args {
		one, err := s.readScenario(arg, top)
		if err == nil {
			_, err = one.Trace(top, s.limit, 1)
		}
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(cases, func(c evaluation.Case) bool { return c.Name == one.Name }) {
			return nil, simUsageError("two scenarios are called %s", one.Name)
		}
		cases = append(cases, evaluation.Contended(&one, top, s.limit, s.cycles))
	}
	return cases, nil
}

// readScenario returns a built-in scenario, or reads a scenario file if arg looks like a path.
func (s *simRun) readScenario(arg string, top topology.Topology) (contention.Scenario, error) {
	if !strings.ContainsAny(arg, "./") {
		return contention.Find(arg)
	}
	text, err := textfile.ReadFile(arg, yamlfile.MaxBytes)
	if err != nil {
		return contention.Scenario{}, err
	}
	one, err := contention.Read(arg, text)
	if err != nil {
		return one, err
	}
	s.warn(one.Warnings...)
	if place := one.Flood.Place; place != "" && top.Index(place) < 0 {
		s.warn(fmt.Sprintf("%s: flood.place: the topology has no place %q, so the flood goes to the place with the largest weight; %s", arg, place, yamlfile.Suggestion(place, top.Names())))
	}
	return one, nil
}

func (s *simRun) print(r *evaluation.Report) error {
	if s.report != "" {
		if err := atomicfile.Publish(s.report, r.HTML); err != nil {
			return err
		}
	}
	if s.csv && !s.json {
		return r.CSV(s.out)
	}
	return s.printAs(r, r.Document())
}

func (s *simRun) printAs(value any, doc report.Document) error {
	switch {
	case s.json:
		return printJSON(s.out, value)
	case s.markdown:
		return doc.Markdown(s.out)
	}
	return doc.Text(s.out)
}
