package cli

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/node"
	"github.com/subak-io/subak/internal/node/dropin"
)

// arguments returns the command line without the program's name. If the program is invoked under
// the name ratelimit, it returns only the subcommand "ratelimit" and drops all other arguments.
// Existing manifests pass some arguments, which envoyproxy/ratelimit ignores too.
func arguments(p *program, args []string) []string {
	switch {
	case len(args) == 0:
		return []string{}
	case len(args) > 1 && args[1] == "/bin/ratelimit": // Docker appends the container's command to the image's entry point
		return arguments(p, args[1:])
	case filepath.Base(args[0]) != "ratelimit":
		return args[1:]
	case slices.Contains(args, "--help") || slices.Contains(args, "-h"):
		return []string{"ratelimit", "--help"}
	case len(args) > 1:
		fmt.Fprintln(p.err, "subak: the arguments are ignored; ratelimit reads only its environment")
	}
	return []string{"ratelimit"}
}

func rateLimitCommand(p *program) *cobra.Command {
	return &cobra.Command{
		Use:   "ratelimit",
		Short: "Run in place of envoyproxy/ratelimit, without Redis",
		Long: `Run in place of envoyproxy/ratelimit, with its environment variables, files and
ports, and without Redis. The binary also runs this command when it is invoked under
the name ratelimit. Variables that have no effect in Subak are listed in the log.

Replicas share their counts over port 7946, TCP and UDP. Subak adds these variables:

  SUBAK_PEERS        a name that resolves to all replicas, a list of them, or none.
                     If unset, a pod queries Kubernetes, and needs "list" on pods.
  SUBAK_GOSSIP_KEYS  the shared key, from "subak keygen". If unset, the key is
                     derived from GRPC_SERVER_TLS_KEY. Replicas with peers need one.`,
		Example: `  RUNTIME_ROOT=/data RUNTIME_SUBDIRECTORY=ratelimit SUBAK_PEERS=ratelimit-peers subak ratelimit`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			freeOtherCommands(cmd)
			return untilSignal(cmd.Context(), func(ctx context.Context) error {
				r, err := dropin.Open(ctx, p.env, p.getenv)
				if err != nil {
					return dropin.Explain(err)
				}
				return dropin.Explain(startNode(ctx, p, r.Config, r.Options, r))
			})
		},
	}
}

// sidecar is a component that runs alongside a node in the same process. Close is called even if
// the node fails to start.
type sidecar interface {
	Start(*node.Node, *slog.Logger)
	Close()
}
