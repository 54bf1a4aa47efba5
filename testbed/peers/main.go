// Command bench-peers benchmarks Subak against other Go limiters and against bare servers in one
// run, and checks the expectations about its speed. Package measure describes the method. The cases
// are in packages library, counters, frontends and perkey.
//
// It is a separate module, so that those limiters are not dependencies of Subak. Exit codes: 0 if
// every expectation is within its regression bound, 1 if one is not or was not measured, 2 for a
// usage error. A goal that is not met is printed, and does not change the exit code.
package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/testbed/peers/bare"
	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/place"
	"github.com/subak-io/subak/testbed/peers/store"
)

const (
	exitShort = 1
	exitUsage = 2
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := program(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func program(ctx context.Context, args []string, out, errs io.Writer) int {
	code := 0
	root := rootCommand(out, errs, &code)
	root.AddCommand(pinCommand(), driveCommand(), serveCommand(out))
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(errs)
	if err := root.ExecuteContext(ctx); err != nil {
		fmt.Fprintln(errs, "bench-peers:", err)
		if code == 0 {
			code = exitUsage
		}
	}
	return code
}

// pinCommand returns the hidden subcommand that runs another program pinned to the given cores.
func pinCommand() *cobra.Command {
	return &cobra.Command{
		Use: "pin CORES PROGRAM [ARGS...]", Hidden: true, Args: cobra.MinimumNArgs(2), DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error { return place.Pin(args[0], args[1], args[2:]) },
	}
}

// driveCommand returns the hidden subcommand that runs the load generator in a separate process.
func driveCommand() *cobra.Command {
	return &cobra.Command{
		Use: "drive", Hidden: true, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return drive.Serve(c.InOrStdin(), os.Stdout) },
	}
}

// serveCommand returns the hidden subcommand that runs a baseline server in a separate process.
func serveCommand(out io.Writer) *cobra.Command {
	var collect int
	var response bare.Response
	c := &cobra.Command{
		Use: "serve KIND [BACKEND|PEM]", Hidden: true, Args: cobra.RangeArgs(1, 2),
		RunE: func(_ *cobra.Command, args []string) error {
			signal.Reset(os.Interrupt, syscall.SIGTERM) // otherwise each case waits for its grace period
			if collect > 0 {
				debug.SetGCPercent(collect)
			}
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				return err
			}
			fmt.Fprintln(out, l.Addr())
			backend := args[len(args)-1]
			switch args[0] {
			case "allow":
				return bare.Allow(l)
			case "refuse":
				return bare.Refuse(l, args[len(args)-1])
			case "always-ok":
				return bare.AlwaysOK(l)
			case "redis", "redis-batched":
				return store.Serve(l, backend, args[0] == "redis-batched")
			case "uncounted":
				return store.ServeUncounted(l)
			case "backend":
				return bare.Backend(l, response)
			case "distant":
				return bare.Distant(l, backend)
			case "proxy", "proxy-tuned":
				return bare.Proxy(l, backend, args[0] == "proxy-tuned")
			}
			return fmt.Errorf("serve: no server %q", args[0])
		},
	}
	c.Flags().IntVar(&response.Size, "size", bare.SmallResponse, "bytes in each response of a backend")
	c.Flags().BoolVar(&response.Chunked, "chunked", false, "a backend sends its responses in chunks")
	c.Flags().IntVar(&collect, "gogc", 0, "as the variable GOGC; 0 is Go's own")
	return c
}
