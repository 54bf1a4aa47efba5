package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	followEvery       = 200 * time.Millisecond
	followWithoutWait = 10 * time.Second // how long a command prints a change's progress if --wait is not given
	maxFileBytes      = 1 << 20
)

// changeRunner holds the flags and the progress output shared by the commands that change the
// cluster's configuration.
type changeRunner struct {
	*nodeCommand
	wait    bool
	waitMax time.Duration
	trial   time.Duration // length of the canary's trial; 0 without a canary
	yes     bool
	path    string // of the file, if the request does not name it; its ${file:} references start there
	// reachableSuffice ends the command, unless it has --wait, once only unreachable nodes lack the change.
	reachableSuffice bool
}

func (p *program) newChangeRunner() *changeRunner {
	return &changeRunner{nodeCommand: &nodeCommand{program: p}}
}

func (c *changeRunner) withFlags(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().BoolVar(&c.wait, "wait", false, "wait until the change has finished, not just for 10s; fail after --wait-max, as while a node is unreachable")
	cmd.Flags().DurationVar(&c.waitMax, "wait-max", 2*time.Minute, "time limit of --wait, not counting a canary's trial")
	return c.nodeCommand.withFlags(cmd)
}

func (p *program) applyCommand() *cobra.Command {
	c := p.newChangeRunner()
	var r api.ChangeRequest
	var file string
	var trial time.Duration
	cmd := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Change the nodes, budgets and key limits of a running cluster",
		Long: `Send a configuration file to any node, which applies it to the entire cluster.
Only "nodes", "budgets", "key_limits", cluster.time_zone and cluster.first_day are
applied. A section that the file omits stays unchanged, with one exception: a file
that has "cluster", "nodes" and either "budgets" or "key_limits" counts as complete,
and the budgets or key limits that it omits are removed.

The command first prints the plan: the changes, and the nodes that must
acknowledge them. Each node serves its fraction of a new limit as soon as it has the
change. Capacity moves between nodes only when all of them have acknowledged. The
cluster keeps serving, and never exceeds the larger of the old and the new limit.

If one of those nodes is unreachable, the plan warns of what must wait or will stop,
so read it first with --dry-run.

At a terminal, the command asks before a change that it knows will stop traffic or
take a rule's class away. In a script, or with --json or --yes, it only warns.

With --canary, one node tries the change first. If that node stays healthy for
--trial, the change goes to all nodes; otherwise it is rolled back. To end the trial
early, run "subak change promote" or "subak change abandon".

Returning to an earlier configuration requires --revert, so that an outdated file
cannot be applied by accident. To change only a limit, use "subak limit".`,
		Example: `  subak apply -f budgets.yaml --dry-run
  subak apply -f budgets.yaml --wait
  subak apply -f budgets.yaml --canary fra --trial 1m --wait`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if file == "" && len(p.configs) == 1 {
				file = p.configs[0]
			}
			if r.Name, r.File, err = readChange(file, cmd.InOrStdin()); err != nil {
				return err
			}
			if r.Canary == "" && cmd.Flags().Changed("trial") {
				return &failure{exitUsage, errors.New("--trial needs a canary"), "add --canary NODE"}
			}
			if r.Canary != "" {
				r.CanarySeconds = trial.Seconds()
				c.trial = trial
			}
			return c.change(cmd.Context(), r)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&file, "file", "f", "", "`FILE` to apply; - reads standard input (default: the --config file, if there is only one)")
	flags.StringVar(&r.Canary, "canary", "", "try the change on this node first")
	flags.DurationVar(&trial, "trial", 10*time.Second, "how long the canary must stay healthy")
	flags.BoolVar(&r.DryRun, "dry-run", false, "print the plan and change nothing")
	flags.BoolVar(&r.Revert, "revert", false, "allow going back to an earlier configuration")
	flags.BoolVar(&r.Replace, "replace", false, "replace a change that is still in progress, also with a canary or during its trial")
	flags.StringVar(&r.Expect, "expect", "", "apply only if this configuration version is in force (VERSION-HASH, see subak change)")
	return c.withFlags(c.withYes(cmd))
}

