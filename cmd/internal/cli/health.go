package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/config"
)

// healthTimeout is short because container engines probe every few seconds, and a probe
// that fails gives a reason while one that hangs does not.
const healthTimeout = 2 * time.Second

// healthCommand is the probe for images that have no HTTP client.
func (p *program) healthCommand() *cobra.Command {
	a := &asker{program: p}
	var files []string
	var live bool
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Exit with 0 if a node is ready (for container health checks)",
		Long: fmt.Sprintf(`Exit with 0 if the node is ready for traffic. Otherwise print the reason and exit
with 1. No token is needed.

With --live, fail only if the process is stuck or does not answer. Use --live for
checks that trigger a restart: a node is not ready for a while after every start,
and another restart would not help.

The node's address is the first of: --admin, admin.listen in the --config file,
%s, admin.listen in the %s file, %s.`, config.EnvAdmin, config.EnvConfig, defaultAdmin),
		Example: `  subak health
  subak health --config /etc/subak.yaml --live
  HEALTHCHECK --start-period=10s CMD ["subak", "health", "--live"]     in a Dockerfile`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.locate(files); err != nil {
				return err
			}
			return a.ask(cmd.Context(), func(ctx context.Context, c *api.Client) error { return a.probe(ctx, c, live) })
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&a.address, "admin", "", fmt.Sprintf("the node's admin address, HOST:PORT or unix:/PATH (env %s)", config.EnvAdmin))
	flags.StringArrayVarP(&files, "config", "c", nil, "configuration file to read the admin address from (env "+config.EnvConfig+")")
	flags.BoolVar(&live, "live", false, "check liveness instead of readiness")
	flags.DurationVar(&a.timeout, "timeout", healthTimeout, "how long to wait for the answer")
	return p.withJSON(cmd)
}

// locate reads the admin address from the configuration, unless a source with higher
// precedence gives it.
func (a *asker) locate(files []string) error {
	if a.address != "" || len(files) == 0 && a.getenv(config.EnvAdmin) != "" {
		return nil
	}
	if files = a.files(files); len(files) == 0 {
		return nil
	}
	cfg, err := config.LoadShared(files, a.env, nil)
	if err != nil {
		return err
	}
	a.address = cfg.Admin.Listen.Dial().String()
	if _, port, err := net.SplitHostPort(a.address); err == nil && port == "0" {
		return &failure{exitBroken, errors.New("admin.listen has port 0 (any free port), so the node's address is unknown"), "set a port in admin.listen, or pass --admin"}
	}
	return nil
}

// probe prints the node's answer. Every failure exits with 1, the only failure code
// that container engines accept.
func (a *asker) probe(ctx context.Context, c *api.Client, live bool) error {
	ask, yes, no := c.Ready, "ready", "not ready"
	if live {
		ask, yes, no = c.Live, "live", "not live"
	}
	ok, reason, err := ask(ctx)
	if err != nil {
		f := a.failure(nil, err)
		f.code = exitBroken
		return f
	}
	if !ok && !a.json {
		return &failure{exitBroken, errors.New(no + ": " + reason), ""}
	}
	return judged(a.show(map[string]any{"ok": ok, "reason": reason}, lineOf("%s: %s", yes, reason)), ok)
}
