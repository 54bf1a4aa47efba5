// Package fastpath lets tests turn off the code that bypasses net/http's server, so that the same tests cover
// both paths. See package fastpathtest.
package fastpath

import "sync/atomic"

var disabled atomic.Bool

// Enabled reports whether a server that is created now may bypass net/http. It is always
// true outside tests.
func Enabled() bool { return !disabled.Load() }

// Disable makes Enabled false for the rest of the process.
func Disable() { disabled.Store(true) }
