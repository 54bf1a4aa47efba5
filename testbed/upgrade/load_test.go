//go:build release

package upgrade

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// load floods selected nodes with twice the limit each. It records when each admitted request was
// sent and when its response arrived. The node's decision lies between those times, so the test can
// check exactly that the limit held, even on a busy machine.
type load struct {
	flooded atomic.Uint32 // bit i is set while node i is flooded
	stalled atomic.Int64  // total ns by which this process's timers fired late
	stop    func()

	fleet.Admissions
}

func startLoad(r *trio) *load {
	const clients = 30 // for each node
	ctx, cancel := context.WithCancel(r.t.Context())
	var wg sync.WaitGroup
	l := &load{stop: func() { cancel(); wg.Wait() }}
	r.t.Cleanup(l.stop)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}, Timeout: patience}
	for i := range nodes * clients {
		wg.Go(func() {
			const period = time.Second * clients / (2 * limit)
			time.Sleep(period * time.Duration(i) / (nodes * clients)) // spread the clients evenly
			for pace := time.Tick(period); ctx.Err() == nil; <-pace {
				if node := i % nodes; l.flooded.Load()>>node&1 == 1 {
					l.send(client, r.Node(node).Proxy)
				}
			}
		})
	}
	wg.Go(func() {
		for ctx.Err() == nil {
			before := time.Now()
			time.Sleep(10 * time.Millisecond)
			l.stalled.Add(int64(max(0, time.Since(before)-12*time.Millisecond)))
		}
	})
	return l
}

// send makes one request. One request in ten uses a fixed URL, so that nodes see early retries and
// gossip them as well as new demand.
func (l *load) send(client *http.Client, address string) {
	page := rand.Uint64()
	if page%10 == 0 {
		page = 0
	}
	l.Get(client, fmt.Sprintf("http://%s/high/%d", address, page), nil)
}

// finish stops the load and checks the bound. It allows one extra request for each of a node's two
// classes, whose configured bucket size may be below one request.
func (l *load) finish(t *testing.T) {
	t.Helper()
	l.stop()
	l.CheckBound(t, limit, limit*burst.Seconds()+2*nodes)
}
