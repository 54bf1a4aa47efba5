package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/admin/overview"
	"github.com/subak-io/subak/internal/model/api"
)

func (p *program) statusCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	var watch time.Duration
	var q statusQuery
	cmd := &cobra.Command{
		Use:   "status [BUDGET]",
		Short: "Show who is refused, where and why, and what is wrong",
		Long: `Show the refusals and problems of the whole cluster, with what to do about them, and
then one node's view of itself, its peers and its limits. With --watch, repeat until
Ctrl-C, even while the node is unreachable.

In a terminal, the details need --all, a budget or --page. A pipe or a file always gets
them. They are the figures of each class, key limit and backend, and how many of the
cluster's recent requests each key limit and rule has matched, 50 on a page.

With more than 20 budgets, the details have a summary and one page of budgets; name a
budget to see its classes. --json prints all budgets unless you name a budget or a page.

` + exitCodes,
		Example: `  subak status
  subak status --all            with each class, key limit and rule
  subak status --watch          every second
  subak status --watch=10s --json`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			q.budget, q.allBudgets = append(args, "")[0], a.json
			canShowPage := q.page >= 1 && q.page <= pageMax && q.budget == ""
			if cmd.Flags().Changed("page") && !canShowPage {
				return &failure{exitUsage, fmt.Errorf("--page %d cannot be shown", q.page), "give a page from 1 on, or the name of a budget, but not both"}
			}
			if watch != 0 && (watch < watchMin || watch > watchMax) {
				return &failure{exitUsage, fmt.Errorf("--watch %v is not between %v and %v", watch, watchMin, watchMax), "write --watch for every second, or --watch=5s"}
			}
			return a.withClient(cmd.Context(), func(ctx context.Context, c *api.Client) error {
				if watch != 0 {
					return a.watchStatus(ctx, c, q, watch)
				}
				s, err := q.fetchAll(ctx, c)
				if err == nil {
					err = a.printStatus(&s, q)
				}
				if err != nil {
					return err
				}
				return statusExitError(&s.Status)
			})
		},
	}
	cmd.Flags().BoolVar(&q.details, "all", false, "show the details in a terminal too")
	cmd.Flags().IntVar(&q.page, "page", 0, "page of budgets and rules to list, starting at 1")
	cmd.Flags().DurationVar(&watch, "watch", 0, "repeat at this interval until Ctrl-C")
	cmd.Flags().Lookup("watch").NoOptDefVal = "1s"
	return a.withFlags(cmd)
}

// Bounds of the --watch interval. A node refreshes its status at most four times a second.
const (
	watchMin = 100 * time.Millisecond
	watchMax = time.Hour
)

// clearScreen moves a terminal's cursor to the top and clears what is below.
const clearScreen = "\x1b[H\x1b[2J"

// watchStatus repeatedly prints the status, or the error from fetching it, until ctx ends.
func (a *nodeCommand) watchStatus(ctx context.Context, c *api.Client, q statusQuery, every time.Duration) error {
	before := ""
	if isTerminal(a.out) && !a.json {
		before = clearScreen
	}
	ticks := time.NewTicker(every)
	defer ticks.Stop()
	for {
		s, err := q.fetchAll(ctx, c)
		fmt.Fprint(a.out, before)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			_, err = fmt.Fprintf(a.err, "%s %v\n", time.Now().Format(time.TimeOnly), err)
		default:
			err = a.printStatus(&s, q)
		}
		if err != nil { // the output was closed
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticks.C:
		}
	}
}

func (a *nodeCommand) printStatus(s *statusResult, q statusQuery) error {
	if a.json {
		return printJSON(a.out, s)
	}
	p := pageFor(a.out)
	if p.onTerminal() && !q.wantsDetails() {
		p.briefStatus(s)
	} else {
		p.fullStatus(s)
	}
	return p.writeTo(a.out)
}

// statusExitError returns the exit code for a status as an error without a message, since the
// printed status already gives the reason.
func statusExitError(s *api.Status) error {
	switch {
	case s.Epoch.Active && summaryOf(s).Over.Count > 0:
		return &failure{code: exitBroken}
	case !s.Ready:
		return &failure{code: exitNotReady}
	}
	lost := slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool { return a.Kind == api.AlarmLoss || len(a.Losses) > 0 })
	return failUnless(nil, len(s.Reload.Problems) == 0 && !lost)
}

// nodeLines writes which node responds, and whether it serves.
func (p *page) nodeLines(s *api.Status, o *api.Overview) {
	p.labelled("node", fmt.Sprintf("%s of cluster %s, up %s, version %s", s.Node, s.Cluster, formatSeconds(s.Uptime), cmp.Or(s.Version, "unknown")))
	if s.Baseline != "" {
		p.labelled("BASELINE", s.Baseline+": this node is for comparisons; the budget is not protected")
	}
	p.labelled("ready", readyWords(s, o)...)
	if s.StartedEmpty {
		p.labelled("state", api.StartedEmptyWords)
	}
	p.labelled("UNPRICED", s.Unpriced...)
	p.labelled("TAKEOVER", takeoverWords(s)...)
}

