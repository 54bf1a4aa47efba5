// Package badinput sends invalid input to the nodes of a test cluster. Without the gossip key, it
// sends random bytes and nearly valid packets to their gossip ports. As a cluster member with the
// key, it sends invalid gossip rows. It also sends invalid admin requests.
//
// Its API may change at any time.
//
// Nothing that is sent is valid, because no protocol can enforce a budget against rows forged with
// the key. Well-formed packets carry an invalid number or length, or are too short or too long. The
// nodes must reject them, count them and keep serving.
//
// The seed determines the bytes sent, except for corrupted copies of real packets, which depend on
// what the network delivered. [Send] is safe for concurrent use and leaves no goroutine or socket
// behind.
package badinput

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// Sent counts the invalid messages that were sent. The nodes' metrics show how they were handled.
type Sent struct {
	Datagrams int // to gossip ports, without the key
	Streams   int // TCP connections to gossip ports, without the key
	Packets   int // with the key, as a member
	Corrupted int // Packets that were corrupted copies of real ones
	Requests  int // to admin interfaces
	Refused   int // Requests that got no response or a status other than 2xx
}

// Accepted returns the number of invalid admin requests that a node accepted. Anything above 0 is a
// bug.
func (s Sent) Accepted() int { return s.Requests - s.Refused }

const (
	dialTimeout = 2 * time.Second
	roundEvery  = 50 * time.Millisecond
)

// Send sends every kind of invalid input to nodes, in rounds of about 50 ms. A nil host means
// this machine. It fails if it cannot open a socket or ctx ends, but not if a node closes a
// connection.
func Send(ctx context.Context, c *rig.Cluster, from rig.Host, nodes []int, rounds int, seed uint64) (sent Sent, err error) {
	if from == nil {
		from = localHost{}
	}
	rng := rand.New(rand.NewPCG(seed, 0xbad))
	inside, err := newInsider(ctx, c, from, nodes)
	if err != nil {
		return sent, fmt.Errorf("poison: %w", err)
	}
	defer func() { err = errors.Join(err, inside.close()) }()
	outside := newOutsider(from, c.Name())
	for range rounds {
		for _, i := range nodes {
			n := c.Node(i)
			sent.Datagrams += outside.write(ctx, "udp", address(n), outside.noise(rng, 1400))
			sent.Streams += outside.write(ctx, "tcp", address(n), outside.noise(rng, 64<<10))
			requests, refused := sendAdminRequest(ctx, rng, c.Nodes[i])
			sent.Requests, sent.Refused = sent.Requests+requests, sent.Refused+refused
			packets, corrupted := inside.sendInvalid(rng, n.Name)
			sent.Packets, sent.Corrupted = sent.Packets+packets, sent.Corrupted+corrupted
		}
		if err := rig.Sleep(ctx, roundEvery); err != nil {
			return sent, fmt.Errorf("poison: %w", err)
		}
	}
	return sent, nil
}

// outsider sends to the gossip ports without having the gossip key.
type outsider struct {
	from  rig.Host
	label []byte // memberlist's prefix on every message
}

func newOutsider(from rig.Host, name string) outsider {
	const labelled = 244 // memberlist's hasLabelMsg
	return outsider{from, append([]byte{labelled, byte(len(name))}, name...)}
}

// noise returns random bytes, sometimes prefixed with the cluster's label and a memberlist
// message type.
func (o outsider) noise(rng *rand.Rand, most int) []byte {
	b := make([]byte, rng.IntN(most))
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	switch rng.IntN(3) {
	case 0:
		return b
	case 1:
		return append(o.label[:len(o.label):len(o.label)], b...)
	}
	return append(append(o.label[:len(o.label):len(o.label)], byte(rng.IntN(16))), b...)
}

// write sends b on a new connection. It returns 1 if any bytes were written, even if the node then
// closed the connection, and otherwise 0.
func (o outsider) write(ctx context.Context, network, to string, b []byte) int {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := o.from.DialContext(ctx, network, to)
	if err != nil {
		return 0
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(dialTimeout)) // cannot fail on an open connection
	if n, _ := conn.Write(b); n < len(b) && n == 0 {
		return 0
	}
	return 1
}

// address returns the gossip address at which peers reach the node.
func address(n rig.ClusterNode) string { return cmp.Or(n.Advertise, n.Gossip) }
