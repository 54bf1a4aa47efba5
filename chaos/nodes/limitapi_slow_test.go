//go:build slow

package nodes

import (
	"fmt"
	"testing"
	"time"
)

// limit_api is each node's own setting, so nothing in the cluster's configuration makes the other
// nodes count keys.
func TestTheLimitAPIIsExactAtAnyNumberOfNodes(t *testing.T) {
	const budget = "budgets: [{name: origin, limit: 30/s}]\n"
	withAPICluster(t, listedRoster, func(c apiCluster) {
		for machine := range 3 {
			c.Start(machine, c.file(budget))
		}
		time.Sleep(15 * time.Second)
		for machine := range 3 {
			c.Reload(machine, c.file(budget+apiSection(machine)))
			for _, pause := range []time.Duration{10 * time.Millisecond, 3 * time.Second, 15 * time.Second} {
				time.Sleep(pause)
				key := fmt.Sprintf("%v after reload %d", pause, machine)
				c.expect(key, len(c.allowed(150, machine+1, statedCall(key))), 100)
			}
			c.expect("the first key", c.call(machine, "limit", statedCall("10ms after reload 0")).Used, 100)
		}
	})
}
