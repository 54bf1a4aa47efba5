// Command traffic runs the origin server and the load generator of docker/compose.yaml. chaos.sh
// also uses it to query the cluster.
//
// It reads the nodes' configuration (SUBAK_CONFIG), offers load to the first budget, and checks
// that the budget was kept. Nodes are reached by their service names. Origin and load generator
// must run on one machine, because they measure transit times with CLOCK_MONOTONIC.
//
// Rates are requests/s. Exit codes: 0 if the check passed, 1 if it failed, 2 for a usage error, 4
// if there is too little data for a verdict.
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

// Ports inside the containers. The nodes' ports must match docker/subak.yaml.
const (
	edgePort    = "8080" // client traffic, at a node and at the origin
	adminPort   = "7947" // a node's admin API
	controlPort = "8081" // metrics of origin and load generator, and the origin's verdict
)

const (
	exitNo        = 1
	exitUsage     = 2
	exitNoVerdict = 4
)

// exitCode is an error that carries the exit code of a command that has already printed its result.
type exitCode int

func (a exitCode) Error() string { return fmt.Sprintf("exit code %d", int(a)) }

// cluster describes the nodes and the first budget, as read from the configuration.
type cluster struct {
	limit   int64 // requests/s
	burst   time.Duration
	classes []string // highest priority first
	nodes   []config.Node
	token   string // only reads
}

// slots returns how many requests the origin may receive in addition to the budget's rate and
// burst: one for each token bucket, because a bucket may hold one request however low its rate.
func (s *cluster) slots() int64 { return int64(len(s.nodes) * len(s.classes)) }

func (s *cluster) names() []string {
	var all []string
	for _, n := range s.nodes {
		all = append(all, n.Name)
	}
	return all
}

// loadCluster reads the configuration file that SUBAK_CONFIG names.
func loadCluster() (*cluster, error) {
	file := os.Getenv(config.EnvConfig)
	if file == "" {
		return nil, fmt.Errorf("%s names no file; fix: mount the nodes' configuration", config.EnvConfig)
	}
	cfg, err := config.LoadShared([]string{file}, nil, nil)
	if err != nil {
		return nil, err
	}
	token, err := config.ReadToken(cfg.Admin.ReadTokenFile)
	if err != nil {
		return nil, err
	}
	b := cfg.Budgets[0]
	s := &cluster{limit: int64(b.Limit.Rate / allocator.Unit), burst: b.Burst, nodes: cfg.Nodes, token: token}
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

// command returns the root command. started is set once a subcommand begins to run; errors before
// that are usage errors.
func command(started *bool) *cobra.Command {
	root := &cobra.Command{
		Use:              "traffic",
		Short:            "The origin, the clients and the checks of the compose cluster",
		SilenceErrors:    true,
		SilenceUsage:     true,
		PersistentPreRun: func(*cobra.Command, []string) { *started = true },
	}
	// with adds a subcommand that loads the cluster configuration and passes it to run.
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
	with("origin", "Serve the origin: it enforces nothing and records every arrival", serveOrigin)
	with("reset", "Clear the origin's record of arrivals, to start a new check", resetOrigin)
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
			return err // the process exits, so earlier listeners need no cleanup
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
