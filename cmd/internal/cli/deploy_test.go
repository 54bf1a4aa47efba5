package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/subak-io/subak/internal/sim/rig"
)

// restart stops the process, and starts it again with another file.
func (p *process) restart(text string) {
	p.t.Helper()
	p.must(p.cmd.Process.Signal(syscall.SIGTERM))
	p.must(p.cmd.Wait())
	p.deploy(text)
	p.start()
}

func TestASingleNodeAppliesAnEditAndKeepsItsBlocksWhenItRestarts(t *testing.T) {
	t.Parallel()
	const more = "node: {drain: 1s}\nkey_limits: [{name: user, limit: 3/day}]\nlimit_api: {listen: '127.0.0.1:0'}\n"
	p := launch(t, loneNode+more)
	p.await(func() string { return p.run("key", "block", "user", "mallory") }, `^exit 0`)
	p.restart(limited("50/s") + more)
	p.await(p.status, `^exit 0.*BUDGET origin: 50/s`)
	p.await(func() string { return p.run("key", "show", "user", "mallory") }, `blocked`)
}

func TestANodeDoesNotStartIfItCannotWriteToItsDefaultDataDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{"subak.yaml": loneNode, "subak-data-ams": "a file is in its place"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r := subak(t, nil, "run", "-c", filepath.Join(dir, "subak.yaml"), "--node", "ams", "--admin-listen", "127.0.0.1:0")
	if r.code == 0 || !strings.Contains(r.err, "subak-data-ams") || !strings.Contains(r.err, "data_dir") {
		t.Errorf("exit %d: %s", r.code, r.err)
	}
}

// underSystemd returns a process that will have the unit's runtime directory.
func underSystemd(t *testing.T) *process {
	runtime, err := os.MkdirTemp("", "run") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(runtime) })
	return &process{t: t, env: []string{"RUNTIME_DIRECTORY=" + runtime}}
}

func TestTheUnitsReloadOfChangedLimitsFailsAtANodeThatHasNotJoined(t *testing.T) {
	t.Parallel()
	stopped, err := rig.FreePorts("127.0.0.1", 1)
	if err != nil {
		t.Fatal(err)
	}
	gossip := fmt.Sprintf(`:0", seeds: [%q], keys: [%q]}`, stopped[0], rig.NewKey())
	file := strings.NewReplacer(", single: true", "", "weight: 1}", "weight: 1}, {name: fra}", `:0"}`, gossip).Replace(loneNode)
	p := underSystemd(t)
	p.staysUnready = true
	p.launch(file)
	p.await(p.status, `no epoch yet`)
	if r := subak(t, p.env, "systemd-reload"); r.code != 0 {
		t.Errorf("an untouched file: exit %d: %s", r.code, r.err)
	}
	p.deploy(strings.Replace(file, "100/s", "50/s", 1))
	if r := subak(t, p.env, "systemd-reload"); r.code == 0 || !strings.Contains(r.err, "not in force") {
		t.Errorf("a lower limit: exit %d: %s", r.code, r.err)
	}
}

func TestTheUnitsReloadFailsWithTheCauseIfTheFileIsRefused(t *testing.T) {
	t.Parallel()
	unit, err := os.ReadFile("../../../scripts/packaging/subak.service")
	if err != nil {
		t.Fatal(err)
	}
	_, command, _ := strings.Cut(string(unit), "\nExecReload=/usr/bin/subak ")
	command, _, _ = strings.Cut(command, "\n")
	p := underSystemd(t)
	p.launch(loneNode)
	for _, step := range [][2]string{
		{limited("plenty"), "subak.yaml:7"},
		{strings.Replace(loneNode, "name: lone", "name: other", 1), "cluster.name"},
		{limited("50/s"), ""},
	} {
		p.deploy(step[0])
		if r := subak(t, p.env, strings.Fields(command)...); (r.code == 0) != (step[1] == "") || !strings.Contains(r.err, step[1]) {
			t.Errorf("exit %d: %s\nwant %q", r.code, r.err, step[1])
		}
	}
	p.await(p.status, `^exit 0.*BUDGET origin: 50/s`)
}
