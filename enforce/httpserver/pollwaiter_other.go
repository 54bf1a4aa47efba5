//go:build !linux

package httpserver

// pollWaiter needs an eventfd, so it never blocks on this system.
type pollWaiter struct{}

func newPollWaiter() *pollWaiter { return nil }

func (*pollWaiter) wait()  {}
func (*pollWaiter) close() {}
