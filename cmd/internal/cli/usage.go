package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/model/api"
)

const thisMonth = "now"

func usageCommand(p *program) *cobra.Command {
	a := &nodeCommand{program: p}
	var month string
	var asCSV, onlyTenants bool
	cmd := &cobra.Command{
		Use:   "usage [--month [YYYY-MM]]",
		Short: "Show the month's bill by team and model, and its usage by tenant",
		Long: `Show a month's calls to model providers, summed over all nodes, including nodes that have
left. You can query any node, and the output warns if calls may be missing. Each call is
billed at the price that was configured when it was made.

The table rounds to the cent. CSV and JSON have exact amounts and every kind of token.

If classes use fair sharing, a second table has the cluster-wide usage of their heaviest tenants.`,
		Example: `  subak usage --month
  subak usage --month 2026-03 --csv > march.csv
  subak usage --tenants --csv > tenants.csv`,
		Args: func(_ *cobra.Command, args []string) error {
			if month == thisMonth { // --month has an optional value, so "--month 2026-03" leaves the month in args
				month = ""
				if len(args) > 0 {
					month, args = args[0], args[1:]
				}
			}
			switch {
			case len(args) > 0:
				return errors.New("expected no arguments; write the month as --month 2026-03")
			case month != "" && !spending.IsMonth(month):
				return fmt.Errorf("--month %q is not a year and a month, such as 2026-03", month)
			case asCSV && p.json:
				return errors.New("give --csv or --json, not both")
			}
			return nil
		},
		RunE: a.runWithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			bill, err := c.Usage(ctx, month)
			switch {
			case notFound(err):
				return &failure{exitRefused, err, ""}
			case err != nil:
				return err
			case onlyTenants && bill.Tenants == nil:
				return &failure{exitRefused, errors.New("this node has no usage of tenants"), "add fair: true to the tenants of a budget"}
			case onlyTenants && asCSV:
				return p.writeCSV(bill.Tenants.CSV(bill.Month), withMissingTimes(bill.Tenants.Gaps, bill.Tenants.Missing))
			case onlyTenants:
				return p.show(bill, new(page).tenantUsage(bill.Month, bill.Tenants, len(bill.Tenants.Lines)))
			case !asCSV:
				return p.show(bill, usagePage(&bill))
			case len(bill.Lines) == 0 && bill.Tenants != nil:
				bill.Gaps = append(bill.Gaps, "no call to a model is counted; for the usage of tenants, add --tenants")
			}
			return p.writeCSV(bill.CSV(), withMissingTimes(bill.Gaps, bill.Missing))
		}),
	}
	cmd.Flags().StringVar(&month, "month", "", "the month, as `YYYY-MM` (default: the current month)")
	cmd.Flags().Lookup("month").NoOptDefVal = thisMonth
	cmd.Flags().BoolVar(&asCSV, "csv", false, "print CSV, with a line for each team, model and kind of token")
	cmd.Flags().BoolVar(&onlyTenants, "tenants", false, "list every tenant of the classes with fair sharing instead of the bill; works with --csv")
	return a.withFlags(cmd)
}

func (p *program) writeCSV(rows, warnings []string) error {
	return errors.Join(new(page).lines("", rows).writeTo(p.out), new(page).lines("warning: ", warnings).writeTo(p.err))
}

// usageRow is a row of the table, in which similar kinds of token share a column.
type usageRow struct {
	calls, guessed, pending, unpriced int64
	input, cached, written, output    int64
	cost, estimated                   money.Sum
}

func (r *usageRow) add(l *api.UsageLine) *usageRow {
	r.calls = r.calls + l.Calls
	r.guessed = r.guessed + l.Guessed
	r.unpriced = r.unpriced + l.Unpriced
	r.cost = r.cost.Plus(money.ParseSum(l.USD))
	r.pending, r.estimated = r.pending+l.Pending, r.estimated.Plus(money.ParseSum(l.EstimatedUSD))
	for _, k := range l.Kinds {
		switch pricing.KindNamed(k.Kind).General() {
		case pricing.CachedInput:
			r.cached += k.Tokens
		case pricing.CacheWrite:
			r.written += k.Tokens
		case pricing.Input:
			r.input += k.Tokens
		case pricing.Output:
			r.output += k.Tokens
		}
	}
	return r
}

func (r *usageRow) cells(team, model string) []string {
	cost := roundedDollars(r.cost)
	if r.unpriced == r.calls {
		cost = "-"
	}
	return []string{
		team, model, humanize.Comma(r.calls), humanize.Comma(r.input), humanize.Comma(r.cached), humanize.Comma(r.written), humanize.Comma(r.output),
		cost, roundedDollars(r.estimated),
	}
}

