package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/model/api"
)

// mutantFailurePrefix starts the failure message of a protocol rule's test, in the form that
// chaos/mutants recognizes.
const mutantFailurePrefix = `checker "snapshot" objects at a peak of 0 ppm: `

// cluster runs nodes with real drivers and services in a synctest bubble. Their state consists of
// sets of numbers, which the test assigns to nodes.
type cluster struct {
	t *testing.T
	// intercept may fail a call, or change the cluster, before the call is served.
	intercept func(to, method string) error
	// padding is added to each chunk, which holds one number.
	padding int

	mu      sync.Mutex // guards the fields below, and the state of all nodes
	nodes   map[string]*testNode
	ring    []string // number n is owned by ring[n%len], and its replica is at the next node
	version int64
}

type testNode struct {
	*Service
	name           string
	cluster        *cluster
	driver         *durable.Driver
	blocks, counts *numbers
	handlers       map[string]handler
	unreachable    error
	stop           func()
}

func newCluster(t *testing.T, names ...string) *cluster {
	c := &cluster{t: t, nodes: map[string]*testNode{}, ring: names}
	for _, name := range names {
		c.start(name, t.TempDir())
	}
	return c
}

func (c *cluster) start(name, dir string) *testNode {
	n, log := &testNode{name: name, cluster: c, handlers: map[string]handler{}}, slog.New(slog.DiscardHandler)
	n.blocks = &numbers{node: n, about: durable.Description{Name: durable.Overrides, Noun: "the blocks"}, has: map[int]bool{}}
	n.counts = &numbers{node: n, about: durable.Description{Name: durable.KeyCounts, Noun: "the counts", Copies: 2}, has: map[int]bool{}}
	n.driver = durable.New(durable.Config{
		Cluster: "shop", Node: name, Dir: dir, Log: log, View: func() durable.View { return durable.View{Live: n.live()} },
		Send: func(to string, packet []byte) {
			if receiver, err := c.reach(to); err == nil {
				receiver.driver.Receive(name, packet)
			}
		},
	})
	if err := n.driver.Load(n.blocks, n.counts); err != nil {
		c.t.Fatal(err)
	}
	n.Service = New(Config{Cluster: "shop", Node: name, Release: "v1", Log: log, Driver: n.driver, RPC: n, Live: n.live, Settings: func() Settings { return nil }, Members: func() []string {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.ring
	}})
	c.with(func() { c.nodes[name] = n })
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.driver.Run(ctx) })
	n.stop = func() { cancel(); running.Wait(); n.Close() }
	c.t.Cleanup(n.stop)
	return n
}

func (c *cluster) with(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *cluster) reach(name string) (*testNode, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[name], c.nodes[name].reachError()
}

var (
	errDown   = errors.New("connection refused")
	errPaused = errors.New("paused")
)

func (n *testNode) reachError() error {
	if n == nil {
		return errDown
	}
	return n.unreachable
}

func (c *cluster) fail(name string, how error) { c.with(func() { c.nodes[name].unreachable = how }) }

func (n *testNode) live() (names []string) {
	n.cluster.with(func() {
		for name, other := range n.cluster.nodes {
			if name != n.name && !errors.Is(other.unreachable, errDown) {
				names = append(names, name)
			}
		}
	})
	return names
}

func (n *testNode) Handle(method string, h handler) { n.handlers[method] = h }

func (n *testNode) Call(ctx context.Context, to, method string, request []byte) ([]byte, error) {
	if intercept := n.cluster.intercept; intercept != nil {
		if err := intercept(to, method); err != nil {
			return nil, err
		}
	}
	callee, err := n.cluster.reach(to)
	if errors.Is(err, errPaused) {
		<-ctx.Done()
		return nil, ctx.Err()
	} else if err != nil {
		return nil, err
	}
	response, err := callee.handlers[method](ctx, n.name, request)
	if err != nil {
		return nil, peer.RemoteError(err.Error())
	}
	if max(len(request), len(response)) > peer.MaxMessage {
		n.cluster.t.Errorf("%s: a request of %d bytes, and a response of %d", method, len(request), len(response))
	}
	return response, nil
}

// fill stores n key counts, numbered from 0, and one blocked key, number 7, in the cluster. It then
// waits for the nodes to exchange reports.
func (c *cluster) fill(n int) {
	c.with(func() {
		for _, node := range c.nodes {
			node.blocks.has[7] = true
			for i := range n {
				node.counts.keepLocked(i)
			}
		}
	})
	time.Sleep(5 * time.Second)
}

