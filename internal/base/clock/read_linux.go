package clock

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// readBoot reads CLOCK_BOOTTIME. It uses a raw system call, since the call never blocks and an
// ordinary one would wake the runtime's monitor thread.
func readBoot() (int64, bool) {
	var ts unix.Timespec
	if _, _, errno := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0); errno != 0 {
		return 0, false
	}
	return ts.Nano(), true
}
