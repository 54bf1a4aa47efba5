package subak

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/node"
)

const (
	testName = "test" // of the cluster and its node
	// testStartMax only keeps a broken node from hanging a test.
	testStartMax = time.Minute
)

// OpenForTest returns a ready node for a unit test. The node has the entire budgets and key limits of src, and
// its buckets are full. It ignores the cluster, the data directory and all addresses, and opens no socket. So
// tests may pass the production configuration, and run in parallel. A [Config] needs only its limits.
//
// Inside a bubble of testing/synctest, the node follows virtual time. Call [Node.Close] before the test ends.
// It waits for the node to stop even if its context has ended, as in t.Cleanup.
func OpenForTest(src Source) (*Node, error) {
	cfg, err := loadAlone(src)
	if err != nil {
		return nil, fmt.Errorf("subak: %w", err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), testStartMax)
	defer cancel()
	host := node.Host{Clock: clock.NewVirtual(time.Hour), Gossip: noNetwork{}}
	n, err := start(ctx, cfg, node.Options{Log: slog.New(slog.DiscardHandler), NoAdmin: true, Host: host})
	if err != nil {
		return nil, err
	}
	n.forTest = true
	if err := errors.Join(n.WaitReady(ctx), n.node.FillBuckets()); err != nil {
		return nil, errors.Join(err, n.Close(ctx))
	}
	return n, nil
}

// loadAlone returns the configuration of a single node with the limits of src.
func loadAlone(src Source) (*config.Config, error) {
	if c, ok := src.(*Config); ok {
		src = *c
	}
	if c, ok := src.(Config); ok {
		src = Config{Cluster: testName, Single: true, Nodes: []Member{{Name: testName}}, Budgets: c.Budgets, KeyLimits: c.KeyLimits}
	}
	from, err := src.load()
	if err != nil {
		return nil, err
	}
	cfg := config.Default()
	cfg.Cluster = from.Cluster // for its calendar
	cfg.Cluster.Single, cfg.Cluster.DataDir = true, ""
	cfg.Node.Name, cfg.Nodes = testName, config.NodeList{{Name: testName, Weight: 1}}
	cfg.Budgets, cfg.KeyLimits = from.Budgets, from.KeyLimits
	for i := range cfg.Budgets {
		cfg.Budgets[i].Cells = nil // they name the cluster's nodes
	}
	return cfg, nil
}

// noNetwork is the gossip transport of a node without peers.
type noNetwork struct{}

func (noNetwork) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 0, nil
}

func (noNetwork) WriteTo([]byte, string) (time.Time, error)           { return time.Time{}, net.ErrClosed }
func (noNetwork) DialTimeout(string, time.Duration) (net.Conn, error) { return nil, net.ErrClosed }
func (noNetwork) PacketCh() <-chan *memberlist.Packet                 { return nil }
func (noNetwork) StreamCh() <-chan net.Conn                           { return nil }
func (noNetwork) Shutdown() error                                     { return nil }
