package accounts

import (
	"cmp"
	"context"
	"time"

	"github.com/subak-io/subak/internal/base/money"
	"github.com/subak-io/subak/internal/durable/parts"
	"github.com/subak-io/subak/internal/gateway/pricing"
	"github.com/subak-io/subak/internal/gateway/spending"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/usage"
)

// Usage fetches the counts of a month from all nodes, and returns their sum as a bill. The month ""
// means the current one.
func (b *Bills) Usage(ctx context.Context, month string) (api.Usage, error) {
	q := parts.Query{Month: cmp.Or(month, b.Spending.Month(time.Now())), Items: "calls", Escape: usage.Field}
	if roster := b.roster.Load(); roster != nil {
		q.Roster = *roster
	}
	var sum spending.Total
	report, err := b.Gather(ctx, q, sum.AddPart)
	if err != nil {
		return api.Usage{}, err
	}
	lines, err := b.Spending.Lines(q.Month, &sum)
	if err != nil {
		return api.Usage{}, err
	}
	bill := usageOf(q.Month, lines)
	bill.Months = append(bill.Months, b.Spending.Counted()...)
	bill.Since = report.Since
	bill.Nodes = NodesOf(&report)
	bill.Complete = len(report.Gaps) == 0
	bill.Gaps = report.Gaps
	bill.Missing = missingOf(&report)
	return bill, nil
}

func missingOf(r *parts.Report) (missing []api.Interval) {
	for _, span := range r.Missing {
		missing = append(missing, api.Interval(span))
	}
	return api.MergeIntervals(missing)
}

// MonthSoFar returns the part of a month that has passed.
func (b *Bills) MonthSoFar(month string) []api.Interval {
	return []api.Interval{api.Interval(b.Spending.SoFar(time.Now(), month))}
}

// NodesOf converts the nodes of a report to the admin API's type.
func NodesOf(r *parts.Report) (nodes []api.UsageNode) {
	for _, n := range r.Nodes {
		nodes = append(nodes, api.UsageNode{Name: n.Name, State: api.UsageState(n.State), Until: n.Until})
	}
	return nodes
}

func usageOf(month string, lines []*spending.Line) api.Usage {
	bill := api.Usage{Month: month, Months: []string{}, Lines: make([]api.UsageLine, 0, len(lines))}
	var total, estimated money.Sum
	for _, l := range lines {
		line := api.UsageLine{
			Team: escapeName(l.Team), Model: escapeName(l.Model), Calls: l.Calls, Guessed: l.Estimated, Unpriced: l.Unpriced,
			USD: l.Cost().String(), Kinds: []api.UsageKind{},
			EstimatedUSD: l.EstimatedCost.StringOrEmpty(), Pending: l.Pending, IgnoredFields: l.Ignored.Texts(),
		}
		for _, reason := range l.Reasons {
			line.UnpricedReasons = append(line.UnpricedReasons, api.UsageReason{Reason: reason.Text, Calls: reason.Calls})
		}
		for k := range pricing.Kinds {
			if l.Tokens[k] > 0 {
				line.Kinds = append(line.Kinds, api.UsageKind{Kind: k.String(), Tokens: l.Tokens[k], USD: l.Costs[k].String()})
			}
		}
		bill.Lines = append(bill.Lines, line)
		total = total.Plus(l.Cost())
		estimated = estimated.Plus(l.EstimatedCost)
	}
	bill.USD, bill.EstimatedUSD = total.String(), estimated.StringOrEmpty()
	return bill
}

// escapeName escapes a name, so that it needs no quotes in CSV, and cannot act as a spreadsheet
// formula or terminal control sequence.
func escapeName(name string) string {
	if name == spending.Other || name == spending.None {
		return name
	}
	return usage.Field(name)
}
