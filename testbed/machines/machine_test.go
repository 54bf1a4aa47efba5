//go:build linux && machines

package machines

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/internal/operator"
	"github.com/subak-io/subak/testbed/wan"
)

//nolint:gochecknoglobals // a flag
var showLogs = flag.Bool("logs", false, "print the status and log of each node after a test that passes, too")

// machine is a host with a directory, in which a node may run.
type machine struct {
	*wan.Host
	site    *site
	dir     string
	command []string // the arguments that start its node

	address netip.Addr
	process *rig.Process // nil unless it runs
}

// without removes flags from the machine's command.
func (m *machine) without(flags ...string) {
	for _, flag := range flags {
		if i := slices.Index(m.command, flag); i >= 0 && flag == "--bootstrap" {
			m.command = slices.Delete(m.command, i, i+1)
		} else if i >= 0 {
			m.command = slices.Delete(m.command, i, i+2)
		}
	}
}

// start starts the node, with its output in the files that subak init proposes.
func (m *machine) start(flags ...string) {
	s := m.site
	create := func(name string) *os.File {
		f, err := os.Create(filepath.Join(m.dir, name))
		s.must(err)
		return f
	}
	stdout, stderr := create("refused.log"), create("subak.log")
	defer stdout.Close()
	defer stderr.Close()
	p, err := s.rig.Start(rig.Launch{
		Name: m.Name, Path: subak(), Args: slices.Concat(m.command, flags), Dir: m.dir, Env: rig.CleanEnv(),
		Start: func(cmd *exec.Cmd) error {
			cmd.Stdout, cmd.Stderr = stdout, stderr
			return m.Start(cmd)
		},
	})
	s.must(err)
	s.t.Cleanup(func() {
		if m.process == p && (s.t.Failed() || *showLogs) {
			s.t.Logf("%s\nthe log of %s:\n%s", m.status(), m.Name, m.log())
		}
	})
	m.without("--bootstrap", "--founder")
	s.mu.Lock()
	defer s.mu.Unlock()
	m.process = p
}

func (m *machine) kill() {
	m.process.Kill()
	m.site.mu.Lock()
	defer m.site.mu.Unlock()
	m.process = nil
}

func (m *machine) log() string {
	text, err := os.ReadFile(filepath.Join(m.dir, "subak.log"))
	m.site.must(err)
	return string(text)
}

// run runs a program on the machine, and returns its output.
func (m *machine) run(path string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	var out strings.Builder
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env, cmd.Dir = rig.CleanEnv(), m.dir
	cmd.Stdout, cmd.Stderr = &out, &out
	m.site.must(m.Start(cmd))
	err := cmd.Wait()
	return out.String(), err
}

// administer runs a tool of the system on the machine. It must succeed.
func (m *machine) administer(tool, args string) {
	m.site.t.Helper()
	if out, err := m.run(operator.Program(m.site.t, tool), strings.Fields(args)...); err != nil {
		m.site.t.Fatalf("%s %s: %v\n%s", tool, args, err, out)
	}
}

// subak runs a command of subak against the machine's node. The output says what is wrong.
func (m *machine) subak(args ...string) string {
	out, _ := m.run(subak(), args...)
	return out
}

func (m *machine) status() string { return m.subak("status") }

// readyz returns the body of the readiness probe, or "" if there is none.
func (m *machine) readyz() string {
	web := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: m.DialContext, DisableKeepAlives: true}}
	r, err := web.Get("http://127.0.0.1:7947/readyz")
	if err != nil {
		return ""
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body)
	return string(body)
}

// await waits until read returns all the texts. It ignores where lines are broken.
func (m *machine) await(within time.Duration, read func() string, texts ...string) string {
	t := m.site.t
	t.Helper()
	for start := time.Now(); ; time.Sleep(time.Second) {
		got := read()
		if !slices.ContainsFunc(texts, func(text string) bool { return !has(got, text) }) {
			return got
		}
		if time.Since(start) > within {
			t.Fatalf("after %v, %s does not say %q, but:\n%s", within, m.Name, texts, got)
		}
	}
}

func has(output, text string) bool {
	oneLine := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	return strings.Contains(oneLine(output), oneLine(text))
}

func (m *machine) awaitStatus(within time.Duration, texts ...string) string {
	m.site.t.Helper()
	return m.await(within, m.status, texts...)
}

// expectNot checks that an output has none of the texts.
func (m *machine) expectNot(output string, texts ...string) {
	m.site.t.Helper()
	for _, text := range texts {
		if has(output, text) {
			m.site.t.Errorf("%s says %q:\n%s", m.Name, text, output)
		}
	}
}

// takeAddressOf replaces the machine's network interface with that of an unused machine.
func (m *machine) takeAddressOf(spare *machine) {
	spare.administer("ip", fmt.Sprintf("link set wan0 netns %d name wan1", m.process.PID()))
	m.administer("ip", "address flush dev wan0")
	m.administer("ip", fmt.Sprintf("address add %v/16 dev wan1", spare.V4))
	m.administer("ip", "link set wan1 up")
	m.site.mu.Lock()
	defer m.site.mu.Unlock()
	m.address = spare.V4
}

// filter gives the machine a firewall with the given nftables rules for incoming packets.
func (m *machine) filter(rules string) {
	m.administer("nft", "table inet firewall { chain in { type filter hook input priority 0 ; "+rules+" ; } ; }")
}

func (m *machine) removeFirewall() { m.administer("nft", "delete table inet firewall") }

// mountDisk mounts a new file system in the machine's directory. The function that it returns makes
// all writes to it hang, until thaw is called or the test ends.
func (m *machine) mountDisk(path string) (freeze func() (thaw func())) {
	t := m.site.t
	image, dir := filepath.Join(m.site.rig.Dir, m.Name+".ext4"), filepath.Join(m.dir, path)
	m.site.must(os.MkdirAll(dir, 0o700))
	m.administer("mkfs.ext4", "-q "+image+" 64M")
	m.administer("mount", "-o loop "+image+" "+dir)
	t.Cleanup(func() { m.administer("umount", "--lazy "+dir) })
	m.site.must(os.Chmod(dir, 0o700))
	return func() func() {
		m.administer("fsfreeze", "--freeze "+dir)
		thaw := sync.OnceFunc(func() { m.administer("fsfreeze", "--unfreeze "+dir) })
		t.Cleanup(thaw) // a process that waits for a frozen file system cannot be killed
		return thaw
	}
}

// replaceNode stops the node, and starts one without its data directory.
func (m *machine) replaceNode() {
	m.process.Stop(time.Minute)
	m.site.must(os.RemoveAll(filepath.Join(m.dir, "data")))
	m.start()
}

// gossip returns the address that subak init has chosen for the node's gossip.
func (m *machine) gossip() string { return m.V4.String() + ":7946" }
