//go:build linux

package cpulimit

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// quota is a control group with a CPU quota and one process. If the test process is killed, the
// empty group is left behind.
type quota struct {
	dir      string
	original string // the process's original cgroup, restored when the quota is lifted
	pid      int
}

// newQuota moves a process into a new control group. It fails if control groups are not
// writable.
func newQuota(pid, percent int) (*quota, error) {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	at, err := findCPU(mounts, groups)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(at.parent, "subak-child-")
	if err != nil {
		return nil, err
	}
	q := &quota{dir: dir, original: at.original, pid: pid}
	for _, w := range at.writes(percent, pid) {
		// write does not create the file, so a missing cgroup controller causes an error.
		if err := writeControl(filepath.Join(dir, w.file), w.text); err != nil {
			return nil, errors.Join(err, os.Remove(dir))
		}
	}
	return q, nil
}

func writeControl(name, text string) error {
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

func (q *quota) lift() error {
	// The move fails harmlessly if the process has exited.
	moved := writeControl(filepath.Join(q.original, "cgroup.procs"), strconv.Itoa(q.pid))
	if err := os.Remove(q.dir); err != nil {
		return fmt.Errorf("end the quota: %w", errors.Join(moved, err))
	}
	return nil
}

// cpuGroups is the location in which control groups with a CPU quota can be created.
type cpuGroups struct {
	v2       bool
	parent   string // directory in which to create groups
	original string // directory of this process's own group
}

type groupWrite struct{ file, text string }

// writes returns the settings that limit a process in a new group.
func (g cpuGroups) writes(percent, pid int) []groupWrite {
	period := limitPeriod.Microseconds()
	part := period * int64(percent) / 100
	join := groupWrite{"cgroup.procs", strconv.Itoa(pid)}
	if g.v2 {
		return []groupWrite{{"cpu.max", fmt.Sprintf("%d %d", part, period)}, join}
	}
	return []groupWrite{
		{"cpu.cfs_period_us", strconv.FormatInt(period, 10)}, {"cpu.cfs_quota_us", strconv.FormatInt(part, 10)}, join,
	}
}

var errNoGroups = errors.New("no control groups for CPU are mounted")

// findCPU parses /proc/self/mountinfo and /proc/self/cgroup to find where a cgroup with a CPU quota
// can be created. It prefers the first v1 hierarchy with the cpu controller, because a controller
// mounted in v1 is unavailable in v2. In v2, it uses the topmost visible cgroup as the parent,
// because no other may contain both processes and child cgroups with quotas.
func findCPU(mounts, groups []byte) (cpuGroups, error) {
	var second *cpuGroups
	lines := bufio.NewScanner(bytes.NewReader(mounts))
	for lines.Scan() {
		left, right, ok := strings.Cut(lines.Text(), " - ")
		before, after := strings.Fields(left), strings.Fields(right)
		if !ok || len(before) < 5 || len(after) < 3 {
			continue
		}
		root, point := before[3], before[4]
		switch {
		case after[0] == "cgroup" && slices.Contains(strings.Split(after[2], ","), "cpu"):
			original := groupDir(groups, "cpu", root, point)
			return cpuGroups{parent: original, original: original}, nil
		case after[0] == "cgroup2" && second == nil:
			second = &cpuGroups{v2: true, parent: point, original: groupDir(groups, "", root, point)}
		}
	}
	if second == nil {
		return cpuGroups{}, errNoGroups
	}
	return *second, nil
}

// groupDir returns the directory of this process's cgroup. root is the cgroup path that is mounted
// at the directory point. If the cgroup is not found, groupDir returns point.
func groupDir(groups []byte, controller, root, point string) string {
	for line := range strings.Lines(string(groups)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) != 3 || !slices.Contains(strings.Split(parts[1], ","), controller) {
			continue
		}
		if below, ok := strings.CutPrefix(parts[2], strings.TrimSuffix(root, "/")); ok && !strings.HasPrefix(parts[2], "/..") {
			return filepath.Join(point, below)
		}
	}
	return point
}