func (p *program) forgetCommand() *cobra.Command {
	c := p.newChangeRunner()
	var r api.ChangeRequest
	cmd := &cobra.Command{
		Use:   "forget NODE...",
		Short: "Remove dead nodes and give their capacity to the remaining nodes",
		Long: `Declare nodes dead and remove them from the cluster. The remaining nodes get their
part of every budget after gossip.term, when all capacity that the dead nodes
lent or borrowed has expired.

Make sure that the nodes' processes have ended, and stay stopped for a minute. A node
that is only partitioned, paused or restarting can still use its part, and the cluster
could exceed the budget. No node can check that, so at a terminal the command asks.
If a node sent data in the last minute, the command waits for the rest of that minute.
It neither asks nor waits for a node that has handed over in a graceful stop.

While another node is unreachable, the removal is postponed until that node returns
or is forgotten too.

The command refuses to forget a node that is still sending data, or half or more
of the nodes at once. A forgotten node stays out, even if your file lists it, until it
runs again and you add it back with "subak apply --revert".`,
		Example: "  subak forget sin --wait",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, names []string) error {
			r.Forget = names
			return c.change(cmd.Context(), r)
		},
	}
	cmd.Flags().BoolVar(&r.DryRun, "dry-run", false, "print the plan and change nothing")
	return c.withFlags(c.withYes(cmd))
}

// awaitStopped waits until the nodes that r forgets have been silent for so long that a restart could no
// longer resume their bases. Refusing instead would break the scripts that stop a node and forget it at once.
func (c *changeRunner) awaitStopped(ctx context.Context, client *api.Client, r api.ChangeRequest) error {
	if len(r.Forget) == 0 || r.DryRun {
		return nil
	}
	r.DryRun = true
	plan, err := client.Change(ctx, r)
	if err != nil || plan.StaysStoppedSeconds <= 0 {
		return refusedChange(err)
	}
	left := time.Duration(plan.StaysStoppedSeconds * float64(time.Second))
	fmt.Fprintf(c.err, "waiting %v, until %s has been stopped for a minute\n", left.Round(time.Second), strings.Join(r.Forget, ", "))
	if !clock.Sleep(ctx, left) {
		return ctx.Err()
	}
	return nil
}

func (p *program) changeCommand() *cobra.Command {
	c := p.newChangeRunner()
	cmd := &cobra.Command{
		Use:   "change [EPOCH]",
		Short: "List the latest changes and how to undo each, and show the progress of the newest or of version EPOCH",
		Args:  cobra.MaximumNArgs(1),
		RunE: c.runWithClient(func(ctx context.Context, client *api.Client, args []string) error {
			now, err := client.Progress(ctx, strings.Join(args, ""))
			if err != nil {
				return refusedChange(err)
			}
			if !c.wait {
				return c.show(now, statePage(&now))
			}
			return c.follow(ctx, client, &now)
		}),
	}
	cmd.AddCommand(
		p.endTrialCommand("promote", "End a canary's trial and apply the change to all nodes", (*api.Client).Promote),
		p.endTrialCommand("abandon", "End a canary's trial and roll the change back", (*api.Client).Abandon))
	return c.withFlags(cmd)
}

func (p *program) endTrialCommand(name, short string, end func(*api.Client, context.Context) (api.Change, error)) *cobra.Command {
	c := p.newChangeRunner()
	cmd := &cobra.Command{
		Use: name, Short: short, Args: cobra.NoArgs,
		RunE: c.runWithClient(func(ctx context.Context, client *api.Client, _ []string) error {
			now, err := end(client, ctx)
			if err != nil {
				return refusedChange(err)
			}
			return c.follow(ctx, client, &now)
		}),
	}
	return c.withFlags(cmd)
}

func readChange(file string, in io.Reader) (name, text string, err error) {
	switch file {
	case "":
		return "", "", &failure{exitUsage, errors.New("no file given"), "pass -f FILE, or -f - for standard input"}
	case "-":
		name = "standard input"
	default:
		f, err := os.Open(file)
		if err != nil {
			return "", "", &failure{exitBroken, err, "check the path and permissions of the file"}
		}
		defer f.Close()
		name, in = file, f
	}
	data, err := textfile.Read(in, maxFileBytes)
	if bad, ok := errors.AsType[*textfile.Error](err); ok {
		return "", "", &failure{exitBroken, fmt.Errorf("%s: %s", name, bad.What), bad.Fix}
	}
	switch {
	case err != nil:
		return "", "", &failure{exitBroken, fmt.Errorf("%s: %w", name, err), "check the path and permissions of the file"}
	case len(data) == 0:
		return "", "", &failure{exitBroken, fmt.Errorf("%s is empty", name), "start from the output of subak config example"}
	}
	return name, string(data), nil
}

