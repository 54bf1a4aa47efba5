package cli

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/subak-io/subak/internal/base/clock"
)

// dropStartupPages reduces resident memory after startup. It returns garbage to the OS and releases
// the executable's pages that startup touched (commands, protocol descriptors, library tables). It
// does so immediately, and again at growing intervals while the node connects to its peers. Pages
// that are still needed are reloaded from the page cache, at the cost of a few hundred page faults.
func dropStartupPages(ctx context.Context) {
	afterStartup(ctx, cpuTime, func() {
		debug.FreeOSMemory()
		dropPages()
	})
}

// afterStartup calls release at once, and after each interval. It repeats an interval in which the
// process has used a tenth of a core or more. A forced collection would delay the requests of such a
// node, which would also need the memory again.
func afterStartup(ctx context.Context, used func() time.Duration, release func()) {
	release()
	for _, wait := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
		for busy := true; busy; {
			before := used()
			if !clock.Sleep(ctx, wait) {
				return
			}
			busy = used()-before >= wait/10
		}
		release()
	}
}

// cpuTime returns the CPU time that the process has used.
func cpuTime() time.Duration {
	var used unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &used) // if it fails, the node counts as idle
	return time.Duration(used.Nano())
}

func dropPages() {
	self, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return
	}
	maps, err := os.Open("/proc/self/maps")
	if err != nil {
		return
	}
	defer maps.Close()
	for _, m := range readOnlyMappings(maps, self) {
		// madvise is only a hint: if it fails, the pages stay resident.
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.from, m.to-m.from, unix.MADV_DONTNEED)
	}
}

type addressRange struct{ from, to uintptr }

// readOnlyMappings parses the contents of /proc/PID/maps and returns the read-only mappings of
// file.
func readOnlyMappings(maps io.Reader, file string) (all []addressRange) {
	lines := bufio.NewScanner(maps)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 6 || strings.Join(fields[5:], " ") != file || !strings.HasPrefix(fields[1], "r") || fields[1][1] != '-' {
			continue
		}
		var m addressRange
		if n, err := fmt.Sscanf(fields[0], "%x-%x", &m.from, &m.to); n == 2 && err == nil && m.from < m.to {
			all = append(all, m)
		}
	}
	return all
}
