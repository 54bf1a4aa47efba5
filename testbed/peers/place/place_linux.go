package place

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/subak-io/subak/internal/sim/rig"
)

// Find divides the cores in this process's affinity mask between servers and load generator.
func Find() Place {
	var set unix.CPUSet
	if unix.SchedGetaffinity(0, &set) != nil {
		return Place{}
	}
	var cpus []int
	for c := range len(set) * 64 {
		if set.IsSet(c) {
			cpus = append(cpus, c)
		}
	}
	return split(cpus)
}

// Pin binds this process to cores, listed as 0,1, and then execs another program. It returns only
// on failure.
func Pin(cores, path string, args []string) error {
	cpus, err := parse(cores)
	if err != nil {
		return err
	}
	var set unix.CPUSet
	for _, c := range cpus {
		set.Set(c)
	}
	runtime.LockOSThread() // affinity is per thread, so exec must run on this thread
	if err := unix.SchedSetaffinity(0, &set); err != nil {
		return fmt.Errorf("bind to cores %s: %w", cores, err)
	}
	_ = unix.Setpriority(unix.PRIO_PROCESS, 0, rig.Priority) // best effort
	// Go raises its limit of open files at startup, but lowers it again for other programs unless it
	// was set explicitly. nginx needs it for thousands of connections.
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) == nil {
		_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &files) // best effort
	}
	if path, err = exec.LookPath(path); err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", path, syscall.Exec(path, append([]string{path}, args...), os.Environ()))
}

// CPUTime returns the CPU time that a process has used in all its threads. It is exact, whereas
// /proc/PID/stat counts in steps of 10 ms.
func CPUTime(pid int) (time.Duration, error) {
	const processClock = 2 // the scheduler's CPU clock, summed over all threads
	var ts unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|processClock), &ts); err != nil {
		return 0, fmt.Errorf("cpu time of process %d: %w", pid, err)
	}
	return time.Duration(ts.Nano()), nil
}