// change submits a configuration change, prints its plan and follows its progress.
func (c *changeRunner) change(ctx context.Context, r api.ChangeRequest) (err error) {
	if r.Values, err = config.ValuesOf(cmp.Or(r.Name, c.path, "the change"), []byte(r.File), c.env); err != nil {
		return &failure{exitBroken, err, "references are read where this command runs, not at the nodes"}
	}
	return c.withClient(ctx, func(ctx context.Context, client *api.Client) error {
		made, err := c.submit(ctx, client, r)
		if err != nil {
			return err
		}
		plan := planPage(&made)
		if r.File != "" && config.HasFrontends([]byte(r.File)) {
			plan.line("note: apply leaves frontends (listeners, envoy) and their rules as they are; if you changed those, reload each node with SIGHUP")
		}
		if err := c.print(plan); err != nil {
			return err
		}
		if !made.State.Done() {
			return c.follow(ctx, client, &made)
		}
		if err := c.finish(&made); err != nil || len(made.Plan) > 0 {
			return err
		}
		if !r.Revert || r.Name == "" { // the chart's Jobs always allow a revert, and name no file
			return nil
		}
		return c.print(revertedNothing(ctx, client, r.Name))
	})
}

// revertedNothing is for an operator who takes --revert for an undo, and passes the file that has the mistake.
func revertedNothing(ctx context.Context, client *api.Client, file string) *page {
	p := newPage("note: nothing was undone, because %s is what is in force; --revert only allows a file with earlier values", file)
	if now, err := client.Progress(ctx, ""); err == nil && len(now.History) > 0 {
		p.line("The last change, of those that subak change lists:")
		writeHistory(p, now.History[:1])
	}
	return p
}

// refusedChange converts the node's rejection of a change into a failure. The node's message
// already includes the suggested fix.
func refusedChange(err error) error {
	refused, ok := errors.AsType[*api.Refused](err)
	if !ok {
		return err
	}
	switch refused.Status {
	case http.StatusBadRequest: // the message lists the file's errors, each with its fix
		return &failure{exitBroken, errors.New(refused.Message), ""}
	case http.StatusConflict, http.StatusNotFound:
		f := refused.Fault
		if f.IsZero() { // not every error has parts
			f.What, f.Fix, _ = strings.Cut(refused.Message, "; fix: ")
		}
		return &failure{exitRefused, errors.New(f.What), f.Fix}
	}
	return err
}

func planPage(c *api.Change) *page {
	p := newPage("plan, from epoch %s:", cmp.Or(c.Parent, c.Epoch))
	if len(c.Plan) == 0 {
		p.line("  nothing changes")
	}
	p.lines("  ", c.Plan)
	return p.lines("warning: ", c.Warnings)
}

// follow prints the progress of a change until the change finishes or the time limit passes. It
// keeps polling while the node is unreachable.
func (c *changeRunner) follow(ctx context.Context, client *api.Client, now *api.Change) error {
	began := time.Now()
	printed := ""
	kept := *now
	for {
		if key := progressKey(now); key != printed {
			if err := c.printLine("%6s  %s", formatSeconds(time.Since(began).Seconds()), progressWords(now)); err != nil {
				return err
			}
			printed = key
		}
		if now.State.Done() {
			now.Parent, now.Warnings = cmp.Or(now.Parent, kept.Parent), kept.Warnings
			if len(now.Plan) == 0 {
				now.Plan = kept.Plan
			}
			return c.finish(now)
		}
		limit := c.waitMax + c.trial
		if !c.wait {
			limit = followWithoutWait
		}
		if time.Since(began) > limit {
			return c.unfinished(now)
		}
		skipsUnreachable := c.reachableSuffice && !c.wait
		if skipsUnreachable && inForceWhereReached(now) {
			return c.unfinished(now)
		}
		if !clock.Sleep(ctx, followEvery) {
			return c.unfinished(now)
		}
		next, err := client.Progress(ctx, now.Epoch)
		switch refused, ok := errors.AsType[*api.Refused](err); {
		case err == nil:
			*now = next
		case ok && refused.Status != http.StatusServiceUnavailable: // 503 means that the node is busy, so poll again
			return refusedChange(err)
		default:
			now.Reason = "the node does not answer: " + err.Error()
		}
	}
}

// progressKey returns a string that identifies the progress of a configuration change, so that the
// same state is not printed twice. It omits countdowns, which differ at every poll.
func progressKey(c *api.Change) string {
	key := []string{c.Epoch, string(c.State)}
	for _, n := range c.Nodes {
		key = append(key, fmt.Sprint(n.Name, n.Adopted, n.Acked, n.InForce))
	}
	return strings.Join(key, " ")
}

