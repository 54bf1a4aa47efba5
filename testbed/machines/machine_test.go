//go:build linux && (machines || sick)

package machines

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/operator"
	"github.com/subak-io/subak/testbed/wan"
)

//nolint:gochecknoglobals // a flag
var showLogs = flag.Bool("logs", false, "print the status and log of each node after a test that passes, too")

// machine is a host with a directory, in which a node may run.
type machine struct {
	*fleet.Machine
	site *site
	host *wan.Host
	node *fleet.Daemon

	address netip.Addr
	up      bool // its node has been started, and not killed
}

// start starts the node, with its output in the files that subak init proposes.
func (m *machine) start(flags ...string) {
	t := m.site.t
	p := m.node.Start(t, flags...).Process
	t.Cleanup(func() {
		if m.up && m.node.Process == p && (t.Failed() || *showLogs) {
			t.Logf("%s\nthe log of %s:\n%s", m.status(), m.Name, m.log())
		}
	})
	m.setRunning(true)
}

// join starts a node for which subak init has printed no command.
func (m *machine) join(name string, flags ...string) {
	m.node = m.Daemon("subak run -c subak.yaml --node " + name + " >refused.log 2>subak.log")
	m.start(flags...)
}

func (m *machine) kill() {
	m.node.Kill()
	m.setRunning(false)
}

func (m *machine) setRunning(up bool) {
	m.site.mu.Lock()
	defer m.site.mu.Unlock()
	m.up = up
}

func (m *machine) log() string { return m.Read(m.site.t, "subak.log") }

// administer runs a tool of the system on the machine. It must succeed.
func (m *machine) administer(tool, args string) {
	t := m.site.t
	t.Helper()
	m.MustRun(t, append([]string{operator.Program(t, tool)}, strings.Fields(args)...)...)
}

// subak runs a command of subak against the machine's node. The output says what is wrong.
func (m *machine) subak(args ...string) string {
	out, _ := m.Run(append([]string{"subak"}, args...)...)
	return out
}

func (m *machine) status() string { return m.subak("status") }

// readyz returns the body of the readiness probe, or "" if there is none.
func (m *machine) readyz() string { return m.get("/readyz") }

// get returns the body of a page of the admin interface, or "" if there is none.
func (m *machine) get(path string) string {
	web := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DialContext: m.host.DialContext, DisableKeepAlives: true}}
	r, err := web.Get("http://127.0.0.1:7947" + path)
	if err != nil {
		return ""
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body)
	return string(body)
}

func (m *machine) await(within time.Duration, read func() string, texts ...string) string {
	m.site.t.Helper()
	return m.AwaitText(m.site.t, within, read, texts...)
}

func (m *machine) awaitStatus(within time.Duration, texts ...string) string {
	m.site.t.Helper()
	return m.await(within, m.status, texts...)
}

// expectNot checks that an output has none of the texts.
func (m *machine) expectNot(output string, texts ...string) {
	m.site.t.Helper()
	for _, text := range texts {
		if fleet.HasText(output, text) {
			m.site.t.Errorf("%s says %q:\n%s", m.Name, text, output)
		}
	}
}

// takeAddressOf replaces the machine's network interface with that of an unused machine.
func (m *machine) takeAddressOf(spare *machine) {
	spare.administer("ip", fmt.Sprintf("link set wan0 netns %d name wan1", m.node.PID()))
	m.administer("ip", "address flush dev wan0")
	m.administer("ip", fmt.Sprintf("address add %v/16 dev wan1", spare.host.V4))
	m.administer("ip", "link set wan1 up")
	m.site.mu.Lock()
	defer m.site.mu.Unlock()
	m.address = spare.host.V4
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
	image, dir := filepath.Join(t.TempDir(), "disk.ext4"), m.Path(path)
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
	m.node.Stop(time.Minute)
	m.site.must(os.RemoveAll(m.Path("data")))
	m.start()
}

// gossip returns the address that subak init has chosen for the node's gossip.
func (m *machine) gossip() string { return m.host.V4.String() + ":7946" }
