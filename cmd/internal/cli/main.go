// Package cli implements the subak command line; cmd/subak and cmd/node only call [Main].
//
// A command parses its arguments and prints results, and other packages do the work. Commands write
// to the writers of their [program] and return errors. Only [program.main] prints an error and
// turns it into an exit code.
//
// Most files are named after their command. main.go has the command tree and the exit codes,
// flags.go the shared flags, admin.go the connection to a node's admin API, and text.go the output
// formatting. start.go starts a node for subak run and subak ratelimit, with the process tuning in
// heap.go, pages_linux.go and slack_linux.go.
//
// make reference generates docs/reference/commands.md from the help texts in this package.
package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/base/buildinfo"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/api"
)

// Exit codes. Scripts may rely on them.
const (
	exitOK          = 0
	exitBroken      = 1 // a failed check, or any other failure
	exitUsage       = 2
	exitUnreachable = 3
	exitNotReady    = 4
	exitRefused     = 5
)

const exitCodes = `Exit codes:
  0  success; for status: the node is ready and no budget is exceeded
  1  a check failed (budget exceeded, data lost, invalid configuration,
     refused reload, failed demo), or any other failure
  2  invalid command line
  3  the node is unreachable
  4  the node is reachable but not ready
  5  the node refused: wrong or missing token, unknown budget, class or node, or
     a change that conflicts with the cluster's state`

// program is the environment and output of one invocation.
type program struct {
	env      []string  // NAME=VALUE
	in       io.Reader // standard input if it is an interactive terminal, otherwise nil
	piped    io.Reader // standard input, whether or not it is a terminal
	out, err io.Writer
	json     bool     // value of --json
	configs  []string // values of --config
	started  bool     // set once a command runs; earlier errors are usage errors

	// dial, if set, replaces the machine's network for the commands that call a node's admin API.
	dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Main runs the process's command line and exits. linked is the version set by the linker, if any.
func Main(linked string) {
	buildinfo.Linked = linked
	p := &program{env: os.Environ(), piped: os.Stdin, out: os.Stdout, err: os.Stderr}
	if isTerminal(os.Stdin) && isTerminal(os.Stderr) {
		p.in = os.Stdin
	}
	os.Exit(p.main(context.Background(), arguments(p, os.Args)))
}

// main runs one command line and returns the exit code.
func (p *program) main(ctx context.Context, args []string) int {
	root := p.root()
	root.SetArgs(args)
	ran, err := root.ExecuteContextC(ctx)
	if err == nil {
		return exitOK
	}
	f := p.failure(ran, err)
	if f.code == exitUsage || f.code == exitBroken {
		f = cmp.Or(misspeltFlag(ran.Flags(), args), f)
	}
	if f.what != nil {
		fmt.Fprintf(p.err, "subak: %v\n", f.what)
	}
	if f.fix != "" {
		fmt.Fprintf(p.err, "  fix: %s\n", f.fix)
	}
	return f.code
}

// failure is an error with an exit code and a suggested fix.
type failure struct {
	code int
	what error // nil if the command has printed the problem itself
	fix  string
}

func (f *failure) Error() string {
	if f.what == nil {
		return fmt.Sprintf("exit code %d", f.code)
	}
	return f.what.Error()
}

// failUnless returns err if it is not nil. Otherwise, if ok is false, it returns a failure that
// exits with code 1 and prints no message. It is for commands that have already printed their
// result.
func failUnless(err error, ok bool) error {
	if err == nil && !ok {
		return &failure{code: exitBroken}
	}
	return err
}

func (f *failure) Unwrap() error { return f.what }

// failure maps an error to an exit code and a suggested fix.
func (p *program) failure(ran *cobra.Command, err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	if !p.started {
		return &failure{exitUsage, err, fmt.Sprintf("see %s --help", ran.CommandPath())}
	}
	if faults, ok := errors.AsType[config.Faults](err); ok {
		return &failure{exitBroken, fmt.Errorf("%s:\n%w", count(len(faults), "error", "errors"), faults), ""}
	}
	if silent, ok := errors.AsType[*api.Unreachable](err); ok && silent.Unsure {
		return &failure{exitUnreachable, err, "look at subak change and subak status before you repeat it; a busy node needs a longer --timeout"}
	} else if ok && errors.Is(err, context.DeadlineExceeded) {
		return &failure{exitUnreachable, err, "the node may be paused or short of CPU, or a firewall drops the connection; look at its log and its CPU limit, or try a longer --timeout"}
	} else if errors.Is(err, http.ErrSchemeMismatch) {
		return &failure{exitUnreachable, err, api.FixWithoutTLS}
	} else if ok {
		return &failure{exitUnreachable, err, "is the node running? give its file with --config, or its admin address with --admin HOST:PORT, --admin unix:/PATH or " + config.EnvAdmin}
	}
	if refused, ok := errors.AsType[*api.Refused](err); ok {
		return refusalFailure(refused)
	}
	if _, ok := errors.AsType[*api.Garbled](err); ok {
		return &failure{exitUnreachable, err, "use the node's admin address (admin.listen), not a listener's address"}
	}
	return &failure{exitBroken, err, ""}
}

func refusalFailure(err *api.Refused) *failure {
	f := &failure{exitRefused, err, ""}
	switch err.Status {
	case http.StatusUnauthorized: // the message of a 403 has its own fix
		f.fix = "pass the node's token with --token-file or " + config.EnvTokenFile + ", or give all of the node's files with --config"
	case http.StatusNotFound:
		f.fix = "see subak status --all and subak members for the names"
	}
	return f
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, many)
}

