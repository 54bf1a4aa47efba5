package fleet

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// Instructions are the output of subak init.
type Instructions struct {
	Warnings []string
	// Steps have lines for a shell. Those of the first step start the nodes.
	Steps []struct{ Commands []string }
}

// Starts returns the command line that starts each node.
func (i Instructions) Starts() []string { return i.Steps[0].Commands }

// Init runs subak init, which writes its files into the machine's directory.
func (m *Machine) Init(t testing.TB, flags ...string) (printed Instructions) {
	t.Helper()
	out := m.MustRun(t, append([]string{"subak", "init", "--json", "--yes"}, flags...)...)
	if err := json.Unmarshal([]byte(out), &printed); err != nil || len(printed.Steps) == 0 {
		t.Fatalf("the output of subak init %s: %v\n%s", flags, err, out)
	}
	return printed
}

// Daemon is a node that a shell starts on a machine, as subak init tells an operator to. Unlike a [Node],
// it gets no setting from this package.
type Daemon struct {
	// Process is the latest process, or nil before the first start.
	*rig.Process
	// Line is the command line of the next start, with its variables and redirections.
	Line string

	machine *Machine
}

// Daemon returns a daemon that is not yet started.
func (m *Machine) Daemon(line string) *Daemon {
	return &Daemon{Line: strings.TrimSuffix(line, " &"), machine: m}
}

// Start starts the node with additional flags, and does not wait for it. Later starts leave out the flags
// that are only for a cluster's first start.
func (d *Daemon) Start(t testing.TB, flags ...string) *Daemon {
	t.Helper()
	d.Process = d.machine.start(t, "node", append([]string{"sh", "-c", "exec env " + d.Line + ` "$@"`, "sh"}, flags...))
	d.Without("--bootstrap", "--founder")
	return d
}

// Without removes flags and their values from the command line.
func (d *Daemon) Without(flags ...string) {
	words := strings.Fields(d.Line)
	for _, flag := range flags {
		i := slices.Index(words, flag)
		switch {
		case i < 0:
		case flag == "--bootstrap":
			words = slices.Delete(words, i, i+1)
		default:
			words = slices.Delete(words, i, i+2)
		}
	}
	d.Line = strings.Join(words, " ")
}

// AwaitText calls read once a second until its result has all the texts, and returns that result. With a
// timeout of 0, it checks once.
func (m *Machine) AwaitText(t testing.TB, timeout time.Duration, read func() string, texts ...string) string {
	t.Helper()
	for start := time.Now(); ; time.Sleep(time.Second) {
		got := read()
		if !slices.ContainsFunc(texts, func(text string) bool { return !HasText(got, text) }) {
			return got
		}
		if time.Since(start) > timeout {
			t.Fatalf("after %v, %s does not say %q, but:\n%s", timeout, m.Name, texts, got)
		}
	}
}

// HasText reports whether a command's output has a text, wherever its lines are broken.
func HasText(output, text string) bool {
	oneLine := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	return strings.Contains(oneLine(output), oneLine(text))
}
