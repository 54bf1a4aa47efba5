package rig

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// Node is one subak node across all its restarts: a name, an admin address and files in the rig's
// directory.
type Node struct {
	Name, AdminAddress string
	// File is the path of the node's configuration and DataDir of its persisted state. LogFile
	// collects the logs of all its processes.
	File, DataDir, LogFile string
	Admin                  *api.Client

	rig *Rig
	web *http.Client

	mu        sync.Mutex // guards processes
	processes []*Process
}

// Node prepares a node without starting it. admin is the node's admin address: host:port,
// unix:/path, or empty for a socket in the rig's directory. timeout applies to each request to that
// address.
func (r *Rig) Node(name, admin string, timeout time.Duration) (n *Node, err error) {
	path := filepath.Join(r.Dir, name)
	admin = cmp.Or(admin, "unix:"+path+".sock")
	n = &Node{Name: name, AdminAddress: admin, File: path + ".yaml", DataDir: path, LogFile: path + ".log", rig: r}
	if n.Admin, err = api.NewClient(api.ClientConfig{Address: admin, Timeout: timeout}); err != nil {
		return nil, fmt.Errorf("node %s: %w", name, err)
	}
	n.web = &http.Client{Timeout: timeout, Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return n.Dial(ctx) },
	}}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes = append(r.nodes, n)
	return n, nil
}

// NewKey returns a random gossip encryption key.
func NewKey() string {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	return base64.StdEncoding.EncodeToString(key)
}

// Configure writes the node's configuration file.
func (n *Node) Configure(text string) error { return os.WriteFile(n.File, []byte(text), 0o600) }

// Launch starts a process for the node, without waiting for it to become ready. It overrides l.Name
// and l.LogFile, and adds l.Env to [CleanEnv]. If the previous process is still stopping, Launch
// first waits for it to exit.
func (n *Node) Launch(l Launch) error {
	if n.Alive() {
		return fmt.Errorf("start node %s: it runs", n.Name)
	}
	if p := n.Process(); p != nil {
		p.Wait()
	}
	l.Name = "node " + n.Name
	l.LogFile = n.LogFile
	l.Env = append(CleanEnv(), l.Env...)
	p, err := n.rig.Start(l)
	if err != nil {
		return err
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.processes = append(n.processes, p)
	return nil
}

// Process returns the latest process, or nil before the first start.
func (n *Node) Process() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.processes) == 0 {
		return nil
	}
	return n.processes[len(n.processes)-1]
}

// Running reports whether the node has a process, even one that is paused or stopping.
func (n *Node) Running() bool {
	p := n.Process()
	if p == nil {
		return false
	}
	gone, _ := p.Ended()
	return !gone
}

// Alive reports whether the node has a running process on which neither Kill nor Stop was called.
func (n *Node) Alive() bool { return n.Running() && !n.Process().stopRequested.Load() }

// RanAt is [Process.RanAt] for any of the node's processes.
func (n *Node) RanAt(at time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.ContainsFunc(n.processes, func(p *Process) bool { return p.RanAt(at) })
}

// Crashed returns an error if the latest process has exited without a call to Kill or Stop.
func (n *Node) Crashed() error {
	if p := n.Process(); p != nil {
		if gone, _ := p.Ended(); gone && !p.stopRequested.Load() {
			return p.Failure()
		}
	}
	return nil
}

// Kill is [Process.Kill], if the node was ever started.
func (n *Node) Kill() {
	if p := n.Process(); p != nil {
		p.Kill()
	}
}

// Dial connects to the admin address.
func (n *Node) Dial(ctx context.Context) (net.Conn, error) {
	if path, ok := strings.CutPrefix(n.AdminAddress, "unix:"); ok {
		return (&net.Dialer{}).DialContext(ctx, "unix", path)
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", n.AdminAddress)
}

// Get sends a GET request to the node's admin address. If there is no response, it returns 0 and
// the error's text.
func (n *Node) Get(path string) (code int, body string) {
	resp, err := n.web.Get("http://localhost" + path)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, strings.TrimSpace(string(text))
}

// Readyz reports whether /readyz returns 200, and returns the response body.
func (n *Node) Readyz() (ready bool, why string) {
	code, why := n.Get("/readyz")
	return code == http.StatusOK, why
}

// Ready reports whether /readyz succeeds now.
func (n *Node) Ready() bool {
	ready, _ := n.Readyz()
	return ready
}

// Metrics returns the node's metrics page, which is empty if the request fails.
func (n *Node) Metrics() Metrics {
	if code, page := n.Get("/metrics"); code == http.StatusOK {
		return Metrics(page)
	}
	return ""
}

// Metrics is a page in Prometheus' text format.
type Metrics string

// Sum adds up the series that match a selector, such as name or name{label="value",other="x"},
// and reports whether there are any. The closing brace may be left out.
func (m Metrics) Sum(selector string) (sum float64, found bool) {
	name, labels, _ := strings.Cut(strings.TrimSuffix(selector, "}"), "{")
	for line := range strings.Lines(string(m)) {
		rest, ok := strings.CutPrefix(line, name)
		if !ok || strings.IndexAny(rest, "{ ") != 0 {
			continue
		}
		for label := range strings.SplitSeq(labels, ",") {
			ok = ok && strings.Contains(","+rest[1:], ","+strings.TrimSpace(label))
		}
		if value, err := strconv.ParseFloat(strings.TrimSpace(rest[strings.LastIndex(rest, " ")+1:]), 64); ok && err == nil {
			sum, found = sum+value, true
		}
	}
	return sum, found
}
