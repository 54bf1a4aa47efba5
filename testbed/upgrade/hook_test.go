//go:build upgrade

package upgrade

import (
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
)

// The chart's hook runs the new image before any pod has it.
func TestUpgradeWithAFailedScaleDownKeepsAllPods(t *testing.T) {
	old := lastRelease(t)
	s := emptyShop(t, old, abc...)
	s.term = 5 * time.Second // so that the peers do not notice a crash before the hook has begun
	s.bootstrap(noProgram, "api=40/s")
	a, c := s.machines["a"], s.machines["c"]
	values := s.File(strings.Replace(s.fileOf(a), ", {name: c}]", "]", 1))
	hook := func(timeout string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), present, "chart-hook", "shrink", values, "--admin", a.AdminAddress, "--wait-max", timeout)
		cmd.Env = append(rig.CleanEnv(), "CHART_JOB={}", "SUBAK_NODE=a")
		cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
		return cmd
	}

	before, terminated := a.Status().Epoch, hook("1m")
	c.Kill()
	must(t, terminated.Start())
	s.Await("the hook has changed the roster", func() bool { return a.Status().Epoch != before })
	must(t, terminated.Process.Signal(syscall.SIGTERM))
	if terminated.Wait() == nil {
		t.Fatal("the terminated hook has succeeded")
	}
	s.deploy(noProgram, "api=40/s", "c")
	s.expectRate("api", 40, "c")

	c.Kill()
	s.Await("c is unreachable", func() bool {
		return slices.ContainsFunc(a.Status().Members, func(m api.Member) bool { return !m.Live })
	})
	before = a.Status().Epoch
	if err := hook("1s").Run(); err == nil || a.Status().Epoch != before {
		t.Fatalf("while a pod is down, the hook returns %v, and turns epoch %v into %v", err, before, a.Status().Epoch)
	}
}
