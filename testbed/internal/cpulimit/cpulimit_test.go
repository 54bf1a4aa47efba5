//go:build slow && linux

package cpulimit

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// burner starts a child process that runs a busy loop.
func burner(t *testing.T) *rig.Process {
	r, err := rig.New("starve-")
	must(t, err)
	t.Cleanup(func() { r.Close(0) })
	p, _, err := r.StartAndReadLine(t.Context(), rig.Launch{Name: "burner", Path: "sh", Args: []string{"-c", "echo; while :; do :; done"}})
	must(t, err)
	return p
}

func TestALimitThrottlesAndCanBeLifted(t *testing.T) {
	p := burner(t)
	how, lift, err := Apply(p, 10)
	must(t, err)
	t.Logf("limited by %s", how)
	burn(t, p, 20*time.Millisecond) // use up CPU time granted before the limit
	checkThrottled(t, p, 10)
	must(t, lift())
	burn(t, p, 50*time.Millisecond)
	if _, _, err := Apply(p, -1); err == nil {
		t.Error("a limit of -1 % is taken")
	}
	p.Kill()
	if _, _, err := Apply(p, 30); err == nil {
		t.Error("a dead child was limited")
	}
}

func TestDutyCyclingWorksWithoutQuotas(t *testing.T) {
	p := burner(t)
	lift := dutyCycle(p, 10)
	checkThrottled(t, p, 10)
	must(t, lift())
	burn(t, p, 20*time.Millisecond)
	lift = dutyCycle(p, 50)
	p.Kill() // whether it is currently stopped or running
	must(t, lift())
}

func TestNoGroupIsLeftBehind(t *testing.T) {
	p := burner(t)
	q, err := newQuota(p.PID(), 20)
	if err != nil {
		t.Logf("there are no quotas here: %v", err)
		return
	}
	p.Kill()
	must(t, q.lift())
	if _, err := os.Stat(q.dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s is left (%v)", filepath.Base(q.dir), err)
	}
}

func TestTheGroupsForQuotasAreFound(t *testing.T) {
	v1 := "30 25 0:26 / /sys/fs/cgroup/cpu,cpuacct rw,relatime shared:9 - cgroup cgroup rw,cpu,cpuacct\n"
	v2 := "31 25 0:27 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw,nsdelegate\n"
	other := "29 25 0:25 / /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset\n22 1 8:1 / / rw - ext4 /dev/sda1 rw\nrubbish\n"
	for _, c := range []struct {
		name, mounts, groups string
		want                 cpuGroups
	}{
		{"version 1", other + v1, "4:memory:/x\n1:cpu,cpuacct:/a/b\n", cpuGroups{false, "/sys/fs/cgroup/cpu,cpuacct/a/b", "/sys/fs/cgroup/cpu,cpuacct/a/b"}},
		{"both", other + v2 + v1, "1:cpu,cpuacct:/\n0::/c\n", cpuGroups{false, "/sys/fs/cgroup/cpu,cpuacct", "/sys/fs/cgroup/cpu,cpuacct"}},
		{"version 2", other + v2, "0::/user.slice/x\n", cpuGroups{true, "/sys/fs/cgroup/unified", "/sys/fs/cgroup/unified/user.slice/x"}},
		{"mounted from within", strings.Replace(v1, " / ", " /docker/abc ", 1), "1:cpu,cpuacct:/docker/abc/y\n", cpuGroups{false, "/sys/fs/cgroup/cpu,cpuacct/y", "/sys/fs/cgroup/cpu,cpuacct/y"}},
		{"outside of what is mounted", v1, "1:cpu,cpuacct:/../z\n", cpuGroups{false, "/sys/fs/cgroup/cpu,cpuacct", "/sys/fs/cgroup/cpu,cpuacct"}},
	} {
		got, err := findCPU([]byte(c.mounts), []byte(c.groups))
		if err != nil || got != c.want {
			t.Errorf("%s: %+v (%v), want %+v", c.name, got, err, c.want)
		}
	}
	if _, err := findCPU([]byte(other), nil); !errors.Is(err, errNoGroups) {
		t.Errorf("without any: %v", err)
	}
}

func TestTheQuotaIsSetBeforeTheProcessJoins(t *testing.T) {
	var got []string
	for _, g := range []cpuGroups{{v2: true}, {}} {
		for _, w := range g.writes(25, 42) {
			got = append(got, w.file+"="+w.text)
		}
	}
	want := "cpu.max=25000 100000, cgroup.procs=42, cpu.cfs_period_us=100000, cpu.cfs_quota_us=25000, cgroup.procs=42"
	if s := strings.Join(got, ", "); s != want {
		t.Errorf("writes %s, want %s", s, want)
	}
}

// checkThrottled fails if a busy child process gets more than percent of a core. There is no lower
// bound, because a busy machine may give it less.
func checkThrottled(t *testing.T, p *rig.Process, percent int) {
	t.Helper()
	used, took := burn(t, p, 40*time.Millisecond)
	// Allow for one period's unused quota, and for the 10 ms resolution of /proc.
	most := took*time.Duration(percent)/100 + limitPeriod*time.Duration(percent)/100 + 20*time.Millisecond
	if used > most {
		t.Errorf("used %v of CPU within %v, want at most %v", used, took, most)
	}
}

// burn waits until a child process has used another cpu of CPU time. It returns the CPU time used
// and the wall time elapsed.
func burn(t *testing.T, p *rig.Process, cpu time.Duration) (used, took time.Duration) {
	t.Helper()
	began, first := time.Now(), usage(t, p).CPU
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for used < cpu {
		<-tick.C
		used = time.Duration(usage(t, p).CPU - first)
	}
	return used, time.Since(began)
}

func usage(t *testing.T, p *rig.Process) rig.Usage {
	t.Helper()
	u, err := p.Usage()
	if err != nil {
		t.Fatal(err)
	}
	return u
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
