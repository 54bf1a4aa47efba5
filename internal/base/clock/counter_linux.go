package clock

import (
	"bytes"
	"os"
)

// kernelCounts reports whether the kernel's clock source is the counter that readTicks reads. If
// so, the kernel has verified that the counter is steady and synchronized across cores.
func kernelCounts() bool {
	name, err := os.ReadFile("/sys/devices/system/clocksource/clocksource0/current_clocksource")
	if err != nil {
		return false
	}
	switch string(bytes.TrimSpace(name)) {
	case "tsc", "arch_sys_counter":
		return true
	}
	return false
}
