package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/atomicfile"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/evaluation"
)

func (p *program) traceCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "trace",
		Short: "Record the demand of a running cluster, for subak sim",
	}
	cmd.AddCommand(p.traceRecordCommand())
	return cmd
}

// recording holds the state of one invocation of subak trace record.
type recording struct {
	*nodeCommand
	budget, out     string
	every, duration time.Duration
}

// Bounds of --every. A node refreshes its status at most four times a second.
const (
	minRecordInterval = 250 * time.Millisecond
	maxRecordInterval = time.Hour
)

func (p *program) traceRecordCommand() *cobra.Command {
	r := &recording{nodeCommand: &nodeCommand{program: p}}
	cmd := &cobra.Command{
		Use:   "record --out FILE.csv",
		Short: "Write the demand of every location and class to a file, until Ctrl-C",
		Long: `Poll one node for the demand of every location and class, and write a trace for
subak sim run --trace. Recording ends after --for, or at Ctrl-C, and only then does the
file appear. A location has no rows for times at which it was not live.`,
		Example: `  subak trace record --for 1h --out monday.csv
  subak drill -c subak.yaml --trace monday.csv`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case r.out == "":
				return &failure{exitUsage, errors.New("--out is missing"), "write --out FILE.csv"}
			case r.every < minRecordInterval || r.every > maxRecordInterval:
				return &failure{exitUsage, fmt.Errorf("--every %v is not between %v and %v", r.every, minRecordInterval, maxRecordInterval), "write --every 1s"}
			case r.duration < 0:
				return &failure{exitUsage, fmt.Errorf("--for %v is negative", r.duration), "write --for 10m, or leave it out"}
			}
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
			defer stop()
			return r.withClient(ctx, r.record)
		},
	}
	f := cmd.Flags()
	f.StringVar(&r.budget, "budget", "", "budget to record, if there are several")
	f.StringVar(&r.out, "out", "", "the file to write")
	f.DurationVar(&r.every, "every", time.Second, "polling interval")
	f.DurationVar(&r.duration, "for", 0, "how long to record; until Ctrl-C by default")
	return r.withFlags(cmd)
}

// recordSummary summarizes a finished recording.
type recordSummary struct {
	File    string `json:"file"`
	Budget  string `json:"budget"`
	Times   int    `json:"times"`
	Missed  int    `json:"missed"`  // polls that failed
	Unheard int    `json:"unheard"` // nodes that were not live, summed over all polls
}

func (r *recording) record(ctx context.Context, c *api.Client) error {
	s, err := c.Status(ctx)
	if err != nil {
		return err
	}
	b, err := r.selectBudget(&s)
	if err != nil {
		return err
	}
	names := evaluation.Names{}
	for _, k := range b.Classes {
		names.Classes = append(names.Classes, k.Name)
	}
	for _, cell := range b.Cells {
		names.Nodes = append(names.Nodes, cell.Node)
	}
	if r.duration > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, r.duration)
		defer stop()
	}
	sum := recordSummary{File: r.out, Budget: b.Name}
	err = atomicfile.Publish(r.out, func(w io.Writer) error {
		trace, err := evaluation.NewCSVWriter(w, names)
		if err != nil {
			return err
		}
		return errors.Join(r.read(ctx, c, trace, names, &s, &sum), trace.Flush())
	})
	if err != nil {
		return err
	}
	page := newPage("%s: budget %s, %s of %s and %s", r.out, sum.Budget, count(sum.Times, "time", "times"), count(len(names.Nodes), "location", "locations"), count(len(names.Classes), "class", "classes"))
	if sum.Missed+sum.Unheard > 0 {
		page.line("%s without an answer, %s unreachable", count(sum.Missed, "reading", "readings"), count(sum.Unheard, "location", "locations"))
	}
	return r.show(sum, page)
}

// selectBudget returns the budget named by --budget, or the only budget.
func (r *recording) selectBudget(s *api.Status) (*api.Budget, error) {
	var names []string
	for i := range s.Budgets {
		if s.Budgets[i].Name == r.budget || r.budget == "" && len(s.Budgets) == 1 {
			return &s.Budgets[i], nil
		}
		names = append(names, s.Budgets[i].Name)
	}
	what := fmt.Errorf("no budget %q", r.budget)
	if r.budget == "" {
		what = fmt.Errorf("the node has %s", count(len(names), "budget", "budgets"))
	}
	return nil, &failure{exitRefused, what, "name one by --budget: " + strings.Join(names, ", ")}
}

// read polls the node and writes one time step per poll until ctx ends. It fails if the budget's
// nodes or classes change, because a trace has a fixed set of both.
func (r *recording) read(ctx context.Context, c *api.Client, trace *evaluation.CSVWriter, names evaluation.Names, s *api.Status, sum *recordSummary) error {
	ticks := time.NewTicker(r.every)
	defer ticks.Stop()
	demand := make([]allocator.Rate, len(names.Nodes)*len(names.Classes))
	var before time.Time
	for {
		if s != nil && s.Time.After(before) {
			before = s.Time
			unheard, err := fillDemand(demand, s, sum.Budget, names)
			if err == nil {
				err = trace.Write(s.Time.UTC().Format("2006-01-02T15:04:05.000Z"), demand)
			}
			if err != nil {
				return err
			}
			sum.Times++
			sum.Unheard += unheard
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticks.C:
		}
		fresh, err := c.Status(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			sum.Missed++
			s = nil
			fmt.Fprintf(r.err, "%s %v\n", time.Now().Format(time.TimeOnly), err)
		default:
			s = &fresh
		}
	}
}

// fillDemand writes the demand of each class at each node into dst, ordered by class and then by
// node. It writes -1 for nodes that are not live, and returns the number of those nodes.
func fillDemand(dst []allocator.Rate, s *api.Status, budget string, names evaluation.Names) (unheard int, err error) {
	b := s.Budget(budget)
	if b == nil || len(b.Cells) != len(names.Nodes) || len(b.Classes) != len(names.Classes) {
		return 0, fmt.Errorf("the budget %s or its nodes have changed; fix: start a new recording", budget)
	}
	for i, cell := range b.Cells {
		if cell.Node != names.Nodes[i] || len(cell.Demand) != len(names.Classes) {
			return 0, fmt.Errorf("the nodes of budget %s have changed; fix: start a new recording", budget)
		}
		if !cell.Live {
			unheard++
		}
		for k, d := range cell.Demand {
			dst[k*len(names.Nodes)+i] = -1
			if cell.Live && d >= 0 && d <= 1e9 {
				dst[k*len(names.Nodes)+i] = allocator.Rate(math.Round(d * float64(allocator.Unit)))
			}
		}
	}
	return unheard, nil
}
