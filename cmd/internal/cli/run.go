package cli

import (
	"context"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/node"
)

func (p *program) runCommand() *cobra.Command {
	var bootstrapFile string
	var baseline *string
	cmd := &cobra.Command{
		Use:   "run [FILE...]",
		Short: "Run one node",
		Long: `Run one node until it receives SIGTERM or SIGINT. The node then returns borrowed
capacity, notifies its peers, drains requests and exits. A second signal ends it
immediately.

SIGHUP reloads the configuration and the TLS files; --watch does so whenever a file
changes. Changes to "listeners" and "envoy" apply to this node. Changes to "nodes" and
"budgets" apply to the entire cluster, as with "subak apply". A file with errors
changes nothing, and "subak status" reports the errors. A restart applies a changed
file too, once all running nodes have it.

Most configuration fields outside a list are also a flag and an environment
variable: gossip.listen is --gossip-listen and SUBAK_GOSSIP_LISTEN. Flags override the
environment, which overrides the file. "subak config example" explains each field.

These fields have no flag and, unless stated, no variable:
  - the cluster-wide settings "cluster.time_zone", "cluster.first_day",
    "membership.max_nodes", "membership.joins_per_second" and "membership.remove_after"
  - the file's "format", and the sections "prices" and "limit_api"
  - the secret "gossip.keys", which ps would show; its variable is SUBAK_GOSSIP_KEYS`,
		Example: `  subak run --config subak.yaml --node ams`,
		Args:    p.needsFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			names := p.files(args)
			load := func() (*config.Config, error) { return config.LoadToRun(names, p.env, cmd.Flags()) }
			cfg, err := load()
			// These variables belong to envoyproxy/ratelimit, so the user probably replaced that
			// service's image with Subak's, but did not set the container's command.
			if err != nil && p.getenv("RUNTIME_ROOT")+p.getenv("CONFIG_GRPC_XDS_SERVER_URL") != "" {
				err = &failure{exitBroken, err, "to run in place of envoyproxy/ratelimit, set the container's command to /bin/ratelimit"}
			}
			if err != nil {
				return p.systemd().ended(err)
			}
			freeOtherCommands(cmd)
			opts := node.Options{Baseline: *baseline, Load: load, Files: names, BootstrapFile: bootstrapFile}
			return untilSignal(cmd.Context(), func(ctx context.Context) error { return startNode(ctx, p, cfg, opts) })
		},
	}
	p.withFields(cmd, "node", "bootstrap", "watch")
	baseline = addBaseline(cmd.Flags())
	cmd.Flags().StringVar(&bootstrapFile, "bootstrap-file", "", "like --bootstrap, but only once this file contains \"true\" and the peers confirm that the cluster is new")
	hideInShortHelp(cmd, "bootstrap-file")
	return cmd
}

// freeOtherCommands lets the garbage collector free the other commands and their flags, which would
// take a twentieth of an idle node's heap for as long as it runs.
func freeOtherCommands(cmd *cobra.Command) { cmd.Root().ResetCommands() }

// untilSignal runs f with a context that is canceled on SIGINT or SIGTERM. A second signal
// terminates the process as usual.
func untilSignal(ctx context.Context, f func(context.Context) error) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	defer context.AfterFunc(ctx, stop)()
	return f(ctx)
}
