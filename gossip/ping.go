package gossip

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/coordinate"
)

const (
	// pingGrace is how long a stopping node still waits for the response to a ping. A healthy peer
	// responds within it.
	pingGrace = 300 * time.Millisecond
	// pingPause separates pings to the same node, so that they are not lost together.
	pingPause = 300 * time.Millisecond
	pingTick  = 500 * time.Millisecond
	maxPings  = 16
	// minPingsPerTick is how many pings a small cluster may begin at once, so that new peers are soon measured.
	minPingsPerTick = 6
	// pingEveryPerPeer lengthens the time between two pings to one peer, so that a node sends at most five a second.
	pingEveryPerPeer = 200 * time.Millisecond
)

// pinger measures the round trip and the loss on the direct path to each peer.
type pinger struct{ *sharedState }

// pingLoop pings every peer in turn, with at most maxPings in flight.
func (p *pinger) pingLoop() {
	var pings sync.WaitGroup
	defer pings.Wait()
	slots := make(chan struct{}, maxPings)
	for p.pause(pingTick) && !p.leaving.Load() {
		if p.isBehind() {
			continue
		}
		peers := len(*p.peers.targets.Load())
		every, perTick := pingPace(p.cfg.Profile, peers)
		for _, t := range p.peers.duePings(time.Now(), every, min(perTick, maxPings-len(slots))) {
			slots <- struct{}{}
			pings.Go(func() {
				defer func() { <-slots }()
				p.ping(t)
			})
		}
	}
}

// pingPace returns the time between two pings to one peer, and how many pings may begin in one tick. The extra pings to
// new peers must not multiply the work of many nodes that start together.
func pingPace(profile Profile, peers int) (every time.Duration, perTick int) {
	every = max(profile.pingEvery(), time.Duration(peers)*pingEveryPerPeer)
	return every, max(minPingsPerTick, 1+peers/int(every/pingTick))
}

func (p *pinger) ping(t target) {
	rtt, err := p.pingAt(p.ctx, t.name, udpAddr(t.node))
	if p.ctx.Err() != nil {
		return // this node is stopping, so the failure is not the peer's
	}
	if err != nil && p.isBehind() {
		return // the response may be in this node's socket, and a link that counts as lossy gets more rows
	}
	if err != nil {
		p.metrics.pings.WithLabelValues(resultFailed).Inc()
	} else {
		p.metrics.pings.WithLabelValues(resultOK).Inc()
	}
	p.peers.pinged(t.name, rtt, err == nil)
}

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

// The payload of a ping response is this node's Vivaldi network coordinate: version(1), then
// big-endian float64: 8 dimensions, error, adjustment, height. Later versions may append fields.
// Units are seconds, as in serf.
const (
	coordVersion = 1
	coordDims    = 8
	coordFloats  = coordDims + 3
	coordBytes   = 1 + 8*coordFloats
	// maxCoord bounds each component: 10 s is also serf's bound for a round trip.
	maxCoord = 10.0
	// maxRTT is the longest round trip accepted.
	maxRTT = 10 * time.Second
)

func encodeCoord(c *coordinate.Coordinate) []byte {
	b := make([]byte, 0, coordBytes)
	b = append(b, coordVersion)
	for _, v := range c.Vec {
		b = binary.BigEndian.AppendUint64(b, math.Float64bits(v))
	}
	for _, v := range [3]float64{c.Error, c.Adjustment, c.Height} {
		b = binary.BigEndian.AppendUint64(b, math.Float64bits(v))
	}
	return b
}

// parseCoord reads untrusted bytes. The result is finite, bounded and of
// the right dimension, so that serf's arithmetic cannot panic on it.
func parseCoord(b []byte) (*coordinate.Coordinate, error) {
	if len(b) < coordBytes {
		return nil, fmt.Errorf("coordinate: %d bytes, want %d", len(b), coordBytes)
	}
	if b[0] < coordVersion {
		return nil, fmt.Errorf("coordinate: version %d", b[0])
	}
	var v [coordFloats]float64
	for i := range v {
		v[i] = math.Float64frombits(binary.BigEndian.Uint64(b[1+8*i:]))
		if !(math.Abs(v[i]) <= maxCoord) { // also refuses NaN
			return nil, fmt.Errorf("coordinate: component %d out of range", i)
		}
	}
	c := &coordinate.Coordinate{Vec: v[:coordDims], Error: v[coordDims], Adjustment: v[coordDims+1], Height: v[coordDims+2]}
	if c.Error < 0 || c.Height < 0 {
		return nil, fmt.Errorf("coordinate: negative error or height")
	}
	return c, nil
}
