package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/topology"
)

const (
	tick   = 200 * time.Millisecond
	gapMin = 40 * time.Millisecond
	term   = 3 * time.Second
	// Typical lengths of a node name and a cluster name.
	nameBytes    = 6
	clusterBytes = 5
	// overhead is the number of bytes added to a packet: memberlist's label (2 plus the cluster
	// name), AES-GCM's version, nonce and tag (29), checksum (5), type (1), and the frame (13
	// plus the sender's name).
	overhead = 2 + clusterBytes + 29 + 5 + 1 + 13 + nameBytes
	// udp is the size of the IPv4 and UDP headers, which are reported separately.
	udp = 28
)

// sender is a node's outbox that counts bytes. Like the gossip layer, it sends each peer a
// separate row and sends large packets by stream.
type sender struct {
	*engine.Host
	all  []*engine.Host
	sent *traffic
}

// traffic counts what the nodes sent.
type traffic struct {
	datagrams int
	bytes     int // with overhead, without UDP and IP
	largest   int // bytes in the largest datagram
}

// setup spreads nodes of unequal weights over the regions.
func setup(nodes int, limit int64) engine.Setup {
	d := delays()
	s := engine.DefaultSetup(5, limit, engine.Matrix(nodes, func(i, j int) int64 { return int64(d[i%len(d)][j%len(d)]) }))
	s.Jitter, s.Swing, s.RhoPPM, s.TurnLag = int64(2*time.Millisecond), 0, 0, int64(batch(nodes))
	s.Whole, s.Stretch = true, tick
	for i := range nodes {
		s.Weights[i] = int64(20 + i*37%75)
	}
	s.Amend = func(d *epoch.Document) {
		for i := range d.Nodes {
			d.Nodes[i].Name = fmt.Sprintf("n%0*d", nameBytes-1, i)
		}
	}
	return s
}

// batch is how long a node collects packets before it acts on them.
func batch(nodes int) time.Duration {
	if nodes > 100 {
		return 10 * time.Millisecond
	}
	return 2 * time.Millisecond
}

// await runs w for up to ten seconds, polls done once a millisecond, and reports whether it
// became true.
func await(w *engine.World, done func() bool) bool {
	for asked, end := w.Now, w.Now+int64(10*time.Second); w.Step(end); {
		if w.Now-asked >= int64(time.Millisecond) {
			if asked = w.Now; done() {
				return true
			}
		}
	}
	return false
}

func (s *sender) Lossy() bool { return false }

func (s *sender) Publish(packet []byte, _ bool) { s.Spread(slices.Clone(packet)) }

func (s *sender) PublishEach(_ bool, packet func(name string, lossy bool) []byte) {
	for _, to := range s.all {
		if to != s.Host {
			s.send(to, slices.Clone(packet(to.Name, false)))
		}
	}
}

func (s *sender) Spread(packet []byte) {
	for _, to := range s.all {
		s.send(to, packet)
	}
}

func (s *sender) SendTo(name string, packet []byte) error {
	for _, to := range s.all {
		if to.Name == name {
			s.send(to, packet)
		}
	}
	return nil
}

func (s *sender) send(to *engine.Host, packet []byte) {
	if to == s.Host || packet == nil {
		return
	}
	s.sent.bytes += len(packet) + overhead
	if len(packet) > wire.MaxPacket {
		s.Stream(to, packet)
		return
	}
	s.sent.datagrams++
	s.sent.largest = max(s.sent.largest, len(packet)+overhead)
	s.Send(to, packet)
}

// delays returns the one-way delays between regions. The longest round trip is 282 ms, and the
// delay within a region is 1 ms.
func delays() [][]time.Duration {
	d := topology.Scattered22().OneWay
	for i := range d {
		d[i][i] = time.Millisecond
	}
	return d
}