func (p *page) fullStatus(r *statusResult) *page {
	s, o := r.described()
	p.overview(o)
	p.nodeLines(s, o)
	p.labelled("budget", budgetSummaryLines(s)...)
	p.labelled("views", viewWords(s)...)
	if s.Membership != nil && len(s.Membership.Words) > 0 {
		p.labelled("roster", s.Membership.Words[0]) // the overview has the rest
	}
	p.labelled("config", configWords(s)...)
	p.labelled("pinned", pinWords(s)...)
	p.labelled("domains", domainWords(s.RateLimitDomains))
	p.labelled("change", s.Change)
	p.labelled("gossip", s.DroppedWords...)
	p.matches(r.Matches, r.page)
	budgetsPart(p, s, r.Overview == nil)
	keyCounterPart(p, s.Keys)
	steeringPart(p, s.Steering)
	return p
}

func readyWords(s *api.Status, o *api.Overview) []string {
	words := []string{yesNo(s.Ready)}
	reason := s.Readiness
	if overview.HasAdvice(o.Problems, reason.IfGone) {
		reason.IfGone = ""
	}
	if s.Reason != "" {
		words[0] += ": " + reason.String()
	}
	if s.Provisional || s.Membership != nil {
		return words // the remaining hints apply only to a node in a manually listed roster
	}
	switch s.Join {
	case api.NeverJoined:
		words = append(words, "it has never met a peer: check gossip.seeds, the keys, and that firewalls pass both UDP and TCP")
	case api.LostPeers:
		if slices.ContainsFunc(s.Members, func(m api.Member) bool { return m.Listed && !m.Self && m.Absence(s.Term()) != api.CauseStopped }) {
			words = append(words, "it has lost all its peers: check the network and the other nodes")
		}
	case api.Alone:
		words = append(words, "configured as a single node")
	}
	if s.Quarantine > 0 && reason.ID != api.InQuarantine && reason.ID != api.InQuarantineUnsaved {
		words = append(words, fmt.Sprintf("in quarantine for another %s, until any capacity that it lent before its start is free again", formatSeconds(s.Quarantine)))
	}
	if !s.Proved && s.Join != api.Alone {
		words = append(words, "too few peers have confirmed its start, so it may not use its own part of the limit yet")
	}
	return words
}

// viewWords reports whether the live nodes see the same demand, and names the nodes that disagree.
func viewWords(s *api.Status) []string {
	live, listed := 0, 0
	var differ, notes []string
	for i := range s.Members {
		m := &s.Members[i]
		if inOverview := m.Listed && !m.Live && !s.Provisional && s.Quarantine == 0; m.Note != "" && !inOverview {
			notes = append(notes, m.Name+" is "+m.Note)
		}
		if m.Live && !m.Agrees && !m.Self {
			differ = append(differ, m.Name)
		}
		if m.Listed {
			listed++
		}
		if m.Listed && (m.Live || m.Self) {
			live++
		}
	}
	head := fmt.Sprintf("agree; %d of %d nodes live", live, listed)
	if s.Digests > 1 {
		head = fmt.Sprintf("DIFFER: %d views of the demand, normal for a moment; %d of %d nodes live", s.Digests, live, listed)
	}
	return append([]string{head, labelledList("nodes with a different view", differ)}, api.Abbreviate(notes, 8)...)
}

// labelledList formats "label: a, b", or returns "" if names is empty.
func labelledList(label string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	return label + ": " + list(names)
}

// configWords describes the config epoch and how the node's file differs from it.
func configWords(s *api.Status) []string {
	return append([]string{epochWords(s), reloadWords(s)}, differenceWords(s)...)
}

func differenceWords(s *api.Status) (words []string) {
	for _, limit := range s.Overridden {
		words = append(words, limit+" (set by subak limit; it stays until a new value is deployed or applied)")
	}
	for _, limit := range s.SetElsewhere {
		words = append(words, limit+" (set by another program or by an operator; it stays until a new value is deployed or applied)")
	}
	if len(s.DifferingReplicas) > 0 {
		words = append(words, "this program has other limits at "+list(s.DifferingReplicas)+"; unless a deploy is under way, that is another service: give each its own Options.Program")
	}
	if f := s.ChangedFile; f != nil {
		words = append(words, fmt.Sprintf("a changed file is loaded at %s, and not yet at %s; if it is an outdated one, replace it", list(f.At), list(f.Lacking)))
	}
	if len(s.FileDiffers) == 0 {
		return words
	}
	words = append(words, "as it was last loaded, this node's file differs from the cluster's configuration: "+strings.Join(api.Abbreviate(s.FileDiffers, 5), "; "))
	switch {
	case len(s.Reload.Problems) > 0, !s.Member: // a failed reload and a wait to join come with their own fix
	case s.ChangedFile != nil && slices.Contains(s.ChangedFile.At, s.Node):
		words = append(words, "this file is applied once all running nodes have it")
	case s.RollingOut:
		words = append(words, "this program's rollout applies its limits once all of its replicas have the same ones, and no member is down")
	default:
		words = append(words, "the cluster's configuration applies until the file changes; subak change shows who changed it, and how to undo that; only if the cluster's values are right, update this node's file")
	}
	return words
}