func roundedDollars(s money.Sum) string {
	cents := money.Add(s.Micro, money.Cent/2) / money.Cent
	if cents == 0 && s.CeilMicro() > 0 {
		return "<$0.01"
	}
	return fmt.Sprintf("$%s.%02d", humanize.Comma(cents/100), cents%100)
}

// usagePage formats the bill and the usage by tenant. It omits the bill if the cluster counts only
// tenants.
func usagePage(all *api.Usage) *page {
	if all.Tenants == nil {
		return billPage(all)
	}
	countsOnlyTenants := len(all.Months) == 0 && len(all.Tenants.Months) > 0
	onlyBillHasGaps := !all.Complete && all.Tenants.Complete // then only the bill says that data is missing
	if countsOnlyTenants && !onlyBillHasGaps {
		return new(page).tenantUsage(all.Month, all.Tenants, tenantsShown)
	}
	p := billPage(all)
	p.line("")
	return p.tenantUsage(all.Month, all.Tenants, tenantsShown)
}

func billPage(bill *api.Usage) *page {
	p := &page{}
	var rows [][]string
	var team, total usageRow
	for i, first := 0, 0; i < len(bill.Lines); i++ {
		l := &bill.Lines[i]
		rows = append(rows, new(usageRow).add(l).cells(l.Team, l.Model))
		team.add(l)
		total.add(l)
		if i+1 < len(bill.Lines) && bill.Lines[i+1].Team == l.Team {
			continue
		}
		if i > first {
			rows = append(rows, team.cells(l.Team, "(all)"))
		}
		team, first = usageRow{}, i+1
	}
	if len(rows) == 0 {
		p.line("No call to a model is counted in %s. Months with calls: %s.", bill.Month, cmp.Or(list(bill.Months), "none"))
	} else {
		p.line("%s, from the first call at %s\n", bill.Month, formatTime(bill.Since))
		rows = slices.Concat([][]string{{"TEAM", "MODEL", ">CALLS", ">INPUT", ">CACHED", ">CACHE WRITE", ">OUTPUT", ">COST", ">OF IT ESTIMATED"}}, rows, [][]string{total.cells("(all)", "(all)")})
		if bill.EstimatedUSD == "" {
			for i, row := range rows {
				rows[i] = row[:len(row)-1]
			}
		}
		p.table("", rows[0], rows[1:])
		p.line("")
	}
	if total.guessed > 0 {
		p.line("The tokens of %s are estimates, since the response was truncated or has not stated them.", count(int(total.guessed), "call", "calls"))
	}
	if total.pending > 0 {
		p.line("Pending: %s in batches or in the background. The estimate is replaced when the team fetches the result.", count(int(total.pending), "call", "calls"))
		if len(bill.Missing) > 0 {
			p.line("Subtract the estimates to get a lower bound, because the missing calls may have replaced them.")
		}
	}
	return p.unpriced(bill.Lines).countedAt(bill.Nodes, withMissingTimes(bill.Gaps, bill.Missing))
}

// unpriced lists what the bill lacks a price for.
func (p *page) unpriced(lines []api.UsageLine) *page {
	var withoutPrices int64
	var ignored []string
	for _, l := range lines {
		for _, r := range l.UnpricedReasons {
			if r.Reason == spending.NoPrices {
				withoutPrices += r.Calls
			} else {
				p.line("UNPRICED: %s in %s of %s to %s.", r.Reason, count(int(r.Calls), "call", "calls"), l.Team, l.Model)
			}
		}
		if l.IgnoredFields != nil {
			ignored = append(ignored, fmt.Sprintf("%s in the price table's entry for %s.", strings.Join(l.IgnoredFields, ", "), l.Model))
		}
	}
	if withoutPrices > 0 {
		p.line("There is no cost for %s, since the node had no prices.", count(int(withoutPrices), "call", "calls"))
	}
	slices.Sort(ignored)
	return p.lines("IGNORED: ", slices.Compact(ignored))
}

// withMissingTimes appends to the causes of an incomplete report the times that it may lack.
func withMissingTimes(gaps []string, missing []api.Interval) []string {
	gaps = slices.Clone(gaps)
	for _, i := range missing {
		gaps = append(gaps, fmt.Sprintf("the figures are a lower bound, and may lack usage from %s to %s", formatTime(i.From), formatTime(i.To)))
	}
	return gaps
}

func (p *page) countedAt(nodes []api.UsageNode, gaps []string) *page {
	in := func(states ...api.UsageState) (n int) {
		for _, node := range nodes {
			if slices.Contains(states, node.State) {
				n++
			}
		}
		return n
	}
	words := "Counted at " + count(in(api.UsageCurrent, api.UsageCrashed, api.UsageOld, api.UsageStopped), "node", "nodes")
	if stopped := in(api.UsageStopped); stopped > 0 {
		words += fmt.Sprintf(", of which %d stopped as planned", stopped)
	}
	p.line("%s.", words)
	return p.lines("INCOMPLETE: ", gaps)
}
