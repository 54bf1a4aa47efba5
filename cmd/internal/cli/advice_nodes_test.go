//go:build slow

package cli

import (
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/sim/rig"
)

// This file has the cluster of the tests of advice that need several nodes.

// memberHead begins the file of the node with the number NODE.
const memberHead = `cluster: {name: shop, data_dir: "DIR"}
node: {name: nNODE}
gossip: {listen: "10.0.0.NODE:7946", seeds: ["10.0.0.0:7946", "10.0.0.1:7946"], keys: ["SECRET"], profile: local, tick: 500ms, term: 3s}
admin: {listen: "127.0.0.1:900NODE"}
`

const (
	memberListener = `
listeners:
  - name: web
    listen: 127.0.0.1:800NODE
    trusted_hops: 1
    trusted_peers: [127.0.0.0/8]
    backends: [{url: "http://127.0.0.1:9999"}]
    `
	twoNodes   = "nodes: [{name: n0}, {name: n1}]\n"
	threeNodes = "nodes: [{name: n0}, {name: n1}, {name: n2}]\n"
	tenASecond = "budgets: [{name: api, limit: 10/s}]" + memberListener + "budget: api\n    "
)

// members are nodes on one network in virtual time.
type members struct {
	t       *testing.T
	network *memnet.Network
	secret  string
	dirs    map[int]string
	at      map[int]site
}

func withMembers(t *testing.T, test func(*members)) {
	// subak snapshot catches signals, and the runtime's channels for that must not be made inside a bubble.
	_, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	stop()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // memberlist's last goroutines end only with their timeouts
		test(&members{t: t, network: memnet.New(1), secret: rig.NewKey(), dirs: map[int]string{}, at: map[int]site{}})
	})
}

// fileFor fills in a node's values.
func (m *members) fileFor(node int, file string) string {
	if m.dirs[node] == "" {
		m.dirs[node] = m.t.TempDir()
	}
	return strings.NewReplacer("NODE", fmt.Sprint(node), "DIR", m.dirs[node], "SECRET", m.secret).Replace(file)
}

// start starts nodes on the data directories that they had.
func (m *members) start(file string, nodes ...int) {
	for _, node := range nodes {
		m.at[node] = site{virtualNode: startVirtualNode(m.t, m.network, time.Now().Add(-time.Hour), m.fileFor(node, file))}
	}
}

// found is the first start of a cluster, as with --bootstrap.
func (m *members) found(file string, nodes ...int) {
	m.start(strings.Replace(file, "cluster: {", "cluster: {state: new, ", 1), nodes...)
	m.awaitReady(nodes...)
}

func (m *members) awaitReady(nodes ...int) {
	m.t.Helper()
	for _, node := range nodes {
		m.await(node, "health", `^exit 0`)
	}
	time.Sleep(5 * time.Second)
}

// await runs a command until its output, as one line, matches the pattern. It returns the pattern's groups.
func (m *members) await(node int, command, pattern string) []string {
	m.t.Helper()
	var out string
	for range 60 {
		out = strings.Join(strings.Fields(m.at[node].pipe("", strings.Fields(command)...)), " ")
		if found := regexp.MustCompile(pattern).FindStringSubmatch(out); found != nil {
			return found
		}
		time.Sleep(3 * time.Second)
	}
	m.t.Fatalf("want %q from subak %s at n%d: %s", pattern, command, node, out)
	return nil
}

func (m *members) run(node int, args ...string) {
	m.t.Helper()
	if out := m.at[node].pipe("", args...); !strings.HasPrefix(out, "exit 0") {
		m.t.Fatalf("subak %s at n%d: %s", args, node, out)
	}
	time.Sleep(noticeTime)
}

func (m *members) kill(nodes ...int) {
	for _, node := range nodes {
		m.dirs[node] = m.at[node].kill()
	}
	time.Sleep(time.Second)
}

// destroy kills nodes and takes their data directories away.
func (m *members) destroy(nodes ...int) {
	m.kill(nodes...)
	for _, node := range nodes {
		delete(m.dirs, node)
	}
}

// cutOff parts some nodes from all others. Without nodes, it repairs the network.
func (m *members) cutOff(nodes ...int) {
	isCutOff := func(address string) bool {
		return slices.ContainsFunc(nodes, func(node int) bool { return address == fmt.Sprintf("10.0.0.%d:7946", node) })
	}
	m.network.SetLinks(func(from, to string) memnet.Link {
		betweenNodes := strings.HasPrefix(from, "10.") && strings.HasPrefix(to, "10.")
		return memnet.Link{Cut: betweenNodes && isCutOff(from) != isCutOff(to)}
	})
}

func (m *members) wantGone(words string, nodes ...int) {
	m.t.Helper()
	for _, node := range nodes {
		m.at[node].wantGone(words)
	}
}

// wantRate sends twice the rate to each of the nodes at once for ten seconds, and counts what they admit together.
func (m *members) wantRate(perSecond int, nodes ...int) {
	m.t.Helper()
	counts, passed := make(chan int), 0
	for _, node := range nodes {
		go func() {
			n, _ := m.at[node].send(visit{send: 20 * perSecond, request: "GET /", every: time.Second / time.Duration(2*perSecond)})
			counts <- n
		}()
	}
	for range nodes {
		passed += <-counts
	}
	if passed < 8*perSecond || passed > 11*perSecond+len(nodes) {
		m.t.Errorf("in 10 s, the nodes %v passed %d requests, want about %d/s", nodes, passed, perSecond)
	}
}

// paced is some requests of a key, far enough apart for their counts to reach all nodes.
func paced(key string, send, passes int) visit {
	return visit{send: send, request: "GET /|X-Key: " + key, every: 500 * time.Millisecond, passes: passes}
}
