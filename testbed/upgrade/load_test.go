//go:build upgrade

package upgrade

import (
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
	stops   [nodes]func()

	fleet.Admissions
}

func startLoad(r *trio) *load {
	const clients = 30 // for each node
	l := &load{}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}, Timeout: patience}
	for node := range nodes {
		l.stops[node] = fleet.Pace(r.t, 2*limit, clients, func(int) {
			if l.flooded.Load()>>node&1 == 1 {
				l.send(client, r.nodes[node].Listener)
			}
		})
	}
	var wg sync.WaitGroup
	r.t.Cleanup(wg.Wait)
	wg.Go(func() {
		for r.t.Context().Err() == nil {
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
	for _, stop := range l.stops {
		stop()
	}
	l.CheckBound(t, limit, limit*burst.Seconds()+2*nodes)
}
