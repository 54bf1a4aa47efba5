//go:build !linux

package doctor

// checkClock warns: without CLOCK_BOOTTIME a suspend is not seen.
func (x *examination) checkClock() {
	x.warn("clock", "run nodes on Linux", "this system has no CLOCK_BOOTTIME: after a suspend, the node may use loans that expired while the machine slept")
}
