//go:build slow

package nodes

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A check must end before the proxy gives up on it, because the proxy then admits the request.
func TestARequestWaitsNoLongerThanItsFrontendAllows(t *testing.T) {
	for name, tc := range map[string]struct {
		fields string
		send   func(apiCluster) bool
		want   time.Duration
	}{
		"proxy":           {"", apiCluster.proxied, time.Second},
		"check":           {"", apiCluster.checked, 200 * time.Millisecond},
		"check with wait": {"wait: 600ms", apiCluster.checked, 600 * time.Millisecond},

		"stated timeout":       {"", stating("1500ms", "/"), time.Second},
		"short stated timeout": {"", stating("800ms", "/"), 600 * time.Millisecond},
		"the client's timeout": {"", stating("1500ms", "/?timeout=1500ms"), 200 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withFullBuckets(t, tc.fields, func(c apiCluster) {
				// A node lets only those requests wait that it expects to serve, so its peers must need their tokens.
				var peers sync.WaitGroup
				var atPeers [2]int
				for i := range atPeers {
					peers.Go(func() {
						atPeers[i], _ = burst(100, func() bool { return c.post("http://"+c.Listener(1+i), "").status == http.StatusOK })
					})
				}
				served, took := burst(250, func() bool { return tc.send(c) })
				peers.Wait()
				if took < tc.want || took > tc.want+50*time.Millisecond || served > 90+int(90*took.Seconds()) {
					t.Errorf("%d of 250 were served in %s, want a wait of %s", served, took, tc.want)
				}
				// The requests that waited in vain have been refunded to their key.
				time.Sleep(time.Second)
				c.expect("the key's count", c.call(0, "limit", `{"name":"user","key":"alice","cost":0}`).Used, served+atPeers[0]+atPeers[1])
			})
		})
	}
}

func TestAFloodIsRefusedWithoutWaiting(t *testing.T) {
	withFullBuckets(t, "", func(c apiCluster) {
		var flood sync.WaitGroup
		var slow atomic.Int64
		for i := range 3000 {
			time.Sleep(2 * time.Millisecond)
			flood.Go(func() {
				if began := time.Now(); !c.proxied() && i > 1000 && time.Since(began) > 20*time.Millisecond {
					slow.Add(1)
				}
			})
		}
		flood.Wait()
		c.expect("refusals that waited after two seconds of the flood", slow.Load(), int64(0))
	})
}

// stating returns a sender of checks with a timeout.
func stating(timeout, clientURI string) func(apiCluster) bool {
	return func(c apiCluster) bool { return c.checkedWith("?timeout="+timeout, clientURI) }
}
