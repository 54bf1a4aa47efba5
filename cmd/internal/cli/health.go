package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

// healthTimeout is the default timeout of subak health. It is short because container engines probe
// every few seconds, and a probe that fails reports a reason while a probe that hangs does not.
const healthTimeout = 2 * time.Second

// healthPoll is the polling interval of subak health --wait.
const healthPoll = 200 * time.Millisecond

// healthCommand returns subak health, a probe for container images that have no HTTP client.
func (p *program) healthCommand() *cobra.Command {
	a := &nodeCommand{program: p}
	var live, wait bool
	var waitMax time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Exit with 0 if a node is ready (for container health checks)",
		Long: fmt.Sprintf(`Exit with 0 if the node is ready for traffic. Otherwise print the reason and exit
with 1. No token is needed.

With --live, fail only if the process is stuck or does not respond. Use --live for
checks that trigger a restart: a node is not ready for a while after every start,
and another restart would not help.

The node's address is the first of: --admin, admin.listen in the --config file,
%s, admin.listen in the %s file, %s.`, config.EnvAdmin, config.EnvConfig, defaultAdmin),
		Example: `  subak health
  subak health --config /etc/subak.yaml --live
  HEALTHCHECK --start-period=10s CMD ["subak", "health", "--live"]     in a Dockerfile`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withClient(cmd.Context(), func(ctx context.Context, c *api.Client) error {
				if wait {
					awaitHealth(ctx, c, live, waitMax)
				}
				return a.probe(ctx, c, live)
			})
		},
	}
	p.withConfig(cmd)
	a.withAddress(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&live, "live", false, "check liveness instead of readiness")
	flags.BoolVar(&wait, "wait", false, "wait until the node runs and passes the check; fail after --wait-max")
	flags.DurationVar(&waitMax, "wait-max", 30*time.Second, "time limit of --wait")
	flags.DurationVar(&a.timeout, "timeout", healthTimeout, "request timeout")
	return p.withJSON(cmd)
}

// awaitHealth polls until the node passes the check or the timeout expires.
func awaitHealth(ctx context.Context, c *api.Client, live bool, timeout time.Duration) {
	check := c.Ready
	if live {
		check = c.Live
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ctx.Err() == nil {
		if ok, _, _ := check(ctx); ok {
			return
		}
		clock.Sleep(ctx, healthPoll)
	}
}

// probe runs one readiness or liveness check and prints the result. Every failure exits with 1, the
// only failure code that container engines accept.
func (a *nodeCommand) probe(ctx context.Context, c *api.Client, live bool) error {
	check := c.Ready
	yes := "ready"
	no := "not ready"
	if live {
		check = c.Live
		yes = "live"
		no = "not live"
	}
	ok, reason, err := check(ctx)
	if err != nil {
		f := a.failure(nil, err)
		f.code = exitBroken
		return f
	}
	if !ok && !a.json {
		return &failure{exitBroken, errors.New(no + ": " + reason), ""}
	}
	return failUnless(a.show(map[string]any{"ok": ok, "reason": reason}, newPage("%s: %s", yes, reason)), ok)
}
