//go:build slow

package nodes

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestDistantNodesServeAStrictKeyAcrossTheEndsOfItsWindows(t *testing.T) {
	withAPICluster(t, listedRoster, func(c apiCluster) {
		c.net.Change(func() { c.net.delay = 135 * time.Millisecond })
		for machine := range 3 {
			c.Start(machine, "cluster: {name: test, state: new}\ngossip: {profile: wan}\n"+c.roster+apiSection(machine)+
				"key_limits: [{name: calls, limit: 100/10s, strict: true}]\n")
		}
		time.Sleep(30 * time.Second)
		const keys = 6 // so that the node that gets the calls owns some
		var callers sync.WaitGroup
		var refused atomic.Int64
		for range 8 * 25 {
			for key := range keys {
				callers.Go(func() {
					if !c.call(0, "limit", fmt.Sprintf(`{"name":"calls","key":"%d"}`, key)).Allowed {
						refused.Add(1)
					}
				})
			}
			time.Sleep(time.Second / 8)
		}
		callers.Wait()
		c.expect("refusals at 8 calls a second", refused.Load(), int64(0))
	})
}
