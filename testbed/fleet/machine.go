package fleet

import (
	"context"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// Host is a network namespace, such as a host of package wan.
type Host interface {
	rig.Host
	Listen(network, address string) (net.Listener, error)
}

// Machine is a directory in which a test runs programs as a user does, with subak on the PATH.
//
// Each command is a program and its arguments, and may begin with variables such as "NAME=value".
// The methods take the test that fails after an error, because subtests may share a machine.
type Machine struct {
	Name string
	// Dir is the working directory of all programs. It begins empty.
	Dir string
	// Env is added to the environment of all programs.
	Env []string
	// Timeout limits each command that runs to its end.
	Timeout time.Duration

	host Host
	rig  *rig.Rig
	logs string // the directory for the output of all started programs

	mu        sync.Mutex // guards what follows
	processes []*rig.Process
	servers   []*http.Server
	closed    bool
}

// NewMachine returns a machine in the network namespace of host, or with nil in that of the test. When
// the test ends, the machine is closed, and after a failure its logs are printed. The test's flag
// -artifacts keeps them.
func NewMachine(t testing.TB, name string, host Host) *Machine {
	t.Helper()
	r, err := rig.New("sbk")
	check(t, err)
	m := &Machine{Name: name, Dir: filepath.Join(r.Dir, "home"), Timeout: 5 * time.Minute, host: host, rig: r, logs: t.ArtifactDir()}
	t.Cleanup(func() {
		if t.Failed() {
			m.Report(t)
		}
		m.Close()
	})
	check(t, os.Mkdir(m.Dir, 0o700))
	if binary := Binary(); binary != "" {
		m.Install(t, binary)
	}
	return m
}

// Install makes binary the machine's command subak. The default is [Binary].
func (m *Machine) Install(t testing.TB, binary string) {
	t.Helper()
	target, err := filepath.Abs(binary)
	check(t, err)
	link := filepath.Join(m.rig.Dir, "subak")
	check(t, os.RemoveAll(link))
	check(t, os.Symlink(target, link))
}

// Path returns the absolute path of a file in the machine's directory.
func (m *Machine) Path(name string) string { return filepath.Join(m.Dir, name) }

// Write writes a file, creates its directory if necessary, and returns its path.
func (m *Machine) Write(t testing.TB, name, text string) string {
	t.Helper()
	path := m.Path(name)
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Read returns the text of a file.
func (m *Machine) Read(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(m.Path(name))
	check(t, err)
	return string(text)
}

// Edit changes the text of a file.
func (m *Machine) Edit(t testing.TB, name string, change func(text string) string) {
	t.Helper()
	m.Write(t, name, change(m.Read(t, name)))
}

// CopyFrom copies the files of another machine, but not its directories.
func (m *Machine) CopyFrom(t testing.TB, other *Machine) {
	t.Helper()
	files, err := os.ReadDir(other.Dir)
	check(t, err)
	for _, file := range files {
		if file.Type().IsRegular() {
			m.Write(t, file.Name(), other.Read(t, file.Name()))
		}
	}
}

// variables returns the programs' environment. Caddy and Chromium keep their state below the XDG directories.
func (m *Machine) variables() []string {
	own := []string{"PATH=" + m.rig.Dir + string(os.PathListSeparator) + os.Getenv("PATH"), "XDG_CONFIG_HOME=" + m.Dir, "XDG_DATA_HOME=" + m.Dir}
	return slices.Concat(rig.CleanEnv(), own, m.Env)
}

// Run runs a command to its end, and returns its standard output and standard error as one text.
func (m *Machine) Run(command ...string) (output string, err error) {
	var both strings.Builder
	err = m.run(command, &both, &both)
	return both.String(), err
}

// Output is like [Machine.Run], but keeps the two outputs apart.
func (m *Machine) Output(command ...string) (stdout, stderr string, err error) {
	var out, messages strings.Builder
	err = m.run(command, &out, &messages)
	return out.String(), messages.String(), err
}

// MustRun runs a command that must succeed, and returns its standard output.
func (m *Machine) MustRun(t testing.TB, command ...string) string {
	t.Helper()
	stdout, stderr, err := m.Output(command...)
	if err != nil {
		t.Fatalf("%s at %s: %v\n%s%s", strings.Join(command, " "), m.Name, err, stdout, stderr)
	}
	return stdout
}

// run does not use the test's context, which has already ended when cleanups run their commands.
func (m *Machine) run(command []string, stdout, stderr *strings.Builder) error {
	ctx, cancel := context.WithTimeout(context.Background(), m.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "env", command...) // env searches the machine's PATH, not the test's
	cmd.Dir, cmd.Env = m.Dir, m.variables()
	cmd.Stdout, cmd.Stderr = stdout, stderr
	if m.host == nil {
		return cmd.Run()
	}
	if err := m.host.Start(cmd); err != nil {
		return err
	}
	return cmd.Wait()
}

// Start starts a command that runs until the machine is closed, and does not wait for it.
func (m *Machine) Start(t testing.TB, command ...string) *rig.Process {
	t.Helper()
	program := command[slices.IndexFunc(command, func(word string) bool { return !strings.Contains(word, "=") })]
	return m.start(t, filepath.Base(program), command)
}

func (m *Machine) start(t testing.TB, name string, command []string) *rig.Process {
	t.Helper()
	name = m.Name + "-" + name
	l := rig.Launch{Name: name, Path: "env", Args: command, Dir: m.Dir, Env: m.variables(), LogFile: filepath.Join(m.logs, name+".log")}
	if m.host != nil {
		l.Start = m.host.Start
	}
	p, err := m.rig.Start(l)
	check(t, err)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processes = append(m.processes, p)
	return p
}

// StartServer starts a command, and waits until the machine accepts connections at the address.
func (m *Machine) StartServer(t testing.TB, address string, command ...string) *rig.Process {
	t.Helper()
	p := m.Start(t, command...)
	check(t, p.Await(t.Context(), "a listener at "+address, func() bool {
		// In another namespace each dial takes a thread, which would disturb the measurements of parallel tests.
		time.Sleep(30 * time.Millisecond)
		return m.Listens(address)
	}))
	return p
}

// Listens reports whether the machine accepts connections at an address, which is host:port or the
// absolute path of a unix socket.
func (m *Machine) Listens(address string) bool {
	network, dial := "tcp", (&net.Dialer{}).DialContext
	if filepath.IsAbs(address) {
		network = "unix"
	}
	if m.host != nil {
		dial = m.host.DialContext
	}
	conn, err := dial(context.Background(), network, address)
	return err == nil && conn.Close() == nil
}

// Serve serves HTTP at an address of the machine's host, until the server or the machine is closed.
func (m *Machine) Serve(t testing.TB, address string, h http.Handler) *http.Server {
	t.Helper()
	listener, err := m.host.Listen("tcp", address)
	check(t, err)
	server := &http.Server{Handler: h}
	go func() { _ = server.Serve(listener) }() // it fails only once the server is closed
	m.mu.Lock()
	defer m.mu.Unlock()
	m.servers = append(m.servers, server)
	return server
}

// Report prints the end of each program's output, and of the logs that daemons write into the directory.
func (m *Machine) Report(t testing.TB) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.processes {
		if last := p.Last(10); strings.TrimSpace(last) != "" {
			t.Logf("the output of %s ends with:\n%s", p.Name(), last)
		}
	}
	paths, _ := filepath.Glob(m.Path("*.log")) // the pattern is valid
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err == nil && !strings.HasSuffix(path, "refused.log") {
			t.Logf("%s at %s ends with:\n%s", filepath.Base(path), m.Name, text[max(0, len(text)-2000):])
		}
	}
}

// Close ends all programs and servers, and removes the directory. Further calls do nothing.
func (m *Machine) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	for _, p := range m.processes {
		KillGroup(p)
	}
	for _, server := range m.servers {
		server.Close()
	}
	m.rig.Close(0)
	m.processes, m.closed = nil, true
}

// KillGroup kills a process together with those that it has started, such as a proxy's workers.
func KillGroup(p *rig.Process) {
	if ended, _ := p.Ended(); !ended { // afterwards, another process may have the ID
		_ = syscall.Kill(-p.PID(), syscall.SIGKILL) // it may have exited meanwhile
	}
	p.Kill()
}