// progressWords describes the state of a change in one line.
func progressWords(c *api.Change) string {
	var adopted, acked, force int
	for _, n := range c.Nodes {
		adopted += boolToInt(n.Adopted)
		acked += boolToInt(n.Acked)
		force += boolToInt(n.InForce)
	}
	switch c.State {
	case api.ChangeCanary:
		return fmt.Sprintf("epoch %s: on trial at %s; %s", c.Epoch, c.Canary, c.Reason)
	case api.ChangeSuperseded, api.ChangeAbandoned, api.ChangeNone:
		return fmt.Sprintf("epoch %s: %s", c.Epoch, c.State)
	}
	words := fmt.Sprintf("epoch %s", c.Epoch)
	if len(c.Nodes) > 0 {
		words += fmt.Sprintf(": adopted by %d of %d, acknowledged by %d, in force at %d", adopted, len(c.Nodes), acked, force)
	}
	named := false
	for _, n := range c.Nodes { // list only the nodes that delay the change, which have not acknowledged it
		if !n.InForce && !n.Acked && n.Waits != "" {
			words += fmt.Sprintf("; %s: %s", n.Name, n.Waits)
			named = true
		}
	}
	if !named && c.Reason != "" {
		words += "; " + c.Reason
	}
	return words
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// finish prints the outcome of a change.
func (c *changeRunner) finish(now *api.Change) error {
	if err := c.show(now, &page{}); err != nil {
		return err
	}
	switch now.State {
	case api.ChangeInForce:
		return c.printLine("in force: epoch %s", now.Epoch)
	case api.ChangeNone:
		return c.printLine("nothing to change: epoch %s already has this configuration", now.Epoch)
	case api.ChangePlanned:
		return c.printLine("nothing was changed (dry run)")
	case api.ChangeSuperseded:
		if err := c.print(new(page).lines("  ", now.Plan)); err != nil {
			return err
		}
		return &failure{exitRefused, fmt.Errorf("epoch %s was superseded by another change: %s", now.Epoch, now.Reason), "check the current state with subak change, then apply your change again if you still need it"}
	}
	return &failure{exitRefused, fmt.Errorf("epoch %s was rolled back: %s", now.Epoch, now.Reason), "look for the cause in the logs of the canary and of the node that you sent the change to"}
}

// unfinished reports a change that is still in progress when the command ends.
func (c *changeRunner) unfinished(now *api.Change) error {
	if err := c.show(now, &page{}); err != nil {
		return err
	}
	if c.wait {
		return &failure{exitBroken, fmt.Errorf("epoch %s is not in force yet: %s", now.Epoch, cmp.Or(now.Reason, string(now.State))),
			"start the nodes that it waits for; subak status says what to do if they are gone; the change continues, follow it with subak change --wait"}
	}
	return c.printLine("the change continues in the background; follow it with subak change --wait")
}

// print prints a page, unless the output is JSON.
func (c *changeRunner) print(p *page) error {
	if c.json {
		return nil
	}
	return p.writeTo(c.out)
}

func (c *changeRunner) printLine(format string, args ...any) error {
	return c.print(newPage(format, args...))
}

// statePage formats the current state of a change, for subak change without --wait.
func statePage(now *api.Change) *page {
	p := newPage("%s", progressWords(now))
	p.labelled("state", string(now.State), now.Reason)
	p.labelled("changed", now.Changed...)
	var rows [][]string
	for _, n := range now.Nodes {
		rows = append(rows, []string{n.Name, yesNo(n.Adopted), yesNo(n.Acked), yesNo(n.InForce), millis(n.AgeMillis), n.Waits})
	}
	if len(rows) > 0 {
		p.table("  ", []string{"node", "adopted", "acknowledged", "in force", ">age", "waits for"}, rows)
	}
	writeHistory(p, now.History)
	return p
}

// writeHistory lists past changes, newest first.
func writeHistory(p *page, history []api.PastChange) {
	for _, c := range history {
		p.line("\n%s  %s at %s", c.Time.UTC().Format("2006-01-02 15:04:05 MST"), c.By, c.Node)
		p.lines("  ", c.Changes)
		if c.Concurrent {
			p.line("  it was merged with a concurrent change; subak status names any part that is not in force")
		}
		p.lines("  undo: ", c.Undo)
	}
}
