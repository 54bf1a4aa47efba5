package config

import (
	"fmt"
	"time"
)

const maxWait = time.Hour

// waits checks the wait of a listener and of its rules.
func (k frontendChecker) waits(path string, l *Listener) {
	check := func(path string, wait time.Duration) {
		between(k.Report, path, wait, 0, maxWait, "write 2m, or 0s to refuse at once")
		if wait > 0 && l.Check.Enabled {
			k.Fault(path, "is for requests that this node forwards: a proxy that asks it gives up within seconds",
				"remove it, or give the requests that may wait a listener with backends, and without check")
		}
	}
	check(path+".wait", l.Wait)
	for i, r := range l.Rules {
		if r.Wait != nil {
			check(fmt.Sprintf("%s.rules[%d].wait", path, i), *r.Wait)
		}
	}
}

// wait converts the rule's wait to the gate's encoding: 0 inherits from the listener, and a
// negative value disables waiting.
func (r *ClassRule) wait() time.Duration {
	if r.Wait == nil {
		return 0
	}
	return orNever(*r.Wait)
}
