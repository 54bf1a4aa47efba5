package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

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
			step, file := args[0], args[1]
			cfg, err := config.LoadShared([]string{file}, nil, nil)
			if err != nil {
				return &failure{exitBroken, err, "correct config in the chart's values"}
			}
			// The node pods get admin.read_token_file from an environment variable, so apply that
			// variable here too. The hook Job's other environment variables are not node settings,
			// and are ignored.
			cfg.Admin.ReadTokenFile = cmp.Or(p.getenv(config.EnvPrefix+"ADMIN_READ_TOKEN_FILE"), cfg.Admin.ReadTokenFile)
			if _, err := cfg.Secrets(); err != nil {
				return &failure{exitBroken, err, "create or correct the release's Secret: its entries gossip-keys, admin-token and, with a ServiceMonitor, read-token each need a line from subak keygen"}
			}
			c.tokenFile, c.wait = cfg.Admin.TokenFile, true
			switch step {
			case "check":
				return nil
			case "shrink":
				return c.shrinkRoster(cmd.Context(), cfg.Nodes)
			case "apply":
				// Apply the file through the admin API instead of relying on the pods' file
				// watching. A pod that restarts during the upgrade never sees the file change, and
				// so would not apply it.
				_, text, err := readChange(file, nil)
				if err != nil {
					return err
				}
				return c.applyWithRetries(cmd.Context(), text, !cfg.Nodes.Auto())
			}
			return &failure{exitUsage, fmt.Errorf("unknown step %q", step), "use the chart and the image of the same release"}
		},
	}
	return c.withFlags(cmd)
}

// shrinkRoster removes nodes from the membership roster before a scale-down, while their pods still
// run and can acknowledge the change. It also rejects a scale-up to twice the current size or more,
// because the existing pods would then not be a majority that can confirm the new ones.
func (c *changeRunner) shrinkRoster(ctx context.Context, nodes []config.Node) error {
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
	if _, down := errors.AsType[*api.Unreachable](err); down {
		// An unreachable cluster must not fail the hook: this upgrade may be meant to repair the
		// cluster, or may be Argo CD's first sync.
		return c.printLine("no pod is ready, so the roster is left as it is: %v", err)
	}
	if refused, ok := errors.AsType[*api.Refused](err); ok && refused.Status == http.StatusUnauthorized {
		return &failure{exitRefused, err, "the pods use an older admin-token: wait a minute until they have the Secret, or upgrade with --no-hooks"}
	}
	present := len(slices.DeleteFunc(status.Members, func(m api.Member) bool { return !m.Listed }))
	if err != nil || present == 0 {
		return err
	}
	switch {
	case len(nodes) >= 2*present:
		return &failure{exitRefused, errors.New("new pods must be confirmed by a majority of the new roster"),
			fmt.Sprintf("scale to at most %d replicas first, and further when those are ready", 2*present-1)}
	case len(nodes) >= present:
		return nil
	}
	var roster strings.Builder
	for _, n := range nodes {
		fmt.Fprintf(&roster, "- {name: %q, weight: %d}\n", n.Name, n.Weight)
	}
	return c.applyWithRetries(ctx, "nodes:\n"+roster.String(), true)
}

// applyWithRetries applies a configuration file, even one that reverts to an earlier configuration.
// It retries until --wait-max, because during a rolling restart the pod that responds may be unable
// to start the change or to report its progress. If another change is in progress, it replaces that
// change if replace is set, and otherwise waits for it.
func (c *changeRunner) applyWithRetries(ctx context.Context, file string, replace bool) error {
	for deadline := time.Now().Add(c.waitMax); ; time.Sleep(time.Second) {
		r := api.ChangeRequest{File: file, Revert: true, Replace: replace, KeepOverrides: true}
		err := c.change(ctx, r)
		if err != nil && strings.Contains(err.Error(), `unknown field "keep_overrides"`) { // the pod runs v0.6.0 or older
			r.KeepOverrides = false
			err = c.change(ctx, r)
		}
		if err != nil && ctx.Err() == nil && time.Now().Before(deadline) {
			continue
		}
		if _, down := errors.AsType[*api.Unreachable](err); down {
			return &failure{exitUnreachable, err, "no pod is ready or reachable: see why with kubectl exec POD -- subak status, then upgrade again"}
		}
		return err
	}
}
