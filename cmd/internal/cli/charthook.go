package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

// chartHookCommand returns the hidden command that the Helm chart's hook Jobs run. make suite NAME=kube
// tests it.
func (p *program) chartHookCommand() *cobra.Command {
	c := p.newChangeRunner()
	cmd := &cobra.Command{
		Use: "chart-hook check|shrink|apply FILE", Hidden: true, Args: cobra.ExactArgs(2),
		Short: "Run one step of a Helm installation or upgrade",
		RunE: func(cmd *cobra.Command, args []string) error {
			return c.runChartHook(cmd.Context(), args[0], args[1])
		},
	}
	return c.withFlags(cmd)
}

func (c *changeRunner) runChartHook(ctx context.Context, step, file string) error {
	job, err := c.chartJob()
	if err != nil {
		return err
	}
	_, text, err := readChange(file, nil)
	if err != nil {
		return err
	}
	draft := config.ReadDraft(file, []byte(text))
	if err := job.check(file, draft); err != nil { // the token's file is in the environment, as in a pod
		return err
	}
	c.wait, c.path = true, file
	switch step {
	case "check":
		// Only this step checks texts, because it does not run in a rollback, whose values cannot be edited.
		return job.checkTexts(draft)
	case "shrink":
		ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM) // so that a deleted Job takes its change back
		defer stop()
		return c.shrinkRoster(ctx, job, draft.Nodes)
	case "apply":
		// Apply the file through the admin API instead of relying on the pods' file
		// watching. A pod that restarts during the upgrade never sees the file change, and
		// so would not apply it.
		return c.applyWithRetries(ctx, text, !draft.Nodes.Auto())
	}
	return &failure{exitUsage, fmt.Errorf("unknown step %q", step), fixChart}
}

// shrinkRoster removes nodes from the membership roster before a scale-down, while their pods still
// run and can acknowledge the change. It also rejects a scale-up to twice the current size or more,
// because the existing pods would then not be a majority that can confirm the new ones.
func (c *changeRunner) shrinkRoster(ctx context.Context, job *chartJob, nodes []config.Node) error {
	var status api.Status
	err := c.withClient(ctx, func(ctx context.Context, client *api.Client) (err error) {
		for range 5 { // a new pod's network may take a moment
			if status, err = client.Status(ctx); err == nil {
				break
			}
			time.Sleep(time.Second)
		}
		return err
	})
	if refused, ok := errors.AsType[*api.Refused](err); ok && refused.Status == http.StatusUnauthorized {
		return &failure{exitRefused, err, "the pods use an older admin-token: wait a minute until they have the Secret, or upgrade with --no-hooks"}
	}
	if err != nil {
		return c.leaveRoster(ctx, job, nodes, err)
	}
	var former []config.Node
	for _, m := range status.Members {
		if m.Listed {
			former = append(former, config.Node{Name: m.Name, Weight: m.Weight})
		}
	}
	present := len(former)
	switch {
	case present == 0:
		return nil
	case len(nodes) >= 2*present:
		return &failure{exitRefused, errors.New("new pods must be confirmed by a majority of the new roster"),
			fmt.Sprintf("scale to at most %d replicas first, and further when those are ready", 2*present-1)}
	case len(nodes) >= present:
		return nil
	}
	if err := c.awaitAllPods(ctx, rosterFile(nodes)); err != nil {
		return err
	}
	if err := c.applyWithRetries(ctx, rosterFile(nodes), true); err != nil {
		return c.restoreRoster(ctx, former, err)
	}
	return nil
}

// leaveRoster decides whether an upgrade may go on although the pods have not sent their status, for the
// given cause. It may, because it could be a repair or Argo CD's first sync, unless it would delete pods of
// a cluster that is serving. Those would stay on the roster, and their part of each limit would be lost.
// Nor may it double the pods of a release that serves without TLS, which would fail the test of shrinkRoster.
func (c *changeRunner) leaveRoster(ctx context.Context, job *chartJob, nodes []config.Node, cause error) error {
	all, ready, surplus, err := job.countPods(ctx, nodes)
	if err != nil {
		return &failure{exitUnreachable, fmt.Errorf("%w; DNS does not say whether this is a scale-down: %w", cause, err),
			"let the Job reach the cluster's DNS and port 7947 of the pods; unless you lower replicas, --no-hooks is safe too"}
	}
	if ready > 0 && surplus > 0 {
		fix := "let the Job reach port 7947 of the pods, which a service mesh or a NetworkPolicy may prevent; see hooks in the chart's values.yaml"
		if job.pending(c.getenv(config.EnvTokenFile)) {
			fix = "change the Secret and replicas in separate upgrades"
		} else if errors.Is(cause, http.ErrSchemeMismatch) {
			fix = "change the image and replicas in separate upgrades"
		}
		return &failure{exitUnreachable, fmt.Errorf("%s ready, but this Job cannot query them, and so cannot remove %s from the roster: %w",
			count(ready, "pod is", "pods are"), count(surplus, "node", "nodes"), cause), fix}
	}
	if ready > 0 && len(nodes) >= 2*all && errors.Is(cause, http.ErrSchemeMismatch) {
		return &failure{exitRefused, fmt.Errorf("new pods must be confirmed by a majority of the new roster, and this Job cannot query the present ones: %w", cause),
			"change the image and replicas in separate upgrades"}
	}
	return c.printLine("no pod responds, and none is ready or none is to be removed, so the roster is left as it is: %v", cause)
}

