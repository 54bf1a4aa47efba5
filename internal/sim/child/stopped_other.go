//go:build !linux

package child

// awaitStopped does not wait on these systems; sending the signal must suffice.
func (p *Process) awaitStopped() error { return nil }
