package drill

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/node"
)

// virtual is a [Cluster] of calls of node.Run, which open no socket. Only one goroutine at a time starts
// and ends nodes.
type virtual struct {
	plan      *Plan
	origin    *Origin
	net       *memnet.Network
	began     time.Time
	gossip    []string // addresses, by node
	dirs      []string
	processes []*process
}

type process struct {
	*memnet.Endpoint
	origin    *Origin
	node      *node.Node
	terminate context.CancelFunc
	done      chan struct{}
	err       error // set before done is closed
}

func (p *Plan) runVirtual(ctx context.Context, ph *Phase) (results []Result, err error) {
	root, err := os.MkdirTemp("", "subak-drill-")
	if err != nil {
		return nil, fmt.Errorf("create the nodes' data directories: %w; fix: set TMPDIR to a writable directory", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(root)) }()
	// synctest is the only access to the runtime's virtual time. It uses its T only to report a failed test.
	synctest.Test(new(testing.T), func(*testing.T) {
		v := &virtual{plan: p, origin: &Origin{}, net: memnet.New(p.seed), began: time.Now(), processes: make([]*process, len(p.nodes))}
		for i := range p.nodes {
			v.gossip, v.dirs = append(v.gossip, address(i, 7946)), append(v.dirs, filepath.Join(root, fmt.Sprint(i)))
		}
		v.Disturb(nil, 0)
		results, err = p.RunPhase(ctx, ph, v, v.origin)
		err = errors.Join(err, v.close())
	})
	return results, err
}

// address returns an address in the network in memory.
func address(node, port int) string { return fmt.Sprintf("127.0.0.%d:%d", 1+node, port) }

func (v *virtual) Start(i int, first bool) error {
	text, err := v.plan.File(i, Machine{Gossip: v.gossip, Seeds: v.seeds(), Proxy: address(i, 80), Admin: address(i, 81), Origin: "http://127.0.1.1", DataDir: v.dirs[i], First: first})
	if err != nil {
		return err
	}
	cfg, err := config.Parse("the drill's configuration", text)
	if err != nil {
		return err
	}
	cfg.AssumeCostsOf(v.plan.cfg)
	ctx, terminate := context.WithCancel(context.Background())
	p := &process{Endpoint: v.net.Attach(v.gossip[i]), origin: v.origin, terminate: terminate, done: make(chan struct{})}
	v.processes[i] = p
	started := make(chan *node.Node, 1)
	go func() {
		defer close(p.done)
		defer p.Kill()
		p.err = node.Run(ctx, cfg, node.Options{
			Log: slog.New(slog.DiscardHandler), Started: func(n *node.Node) { started <- n },
			Host: node.Host{
				Clock: clock.NewVirtual(time.Hour + time.Since(v.began)), BootID: v.gossip[i], Gossip: p.Endpoint, Lookup: v.lookup, Listen: p.Listen, Backends: p,
			},
		})
	}()
	select {
	case p.node = <-started:
		return nil
	case <-p.done:
		v.processes[i] = nil
		return fmt.Errorf("start node %s: %w", cfg.Node.Name, p.err)
	}
}

// seeds returns a DNS name if the file's seeds are one, because only the larger side of a partition then regroups.
func (v *virtual) seeds() []string {
	if own := v.plan.cfg.Gossip.Seeds; v.plan.regroups() && len(own) == 1 {
		host, _, _ := net.SplitHostPort(own[0])
		if _, err := netip.ParseAddr(host); err != nil {
			return []string{"nodes.invalid:7946"}
		}
	}
	return nil
}

// lookup resolves every name to the running nodes.
func (v *virtual) lookup(context.Context, string) (running []netip.Addr, _ error) {
	for _, address := range v.gossip {
		if v.net.Endpoint(address) != nil {
			running = append(running, netip.MustParseAddrPort(address).Addr())
		}
	}
	return running, nil
}

func (v *virtual) Ready(i int) bool {
	ready, _ := v.processes[i].node.Ready()
	return ready
}

func (v *virtual) Stop(i int) error {
	p := v.processes[i]
	p.terminate()
	<-p.done
	return p.err
}

// Kill disconnects a node, whose admin listener then fails and ends it. Its data directory is moved
// away first, so that it saves nothing more.
func (v *virtual) Kill(i int) (err error) {
	old := v.dirs[i]
	if v.plan.cfg.HasDataDir() {
		synctest.Wait() // no write is in progress afterwards
		v.dirs[i] += "+"
		err = errors.Join(os.Rename(old, v.dirs[i]), os.WriteFile(old, nil, 0o600))
	}
	v.processes[i].Kill()
	<-v.processes[i].done
	return err
}

func (v *virtual) Disturb(isolated []int, loss float64) {
	v.net.SetLinks(func(from, to string) memnet.Link {
		i, j := slices.Index(v.gossip, from), slices.Index(v.gossip, to)
		if i < 0 || j < 0 {
			return memnet.Link{}
		}
		return memnet.Link{Delay: time.Duration(v.plan.Delay[i][j]), Loss: loss, Cut: slices.Contains(isolated, i) != slices.Contains(isolated, j)}
	})
}

func (v *virtual) Dial(ctx context.Context, i int) (net.Conn, error) {
	return v.net.Dial(ctx, "tcp", address(i, 80))
}

// close ends all nodes, and returns the errors of those that had failed by themselves.
func (v *virtual) close() (err error) {
	running := slices.DeleteFunc(v.processes, func(p *process) bool { return p == nil })
	for _, p := range running {
		p.Kill()
	}
	for _, p := range running {
		<-p.done
		if !errors.Is(p.err, memnet.ErrKilled) {
			err = errors.Join(err, p.err)
		}
		p.terminate()
	}
	time.Sleep(2 * time.Minute) // synctest requires that all goroutines end, and the last ones wait for timeouts
	return err
}

// RoundTrip passes an admitted request to the origin.
func (p *process) RoundTrip(r *http.Request) (*http.Response, error) {
	if p.Killed() {
		return nil, memnet.ErrKilled
	}
	p.origin.Arrive(r)
	return &http.Response{StatusCode: http.StatusNoContent, Header: http.Header{}, Body: http.NoBody, Request: r}, nil
}
