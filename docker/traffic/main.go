// Command traffic is the origin and the clients of docker/compose.yaml, and the tool with
// which chaos.sh queries the cluster.
//
// It reads the nodes' configuration (SUBAK_CONFIG) and loads and checks its first budget.
// Nodes are reached by their service names. Origin and load must run on one machine,
// because they measure transit times by CLOCK_MONOTONIC.
//
// Rates are requests/s. Exit codes: 0 yes, 1 no, 2 usage error, 4 too little evidence.
package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/origin"
)

// Ports inside of the containers. The nodes' are those of docker/subak.yaml.
const (
	edgePort    = "8080" // of a node, for clients; of the origin, for nodes
	adminPort   = "7947" // of a node
	controlPort = "8081" // of origin and load: figures, and the origin's verdict
)

const (
	exitNo        = 1
	exitUsage     = 2
	exitNoVerdict = 4
)

// exitCode is the exit code of a command that has already printed its result.
type exitCode int

func (a exitCode) Error() string { return fmt.Sprintf("exit code %d", int(a)) }

// cluster is the cluster as the configuration describes it.
type cluster struct {
	limit   int64 // requests/s
	burst   time.Duration
	classes []string // highest priority first
	nodes   []config.Node
}

// slots is the constant part of the bound: each bucket may hold one whole
// request, however low its rate.
func (s *cluster) slots() int64 { return int64(len(s.nodes) * len(s.classes)) }

func (s *cluster) names() []string {
	var all []string
	for _, n := range s.nodes {
		all = append(all, n.Name)
	}
	return all
}

// loadCluster reads the file that SUBAK_CONFIG names.
func loadCluster() (*cluster, error) {
	file := os.Getenv(config.EnvConfig)
	if file == "" {
		return nil, fmt.Errorf("%s names no file; fix: mount the nodes' configuration", config.EnvConfig)
	}
	cfg, err := config.LoadShared([]string{file}, nil, nil)
	if err != nil {
		return nil, err
	}
	b := cfg.Budgets[0]
	s := &cluster{limit: int64(b.Limit.Rate / allocator.Unit), burst: b.Burst, nodes: cfg.Nodes}
	for _, c := range b.Classes {
		s.classes = append(s.classes, c.Name)
	}
	return s, nil
}

func main() {
	started := false
	root := command(&started)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := root.ExecuteContext(ctx)
	stop()
	code, said := errors.AsType[exitCode](err)
	if err != nil && !said {
		fmt.Fprintf(os.Stderr, "traffic: %v\n", err)
		code = exitNo
		if !started {
			code = exitUsage
		}
	}
	os.Exit(int(code))
}

// command returns the tree of all commands. started is set when one has begun:
// errors before that are about the command line.
func command(started *bool) *cobra.Command {
	root := &cobra.Command{
		Use:              "traffic",
		Short:            "The origin, the clients and the checks of the compose cluster",
		SilenceErrors:    true,
		SilenceUsage:     true,
		PersistentPreRun: func(*cobra.Command, []string) { *started = true },
	}
	// with hands the scene of the configuration to a command.
	with := func(use, short string, run func(context.Context, *cluster) error) *cobra.Command {
		cmd := &cobra.Command{Use: use, Short: short, Args: cobra.NoArgs}
		cmd.RunE = func(cmd *cobra.Command, _ []string) error {
			s, err := loadCluster()
			if err != nil {
				return err
			}
			return run(cmd.Context(), s)
		}
		root.AddCommand(cmd)
		return cmd
	}
	with("origin", "Serve the origin: it enforces nothing and remembers every arrival", serveOrigin)
	with("reset", "Make the origin forget what it saw, for a verdict from here on", resetOrigin)
	with("verdict", "Ask the origin whether the budget was kept since the reset", printVerdict)
	with("status", "Print the status of every node", printStatus)

	var w awaitCommand
	await := with("await", "Wait until all nodes are ready and see exactly their own group", w.run)
	await.Flags().StringVar(&w.groups, "groups", "", "nodes that see each other: a,b/c,d; default all in one; nodes left out do not matter")
	await.Flags().BoolVar(&w.serving, "serving", false, "and each of them admits requests meanwhile")
	await.Flags().DurationVar(&w.timeout, "timeout", 30*time.Second, "how long to wait")

	var l loadCommand
	load := with("load", "Be the clients of all nodes, in cycles of calm, flood and flash crowd, until stopped", l.run)
	load.Flags().Uint64Var(&l.seed, "seed", 1, "random seed of the arrivals")
	load.Flags().DurationVar(&l.cycle, "cycle", time.Minute, "length of one cycle")
	return root
}

func at(name, port string) string { return net.JoinHostPort(name, port) }

// serve serves each handler on its port of all addresses until ctx ends.
func serve(ctx context.Context, byPort map[string]http.Handler) error {
	handlers := map[net.Listener]http.Handler{}
	for port, h := range byPort {
		l, err := net.Listen("tcp", at("", port))
		if err != nil {
			return err // the process ends
		}
		handlers[l] = h
	}
	return origin.ServeAll(ctx, handlers)
}

// metrics returns a handler with the route /metrics.
func metrics(collect prometheus.CollectorFunc) *http.ServeMux {
	registry, mux := prometheus.NewRegistry(), http.NewServeMux()
	registry.MustRegister(collect)
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return mux
}
