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
)

// dropStartupPages returns the garbage of start-up to the system, and releases the pages of the
// executable that it touched (commands, protocol descriptors, library tables). It does so at once,
// and at growing intervals while the node meets its peers. Pages still in use return from the page
// cache, at the cost of a few hundred page faults.
func dropStartupPages(ctx context.Context) {
	for _, wait := range []time.Duration{0, time.Second, 2 * time.Second, 4 * time.Second} {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
			debug.FreeOSMemory()
			dropPages()
		}
	}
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
		// This is only a hint: if it fails, the pages stay.
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.from, m.to-m.from, unix.MADV_DONTNEED)
	}
}

type addressRange struct{ from, to uintptr }

// readOnlyMappings returns the read-only mappings of file in /proc/PID/maps.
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
