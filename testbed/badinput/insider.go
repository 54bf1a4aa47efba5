package badinput

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"

	"github.com/hashicorp/memberlist"

	"github.com/subak-io/subak/gossip"
)

// memberName is the gossip name of the fake cluster member that sends invalid packets.
const memberName = "poisoner"

// maxRealPackets limits how many received packets the insider stores for later corruption.
const maxRealPackets = 64

// insider is a cluster member that publishes invalid packets. It uses the product's gossip layer,
// so that its packets reach the nodes' decoder.
type insider struct {
	gossip *gossip.Gossip
	root   uint32
	cancel context.CancelFunc
	done   sync.WaitGroup
	err    error // of Run; valid after done

	mu   sync.Mutex // guards real
	real [][]byte
}

func newInsider(ctx context.Context, c *rig.Cluster, from rig.Host, nodes []int) (*insider, error) {
	if len(nodes) == 0 {
		return nil, errors.New("no nodes to poison")
	}
	s, err := c.Client(nodes[0]).Status(ctx)
	if err != nil {
		return nil, err
	}
	fingerprint, err := strconv.ParseUint(s.Epoch.Fingerprint, 16, 64)
	if err != nil {
		return nil, fmt.Errorf("%s has no epoch yet: %w", c.Node(nodes[0]).Name, err)
	}
	transport, err := newTransport(ctx, from, address(c.Node(nodes[0])))
	if err != nil {
		return nil, err
	}
	cfg := gossip.Config{
		Cluster: c.Name(), Name: memberName, Transport: transport, Fingerprint: fingerprint, Profile: gossip.WAN,
		// Received packets get no deduplication key, so they are delivered but never forwarded.
		Key: func([]byte) (string, [2]uint64, bool) { return "", [2]uint64{}, false },
	}
	for _, i := range nodes {
		cfg.Seeds = append(cfg.Seeds, address(c.Node(i)))
	}
	for _, k := range c.Keys() {
		key, err := base64.StdEncoding.DecodeString(k)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("key: %w", err), transport.Shutdown())
		}
		cfg.Keys = append(cfg.Keys, key)
	}
	g, err := gossip.New(cfg, slog.New(slog.DiscardHandler), nil)
	if err != nil {
		return nil, err
	}
	in := &insider{gossip: g, root: uint32(fingerprint ^ fingerprint>>32)}
	in.start()
	if err := rig.Await(ctx, 10*time.Millisecond, func() bool { return len(g.Members()) > 0 }); err != nil {
		return nil, errors.Join(fmt.Errorf("nobody lets the poisoner in: %w", err), in.close())
	}
	return in, nil
}

func (in *insider) start() {
	var ctx context.Context
	ctx, in.cancel = context.WithCancel(context.Background())
	in.done.Go(func() { in.err = in.gossip.Run(ctx) })
	in.done.Go(func() {
		for {
			select {
			case m := <-in.gossip.Inbox():
				in.recordPacket(m.Packet)
			case <-ctx.Done():
				return
			}
		}
	})
}

func (in *insider) recordPacket(packet []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.real = append(in.real, packet); len(in.real) > maxRealPackets {
		in.real = in.real[1:]
	}
}

// sendInvalid sends invalid packets by every gossip path, both to one node and to all.
func (in *insider) sendInvalid(rng *rand.Rand, to string) (packets, corrupted int) {
	next := func() []byte {
		in.mu.Lock()
		defer in.mu.Unlock()
		b, real := invalidPacket(rng, in.real, in.root)
		packets++
		if real {
			corrupted++
		}
		return b
	}
	if in.gossip.SendTo(to, next()) != nil {
		packets-- // the node is not a known member yet
	}
	in.gossip.SendReliable(to, next())
	in.gossip.Publish(next(), true)
	in.gossip.SetState(next())
	return packets, corrupted
}

func (in *insider) close() error {
	in.cancel()
	in.done.Wait()
	if err := in.gossip.Close(); err != nil {
		return err
	}
	if errors.Is(in.err, context.Canceled) {
		return nil
	}
	return in.err
}

// transport is memberlist's transport with its sockets on a given host.
type transport struct {
	*memberlist.NetTransport
	from rig.Host
}

func newTransport(ctx context.Context, from rig.Host, toward string) (*transport, error) {
	conn, err := from.DialContext(ctx, "udp", toward) // finds the local address for that route
	if err != nil {
		return nil, err
	}
	host, _, err := net.SplitHostPort(conn.LocalAddr().String())
	if err := errors.Join(err, conn.Close()); err != nil {
		return nil, err
	}
	t := &transport{from: from}
	err = from.Do(func() (err error) {
		t.NetTransport, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{host}, Logger: log.New(io.Discard, "", 0),
		})
		return err
	})
	return t, err
}

// DialTimeout implements memberlist.Transport.
func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return t.from.DialContext(ctx, "tcp", addr)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, timeout)
}