// reassign switches to a new ring of nodes, and moves each count to the nodes that hold it in that
// ring.
func (c *cluster) reassign(ring ...string) {
	c.with(func() {
		c.ring, c.version = ring, c.version+1
		all := map[int]bool{}
		for _, n := range c.nodes {
			maps.Copy(all, n.counts.has)
			clear(n.counts.has)
		}
		for _, n := range c.nodes {
			for i := range all {
				n.counts.keepLocked(i)
			}
		}
	})
}

// facts describes what all nodes hold.
func (c *cluster) facts() (text string) {
	c.with(func() {
		for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
			text += fmt.Sprintln(name, slices.Sorted(maps.Keys(c.nodes[name].blocks.has)), slices.Sorted(maps.Keys(c.nodes[name].counts.has)))
		}
	})
	return text
}

func (c *cluster) save(at string) ([]byte, Info) {
	c.t.Helper()
	var file bytes.Buffer
	err := c.nodes[at].Save(c.t.Context(), &file)
	info, damage := Inspect(bytes.NewReader(file.Bytes()))
	if err != nil || damage != nil {
		c.t.Fatal(err, damage)
	}
	return file.Bytes(), info
}

func (c *cluster) tryRestore(at string, file []byte, o RestoreOptions) (api.Restored, error) {
	if _, err := c.nodes[at].Verify(bytes.NewReader(file)); err != nil {
		return api.Restored{}, err
	}
	return c.nodes[at].Restore(c.t.Context(), bytes.NewReader(file), o)
}

func (c *cluster) restore(at string, file []byte) api.Restored {
	c.t.Helper()
	restored, err := c.tryRestore(at, file, RestoreOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	return restored
}

// countsIn returns how many different counts a file has.
func countsIn(file []byte) int {
	_, chunks, _ := decodeFile(file)
	found := map[string]bool{}
	for _, c := range chunks {
		if c.Kind == durable.KeyCounts {
			found[strings.Fields(string(c.Data))[0]] = true
		}
	}
	return len(found)
}

// numbers is a durable.Kind that holds a set of integers. With two copies it is sharded by the
// ring. Otherwise every node holds all numbers.
type numbers struct {
	node               *testNode
	about              durable.Description
	has                map[int]bool
	saved              int // the size of the set at the last save
	waiting            string
	mergeErr, saveErr  error
	exporting, exports int
}

func (k *numbers) holderLocked(i, rank int) bool {
	ring := k.node.cluster.ring
	return k.about.Copies == 0 || ring[(i+rank)%len(ring)] == k.node.name
}

func (k *numbers) keepLocked(i int) {
	if k.holderLocked(i, 0) || k.holderLocked(i, 1) {
		k.has[i] = true
	}
}

func (k *numbers) Describe() durable.Description  { return k.about }
func (k *numbers) Load() (durable.Loaded, error)  { return durable.Loaded{}, nil }
func (k *numbers) StopWaiting()                   {}
func (k *numbers) HandOver(context.Context) error { return nil }

func (k *numbers) Save(bool) (err error) {
	k.node.cluster.with(func() { k.saved, err = len(k.has), k.saveErr })
	return err
}

func (k *numbers) Progress() (p durable.Progress) {
	k.node.cluster.with(func() {
		p.Waiting = k.waiting
		if len(k.has) > 0 {
			p.Until = time.Now().AddDate(0, 0, 10)
		}
	})
	return p
}

func (k *numbers) Placement() (p durable.Placement) {
	c := k.node.cluster
	if k.about.Copies > 0 {
		c.with(func() { p.Version = c.version })
	}
	return p
}

// Export reads each number only when the iteration reaches it, so that concurrent changes affect it
// as they affect a real export.
func (k *numbers) Export(_ context.Context, scope durable.Scope) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		c := k.node.cluster
		c.with(func() { k.exporting++; k.exports++ })
		defer c.with(func() { k.exporting-- })
		for i := range 100 {
			var wanted bool
			c.with(func() { wanted = k.has[i] && (!scope.Owned || k.holderLocked(i, 0)) })
			if wanted {
				if !yield([]byte(strconv.Itoa(i)+strings.Repeat(" ", c.padding)), nil) {
					return
				}
			}
		}
	}
}

func (k *numbers) Merge(_ context.Context, chunk []byte) error {
	i, err := strconv.Atoi(string(bytes.TrimRight(chunk, " ")))
	k.node.cluster.with(func() {
		if err = errors.Join(err, k.mergeErr); err == nil {
			k.keepLocked(i)
		}
	})
	return err
}

func (k *numbers) Prune(old, newer [][]byte) [][]byte {
	pruned := slices.Clone(old)
	for i, chunk := range old {
		if slices.ContainsFunc(newer, func(other []byte) bool { return bytes.Equal(chunk, other) }) {
			pruned[i] = nil
		}
	}
	return pruned
}
