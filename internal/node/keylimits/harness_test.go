package keylimits

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/model/api"
)

// world simulates nodes in virtual time, on a network with a delay of one millisecond.
type world struct {
	t       *testing.T
	began   time.Time
	members []string
	limits  []policy.Limit
	shards  int
	lineage uint64
	delay   time.Duration // of each packet
	log     lockedBuffer
	packets atomic.Int64

	mu    sync.Mutex
	nodes map[string]*node
}

type node struct {
	*Keys
	w       *world
	cut     atomic.Bool
	receive func(string, []byte)
	rpc     peer.RPC
	serve   func(string, io.ReadWriteCloser)
	driver  *durable.Driver
	begin   func()
	end     func()
}

type lockedBuffer struct {
	sync.Mutex
	b bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) { l.Lock(); defer l.Unlock(); return l.b.Write(p) }
func (l *lockedBuffer) String() string              { l.Lock(); defer l.Unlock(); return l.b.String() }

const perHour = 12

func hourly(strict bool) []policy.Limit {
	return []policy.Limit{{Name: "api", Per: []policy.Source{{From: policy.Client}}, Strict: strict, Default: policy.Allowed{Amounts: []policy.Amount{{Units: perHour, Period: time.Hour}}}}}
}

func inWorld(t *testing.T, scenario func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, began: time.Now().Add(-time.Hour), members: []string{"a", "b", "c"}, limits: hourly(false), shards: 10_000, nodes: map[string]*node{}}
		defer func() {
			for _, n := range w.all() {
				n.Close()
			}
			time.Sleep(time.Minute) // lets the packets in flight arrive, and idle streams time out
		}()
		scenario(w)
	})
}

func (w *world) all() (all []*node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		all = append(all, n)
	}
	return all
}

func (w *world) setting() Setting {
	return Setting{
		Limits: slices.Clone(w.limits), Members: w.members, Parts: replication.Apportion(w.members, slices.Repeat([]int64{1}, len(w.members))),
		Lineage: w.lineage, Tuning: replication.Tuning{MaxShards: w.shards, Wait: 10 * time.Millisecond},
	}
}

// add creates a node that has no setting yet.
func (w *world) add(deps Deps) *node {
	deps.Cluster = "c"
	deps.Log = slog.New(slog.NewTextHandler(&w.log, nil))
	deps.Now = func() int64 { return int64(time.Since(w.began)) }
	deps.Mux = &peer.Mux{}
	driver := durable.New(durable.Config{
		Cluster: deps.Cluster, Node: deps.Name, Dir: deps.DataDir, Log: deps.Log, Send: func(string, []byte) {},
		View: func() durable.View { return durable.View{Alone: true} },
	})
	deps.Gaps = driver
	n := &node{Keys: New(deps), w: w, driver: driver}
	if err := driver.Load(n.SecretsKind(), n.CountsKind()); err != nil {
		w.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	n.begin = sync.OnceFunc(func() { running.Go(func() { driver.Run(ctx) }) })
	n.end = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		n.Stop()
		driver.Close()
		n.Keys.Close()
	})
	deps.Mux.Connect(n)
	n.rpc.Connect(n)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[deps.Name] = n
	return n
}

func (w *world) start(deps Deps) *node {
	n := w.add(deps)
	n.Apply(w.setting())
	return n
}

func (w *world) startAll() (a, b, c *node) {
	a = w.start(Deps{Name: "a"})
	b = w.start(Deps{Name: "b"})
	c = w.start(Deps{Name: "c"})
	w.awaitReady(a, b, c)
	return a, b, c
}

func (w *world) awaitReady(nodes ...*node) {
	w.t.Helper()
	for start := time.Now(); slices.ContainsFunc(nodes, func(n *node) bool { return n.Unready() != "" }); time.Sleep(time.Millisecond) {
		if time.Since(start) > 5*time.Second {
			w.t.Fatal("a node does not get ready")
		}
	}
}

// Apply also starts the durable.Driver, which must not run before Attach.
func (n *node) Apply(s Setting) {
	n.begin()
	n.Keys.Apply(s)
}

func (n *node) OnExpress(f func(string, []byte)) { n.receive = f }

func (n *node) SendExpress(peer string, packet []byte) bool {
	n.w.packets.Add(1)
	n.w.mu.Lock()
	to, kept := n.w.nodes[peer], slices.Clone(packet)
	n.w.mu.Unlock()
	if to != nil && !to.cut.Load() && !n.cut.Load() {
		time.AfterFunc(max(time.Millisecond, n.w.delay), func() { to.receive(n.deps.Name, kept) })
	}
	return true
}

func (n *node) OnStream(f func(string, io.ReadWriteCloser)) { n.serve = f }

func (n *node) OpenStream(_ context.Context, peer string) (io.ReadWriteCloser, error) {
	n.w.mu.Lock()
	to := n.w.nodes[peer]
	n.w.mu.Unlock()
	if to == nil || to.cut.Load() || n.cut.Load() {
		return nil, errors.New("no route")
	}
	near, far := net.Pipe()
	go to.serve(n.deps.Name, far)
	return near, nil
}

func (n *node) stop() {
	n.Leave()
	ctx, cancel := context.WithTimeout(context.Background(), durable.HandOverMax)
	defer cancel()
	n.CountsKind().HandOver(ctx)
	n.Close()
}

func (n *node) currentSecret() secret {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.secrets.current()
}

func (n *node) Close()          { n.end() }
func (n *node) Unready() string { return n.driver.Unready() }

// send makes the given number of requests with a key, and returns how many were admitted.
func (n *node) send(key string, requests int) (admitted int) {
	for range requests {
		l := n.Service().Limits()
		e := l.Entries[0]
		var charges []keylimit.Charge
		if charges, _ = e.AppendCharges(charges, e.Hash([]byte(key)), "", 1); l.Decide(context.Background(), charges) {
			admitted++
		}
	}
	return admitted
}

func (n *node) expect(what, key string, want int) {
	n.w.t.Helper()
	if got := n.send(key, 2*perHour); got != want {
		n.w.t.Errorf("%s: %s admits %d of %s, want %d", what, n.deps.Name, got, key, want)
	}
}

// alarmsAfter polls the node's status every second for the duration d, as the event loop does, and
// returns the final alarms.
func (n *node) alarmsAfter(d time.Duration) (kinds []api.AlarmKind) {
	for range d / time.Second {
		n.Status()
		time.Sleep(time.Second)
	}
	_, alarms := n.Status()
	for _, a := range alarms {
		kinds = append(kinds, a.Kind)
	}
	return kinds
}
