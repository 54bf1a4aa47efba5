package cli

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// envMain is the environment variable that makes the test binary run as subak, for tests that need
// a separate process.
const envMain = "SUBAK_TEST_MAIN"

const loneNode = `
cluster: {name: lone, single: true}
gossip: {listen: "127.0.0.1:0"}
nodes: [{name: ams, weight: 1}]
budgets:
  - name: origin
    limit: 100/s
    classes: [{name: a, reserve: 50%}, {name: b, reserve: 50%}]
`

// A node's log usually goes through a pipe to journald, a container runtime or tee. The node must
// keep running if that reader exits or stalls.
func TestANodeOutlivesTheReaderOfItsLog(t *testing.T) {
	dir := t.TempDir()
	file, admin := filepath.Join(dir, "subak.yaml"), "unix:"+filepath.Join(dir, "admin.sock")
	if err := os.WriteFile(file, []byte(loneNode), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0], "run", "--config", file, "--node", "ams", "--admin-listen", admin)
	cmd.Env = append(rig.CleanEnv(), envMain+"=1")
	log, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	for lines := bufio.NewScanner(log); lines.Scan() && !strings.Contains(lines.Text(), "admin"); {
		continue
	}
	_ = log.Close()
	go func() { ended <- cmd.Wait() }()

	live := func() int { return subak(t, nil, "health", "--live", "--admin", admin).code }
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for live() != exitOK { // it may still be opening its admin listener
		if ctx.Err() != nil {
			t.Fatal("the node never came up")
		}
	}
	for range 3 { // each iteration makes the node write log lines
		if err := cmd.Process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		if subak(t, nil, "freeze", "--admin", admin).code != exitOK || subak(t, nil, "unfreeze", "--admin", admin).code != exitOK {
			t.Error("the node does not answer")
		}
	}
	if live() != exitOK {
		t.Error("the node is gone")
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil {
		t.Errorf("it ended with %v, want as it does when its log is read", err)
	}
}