// pinWords describes each pin, with its age and the command that ends it.
func pinWords(s *api.Status) (words []string) {
	for _, p := range s.Pins {
		deployed := "the limit does not exist now"
		if p.Deployed != "" {
			deployed = p.Deployed + " is deployed"
		}
		age := formatSeconds(max(s.Time.Sub(p.Time), 0).Seconds())
		words = append(words, fmt.Sprintf("%s at %s for %s (%s); to end that: %s", p.Name, p.Value, age, deployed, p.Unpin))
	}
	return words
}

func reloadWords(s *api.Status) string {
	var words []string
	if s.Reload.Watching {
		words = append(words, "the file is watched")
	}
	if !s.Reload.Time.IsZero() && len(s.Reload.Problems) == 0 {
		words = append(words, "last reloaded at "+api.TimeWords(s.Reload.Time, s.Time))
	}
	return strings.Join(words, "; ")
}

func epochWords(s *api.Status) string {
	if s.Provisional {
		return "this node has not received the cluster's configuration yet"
	}
	e := &s.Epoch
	words := fmt.Sprintf("epoch %d %s, ", e.Version, shortHash(e.Hash))
	switch {
	case e.Active:
		return words + "in force"
	case e.Acked:
		return words + "acknowledged, waiting for the others"
	}
	return words + "not acknowledged yet"
}

func shortHash(hash string) string { return hash[:min(8, len(hash))] }

// budgetPart writes one budget as this node sees it. withTraffic adds the node's estimate of the
// cluster's traffic, which stands in for an overview.
func budgetPart(p *page, b *api.Budget, withTraffic bool) {
	if b.Blocked {
		p.line("BUDGET %s: blocked; subak top counts this tenant's refusals", b.ShownName())
		return
	}
	unit := b.ShownUnit()
	notes := cmp.Or(b.Mode, "unknown mode")
	refused := "refused"
	if b.Shadow {
		notes += ", SHADOW: refuses nothing"
		refused = "over the limit but let through"
	}
	if b.Title != "" {
		notes += "; " + b.Name + " in metrics and subak explain"
	}
	p.line("BUDGET %s: %s, burst %s, %s", b.ShownName(), rate(b.Limit, unit), formatSeconds(b.BurstSeconds), notes)
	if b.RefusesMore {
		refused = "or more " + refused + " (ask the busy nodes for exact figures)"
	}
	if withTraffic && api.PerPeriod(b.SumAdmitted+b.SumRefused, unit) >= 0.01 { // hide tiny rates: the estimates decay slowly towards 0
		p.line("  traffic     about %s admitted, %s %s", rate(b.SumAdmitted, unit), rate(b.SumRefused, unit), refused)
	}
	p.line("  live nodes  enforce %s (%s), demand %s%s", rate(b.SumShare, unit), percent(b.SumShare, b.Limit), rate(b.SumDemand, unit), demandWords(b))
	equals := " ="
	if b.ShedTo > 0 {
		equals = ", lowered from"
	}
	p.line("  this node   enforces %s%s base in force %s%s", rate(b.Share, unit), equals, rate(b.Ceiling, unit), loanWords(b))
	takeoverPart(p, b)
	adaptPart(p, b)
	if b.ShedBySteering() {
		p.line("  shedding    all shares are lowered, because the healthy backends can take only %s", rate(b.ShedTo, unit))
	}
	var rows [][]string
	for i := range b.Classes {
		c := &b.Classes[i]
		rows = append(rows, []string{c.Name, rate(c.Reservation, unit), rate(c.Demand, unit), rate(c.Target, unit), rate(c.Share, unit),
			number(float64(c.Admitted)), number(float64(c.Refused))})
	}
	p.table("  ", []string{"CLASS HERE", ">RESERVED OF ALL", ">DEMAND", ">TARGET", ">SHARE", ">ADMITTED HERE", ">REFUSED HERE"}, rows)
}

// demandWords returns a clause that explains why the reported demand differs from the actual
// traffic, or "".
func demandWords(b *api.Budget) string {
	if b.Refills {
		return " to refill their buckets"
	}
	if b.SumRefused > 0 && b.SumAdmitted+b.SumRefused > 1.5*b.SumDemand {
		return ", not counting repeats and requests over a tenant's limit"
	}
	return ""
}

func loanWords(b *api.Budget) string {
	words := ""
	if b.Lent > 0 {
		words += " - lent " + rate(b.Lent, b.ShownUnit())
	}
	if b.Borrow > 0 {
		words += " + borrowed " + rate(b.Borrow, b.ShownUnit())
	}
	if b.Ceiling < b.Base*0.999 || b.Takeover != nil && b.Takeover.Taken > 0 {
		words += fmt.Sprintf("; configured base %s", rate(b.Base, b.ShownUnit()))
	}
	return words
}
