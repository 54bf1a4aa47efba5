//go:build clients

package clients

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const (
	patience = 5 * time.Minute // for one suite, on a very busy machine
	token    = "9d1c5b7e3f0a48c2b6e4d8a7f5c3e1b0"
)

const limits = `
budgets: [{name: mail, limit: 3000/s}]
key_limits:
  - {name: sms, limit: [3/hour, 20/week], plans: {limits: {gold: 50/hour}}}
  - {name: export, concurrent: 4}
  - {name: job, concurrent: 1}
  - {name: login, limit: 5/15min, count_status: [401]}
  - {name: words, limit: 1000/hour}
  - {name: billed, limit: 1M/month}
`

func TestMain(m *testing.M) { fleet.Main(m) }

// installed returns a path in the directory into which the packages were installed.
func installed(t *testing.T, name string) string {
	dir := os.Getenv("INSTALLED_CLIENTS")
	if dir == "" {
		t.Fatal("the clients are not installed; run make suite NAME=clients")
	}
	return filepath.Join(dir, name)
}

// cluster is three running nodes.
type cluster struct {
	fleet     *fleet.Fleet
	nodes     []*fleet.Node
	addresses string // of the limit API, separated by commas
}

func startCluster(t *testing.T) cluster {
	f := fleet.New(t, limits+`
node: {key_wait: 1s} # on a busy machine, loopback may seem far
nodes: [{name: a}, {name: b}, {name: c}]
limit_api: {listen: "$LISTENER"}
`)
	nodes := f.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "a", "b", "c")
	f.AwaitShared(nodes...)
	var addresses []string
	for _, n := range nodes {
		addresses = append(addresses, n.Listener)
	}
	return cluster{f, nodes, strings.Join(addresses, ",")}
}

func singleNode(fields string) string {
	return limits + "cluster: {single: true}\nnodes: [{name: a}]\nlimit_api: {" + fields + "}\n"
}

// startNode starts a single node with these fields in limit_api.
func startNode(t *testing.T, fields string) *fleet.Node {
	f := fleet.New(t, singleNode(fields))
	n := f.Node("a").Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}})
	f.AwaitReady(n)
	return n
}

// startServer runs a command with a free port as its last argument, and returns the address once it
// accepts connections.
func startServer(t *testing.T, env []string, command ...string) string {
	address, _ := startProcess(t, env, command...)
	return address
}

// startProcess is startServer for a test that also needs the process.
func startProcess(t *testing.T, env []string, command ...string) (string, *rig.Process) {
	free, err := rig.FreePorts("127.0.0.1", 1)
	check(t, err)
	_, port, _ := net.SplitHostPort(free[0])
	p, err := fleet.Rig(t).Start(rig.Launch{Name: command[0], Path: command[0], Args: append(command[1:], port), Env: append(rig.CleanEnv(), env...)})
	check(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the log of %s ends with:\n%s", p.Name(), p.Last(10))
		}
	})
	check(t, p.Await(t.Context(), "an open port", func() bool {
		c, err := net.Dial("tcp", free[0])
		return err == nil && c.Close() == nil
	}))
	return free[0], p
}

// startRedis returns the URL of a new Redis.
func startRedis(t *testing.T) string {
	return "redis://" + startServer(t, nil, redisCommand()...)
}

func redisCommand() []string {
	return []string{"redis-server", "--bind", "127.0.0.1", "--save", "", "--port"}
}

// run runs a command, and logs its output.
func run(t *testing.T, env []string, command ...string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = installed(t, ".")
	cmd.Env = append(rig.CleanEnv(), env...)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	return err
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
