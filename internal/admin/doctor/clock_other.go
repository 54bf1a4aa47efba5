//go:build !linux

package doctor

// checkClock warns that this system lacks CLOCK_BOOTTIME, so the node cannot detect time spent
// suspended.
func (x *examination) checkClock() {
	x.warn("clock", "run nodes on Linux", "this system has no CLOCK_BOOTTIME: after a suspend, the node may use loans that expired while the machine slept")
}
