//go:build linux

// Command testbed runs scenarios with real subak processes on an emulated wide-area network, and
// checks their expectations. Package scenario defines the scenarios, package run runs them, package
// checker checks the results, and package render draws the report.
//
// "testbed run" builds the binaries, restarts itself in new namespaces, runs the scenarios in turn,
// stores each outcome and prints a summary line. It exits with 0 if every expectation is met, 1 if
// an expectation or a run fails, and 2 for a usage error or a missing prerequisite.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/testbed/wan"
)

const (
	exitBroken = 1
	exitUsage  = 2
)

// failure is an error with an exit code. Its err is nil if the cause was already printed.
type failure struct {
	code int
	err  error
}

func (f *failure) Error() string {
	if f.err == nil {
		return "expectations failed"
	}
	return f.err.Error()
}

func main() {
	if os.Getenv(builtVariable) != "" {
		// This process was started by an outer testbed process. In package wan's helper processes,
		// Isolate does not return.
		if err := wan.Isolate(); err != nil {
			fmt.Fprintln(os.Stderr, "testbed:", err)
			os.Exit(exitUsage)
		}
	}
	os.Exit(program(os.Args[1:], os.Stdout, os.Stderr))
}

func program(args []string, out, errs io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := &cobra.Command{
		Use:   "testbed",
		Short: "Run scenarios with real nodes on an emulated WAN and check the results",
		// Errors are printed once, here.
		SilenceErrors: true, SilenceUsage: true,
	}
	root.SetOut(out)
	root.SetErr(errs)
	root.SetArgs(args)
	root.AddCommand(listCommand(out), checkCommand(out), runCommand(out), reportCommand(out))
	err := root.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	f, ok := errors.AsType[*failure](err)
	if !ok {
		f = &failure{exitUsage, err}
	}
	if f.err != nil {
		fmt.Fprintf(errs, "testbed: %v\n", f.err)
	}
	return f.code
}
