package gossip

import (
	"context"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// pingGrace is how long a ping is waited for even when the node stops. A healthy peer
	// answers within it.
	pingGrace = 300 * time.Millisecond
	// pingPause separates pings to the same node, so that they are not lost together.
	pingPause = 300 * time.Millisecond
)

// pingAt is memberlist's Ping, given up when ctx ends. memberlist cannot cancel one: its
// goroutine stays until the probe timeout, at most 3 s, and does nothing more.
func (s *station) pingAt(ctx context.Context, name string, addr net.Addr) (time.Duration, error) {
	var rtt time.Duration
	done, start := make(chan error, 1), time.Now()
	go func() {
		// memberlist starts its clock after the send, so its own figure can be below zero.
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

// anyResponds pings each node the given number of times, and reports whether any answers in
// time.
func (s *station) anyResponds(within time.Duration, times int, nodes ...*memberlist.Node) bool {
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
