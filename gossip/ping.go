package gossip

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// pingGrace is how long a stopping node still waits for the response to a ping. A healthy peer
	// responds within it.
	pingGrace = 300 * time.Millisecond
	// pingPause separates pings to the same node, so that they are not lost together.
	pingPause = 300 * time.Millisecond
)

// pingAt calls memberlist's Ping, and returns early when ctx ends. memberlist cannot cancel a ping,
// so its goroutine stays idle until the probe timeout, at most 3 s.
func (s *sharedState) pingAt(ctx context.Context, name string, addr net.Addr) (time.Duration, error) {
	var rtt time.Duration
	done, start := make(chan error, 1), time.Now()
	go func() {
		// Measure the round trip here: memberlist starts its timer after the send, so its result
		// can be negative.
		_, err := s.ml.Load().Ping(name, addr)
		rtt = time.Since(start)
		done <- err
	}()
	select {
	case err := <-done:
		return rtt, err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return rtt, err
	case <-time.After(pingGrace - time.Since(start)):
		return 0, ctx.Err()
	}
}

// anyResponds pings each node the given number of times, and reports whether any node responds in
// time.
func (s *sharedState) anyResponds(within time.Duration, times int, nodes ...*memberlist.Node) bool {
	ctx, cancel := context.WithTimeout(s.ctx, within)
	defer cancel()
	got := make(chan bool, times*len(nodes))
	for i := range cap(got) {
		go func() {
			n := nodes[i%len(nodes)]
			select {
			case <-time.After(time.Duration(i/len(nodes)) * pingPause):
				_, err := s.pingAt(ctx, n.Name, udpAddr(n))
				got <- err == nil
			case <-ctx.Done():
				got <- false
			}
		}()
	}
	for range cap(got) {
		if <-got {
			return true
		}
	}
	return false
}