// getenv is os.Getenv for the program's environment.
func (p *program) getenv(name string) string {
	for _, pair := range slices.Backward(p.env) {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value
		}
	}
	return ""
}

func (p *program) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "subak",
		Short: "Share one capacity budget across many PoPs by gossip, without a controller",
		Long: `Subak is a distributed rate limiter. It enforces one capacity budget, such as 20,000
requests a second to a service, across many points of presence (PoPs) and service
classes. You run one node in each PoP. The nodes gossip their demand and lend each
other unused capacity, with no controller and no database.

Subak can also
  - limit every API key or client address, counted across all nodes (subak init),
  - replace envoyproxy/ratelimit, without Redis (subak ratelimit), and
  - share one account at a model provider among teams (subak init --job gateway).

` + exitCodes,
		Example: `  subak init                       write a first configuration, and print the next commands
  subak demo                       watch five nodes share a budget
  subak drill -c subak.yaml        run your file through floods and partitions
  subak run --config subak.yaml    run a node
  subak status                     show the node's state
  subak limit api 60/s             change one limit at run time
  subak apply -f subak.yaml        change nodes and budgets at run time`,
		SilenceErrors:    true,
		SilenceUsage:     true,
		PersistentPreRun: func(*cobra.Command, []string) { p.started = true },
	}
	root.SetOut(p.out)
	root.SetErr(p.err)
	addGroup(root, "Start", p.initCommand(), p.runCommand(), rateLimitCommand(p), p.configCommand(), p.snippetCommand(), p.keygenCommand(), p.demoCommand())
	addGroup(root, "Inspect", p.statusCommand(), p.healthCommand(), p.doctorCommand(), p.membersCommand(), p.topCommand(), usageCommand(p), p.explainCommand())
	addGroup(root, "Change", p.limitCommand(), p.applyCommand(), p.changeCommand(), p.forgetCommand(), p.keyCommand(), p.correctCommand(), snapshotCommand(p), p.lossCommand(), p.freezeCommand(), p.unfreezeCommand())
	addGroup(root, "Simulate", p.drillCommand(), p.simCommand(), p.auditCommand(), p.traceCommand())
	root.AddCommand(p.openAPICommand(), p.versionCommand(), p.manCommand(), p.chartHookCommand(), p.systemdReloadCommand(), p.originCommand())
	shortenHelp(root)
	acceptFileSpellings(root)
	nameValues(root)
	return root
}