func rosterFile(nodes []config.Node) string {
	var file strings.Builder
	file.WriteString("nodes:\n")
	for _, n := range nodes {
		fmt.Fprintf(&file, "- {name: %q, weight: %d}\n", n.Name, n.Weight)
	}
	return file.String()
}

// awaitAllPods waits until the pods would begin a change of nodes at once. A postponed change would outlast
// a hook that is killed.
func (c *changeRunner) awaitAllPods(ctx context.Context, file string) error {
	return retry(ctx, c.waitMax, func() error {
		plan, err := c.propose(ctx, api.ChangeRequest{File: file, Replace: true, DryRun: true})
		if plan.Postponed.IsZero() {
			return err
		}
		return &failure{exitRefused, errors.New("a pod is down, so the roster is left as it is"), cmp.Or(plan.Postponed.Fix, "see subak status") + "; then upgrade again"}
	})
}

// restoreMax is below the 30 s for which Kubernetes lets a terminated pod run.
const restoreMax = 20 * time.Second

// restoreRoster takes back a change of nodes that has failed for the given cause, because Helm then keeps all
// pods. It does not wait for the pod that is down, which gets the former roster when it returns.
// If that pod failed just as the scale-down began, the pods that were to be removed serve nothing until then.
func (c *changeRunner) restoreRoster(ctx context.Context, former []config.Node, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), restoreMax)
	defer cancel()
	// Each request may reach another pod, which may not have either change yet. So a later one must confirm the first.
	sent := false
	err := retry(ctx, restoreMax, func() error {
		made, err := c.propose(ctx, api.ChangeRequest{File: rosterFile(former), Replace: true})
		if err == nil && (!sent || made.State != api.ChangeNone) {
			sent, err = true, errors.New("no pod has confirmed it")
		}
		return err
	})
	if err != nil {
		return &failure{exitBroken, fmt.Errorf("%w; the former roster may not be restored: %w", cause, err),
			"run kubectl exec POD -- subak apply -f /etc/subak/subak.yaml --revert"}
	}
	return &failure{exitRefused, fmt.Errorf("%w; the change of nodes was taken back", cause), "upgrade again when all pods are ready"}
}

// applyWithRetries applies a configuration file, even one that reverts to an earlier configuration.
// It retries until --wait-max, because during a rolling restart the pod that responds may be unable
// to start the change or to report its progress. If another change is in progress, it replaces that
// change if replace is set, and otherwise waits for it.
func (c *changeRunner) applyWithRetries(ctx context.Context, file string, replace bool) error {
	err := retry(ctx, c.waitMax, func() error {
		return c.change(ctx, asHook(api.ChangeRequest{File: file, Replace: replace}))
	})
	if _, down := errors.AsType[*api.Unreachable](err); down {
		return &failure{exitUnreachable, err, "no pod is ready or reachable: see why with kubectl exec POD -- subak status, then upgrade again"}
	}
	return err
}

// propose submits a change without following it.
func (c *changeRunner) propose(ctx context.Context, r api.ChangeRequest) (made api.Change, err error) {
	err = c.withClient(ctx, func(ctx context.Context, client *api.Client) (err error) {
		made, err = client.Change(ctx, asHook(r))
		return refusedChange(err)
	})
	return made, err
}

// asHook returns a request that may revert to an earlier configuration, and keeps the values of subak limit.
func asHook(r api.ChangeRequest) api.ChangeRequest {
	r.Revert, r.KeepOverrides = true, true
	return r
}

// retry calls attempt once a second until it succeeds, the time is over or ctx ends. It returns the last error.
func retry(ctx context.Context, limit time.Duration, attempt func() error) error {
	for deadline := time.Now().Add(limit); ; {
		if err := attempt(); err == nil || !time.Now().Before(deadline) || !clock.Sleep(ctx, time.Second) {
			return err
		}
	}
}
