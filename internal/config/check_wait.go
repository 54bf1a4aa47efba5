package config

import (
	"fmt"
	"time"
)

const maxWait, maxCheckWait = time.Hour, time.Second

// waits checks the wait of a listener and of its rules.
func (k frontendChecker) waits(path string, l *Listener) {
	check := func(path string, wait *time.Duration) {
		if wait == nil {
			return
		}
		between(k.Report, path, *wait, 0, maxWait, "write 2m, or 0s to refuse at once")
		if *wait > maxCheckWait && l.Check.Enabled {
			k.Fault(path, "is too long for a check: a proxy that asks this node gives up within seconds",
				"write at most 1s, or give the requests that may wait longer a listener with backends, and without check")
		}
	}
	check(path+".wait", l.Wait)
	for i, r := range l.Rules {
		check(fmt.Sprintf("%s.rules[%d].wait", path, i), r.Wait)
	}
}

// gateWait converts a wait to the gate's encoding: 0 means that none is set, and a negative value
// disables waiting.
func gateWait(wait *time.Duration) time.Duration {
	if wait == nil {
		return 0
	}
	return orNever(*wait)
}
