package durable

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fileKind is a minimal Kind with one file, whose facts expire at a fixed time.
type fileKind struct {
	path    string
	copies  int
	until   time.Time
	waiting atomic.Bool
	stuck   atomic.Bool // no peer confirms its handover
	stored  atomic.Bool
	// billed makes the kind behave like key counts, of which a crash loses the latest.
	billed   bool
	hasPeers func() bool
	moved    atomic.Bool // its handover is complete before the node stops
	full     atomic.Bool // its disk is full
	expected bool        // it has no facts yet, but would get a copy of any
}

const fileText = "facts"

var discard = slog.New(slog.DiscardHandler)

func (k *fileKind) Describe() Description {
	d := Description{Name: "facts", Noun: "the facts", Copies: k.copies, SaveEvery: time.Second}
	if k.billed {
		d.SaveEvery, d.CopyDelay = 10*time.Second, time.Second
	}
	return d
}

func (k *fileKind) Load() (Loaded, error) {
	text, err := os.ReadFile(k.path)
	if errors.Is(err, fs.ErrNotExist) {
		return Loaded{}, nil
	}
	k.stored.Store(true)
	if string(text) != fileText {
		err = errors.New("the file is damaged")
	}
	return Loaded{Found: true, Damage: err}, nil
}

func (k *fileKind) Save(bool) error {
	if k.path == "" || k.until.IsZero() || k.full.Load() {
		return nil
	}
	k.stored.Store(true)
	return os.WriteFile(k.path, []byte(fileText), 0o600)
}

func (k *fileKind) Progress() Progress {
	p := Progress{Until: k.until, Stored: k.stored.Load(), SaveFails: k.full.Load()}
	if k.expected {
		p.Until, p.Expected = time.Time{}, true
	}
	if k.billed {
		p.Billed = true
		p.Copied = k.hasPeers()
		p.HandedOver = k.moved.Load()
		p.Flushed = k.moved.Load()
	}
	if k.waiting.Load() {
		p.Waiting = "fetching"
	}
	return p
}

func (k *fileKind) StopWaiting() { k.waiting.Store(false) }

func (k *fileKind) HandOver(ctx context.Context) error {
	if k.stuck.Load() {
		<-ctx.Done()
	}
	return ctx.Err()
}

func (*fileKind) Export(context.Context, Scope) iter.Seq2[[]byte, error] { return nil }
func (*fileKind) Merge(context.Context, []byte) error                    { return nil }

// cluster runs real drivers with real files, in virtual time.
type cluster struct {
	t       *testing.T
	root    string // "" for nodes without disks
	copies  int
	until   time.Time
	billed  bool
	waiting string // the nodes that expect facts, but have none yet
	size    int
	packets atomic.Int64

	mu      sync.Mutex
	nodes   map[string]*member // the running nodes
	members []string
	cut     []string // one side of a partition
}

type member struct {
	*Driver
	kind *fileKind
	end  func()
}

// inCluster runs a scenario on nodes named by the letters of names, which have run for a minute.
func inCluster(t *testing.T, names string, configure func(*cluster), scenario func(*cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, root: t.TempDir(), copies: 2, until: time.Now().Add(24 * time.Hour), size: len(names), nodes: map[string]*member{}}
		if configure != nil {
			configure(c)
		}
		defer func() { c.crash(strings.Join(c.running(), "")) }()
		c.start(names)
		time.Sleep(time.Minute)
		scenario(c)
	})
}

func diskless(c *cluster) { c.root = "" }

func (c *cluster) dir(name string) string {
	if c.root == "" {
		return ""
	}
	return filepath.Join(c.root, name)
}

func (c *cluster) running() (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name := range c.nodes {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

func (c *cluster) node(name string) *member {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[name]
}

func (c *cluster) partition(side string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = strings.Split(side, "")
}

func (c *cluster) reaches(from, to string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return from != to && c.nodes[from] != nil && slices.Contains(c.cut, from) == slices.Contains(c.cut, to)
}

func (c *cluster) start(names string) {
	for name := range strings.SplitSeq(names, "") {
		kind := &fileKind{copies: c.copies, until: c.until, billed: c.billed, expected: strings.Contains(c.waiting, name), hasPeers: func() bool {
			return slices.ContainsFunc(c.running(), func(peer string) bool { return c.reaches(name, peer) })
		}}
		if dir := c.dir(name); dir != "" {
			kind.path = filepath.Join(dir, "facts")
			c.check(os.MkdirAll(dir, 0o700))
		}
		d := New(Config{
			Cluster: "test", Node: name, Dir: c.dir(name), Log: discard,
			View: func() View {
				live := slices.DeleteFunc(c.running(), func(peer string) bool { return !c.reaches(name, peer) })
				return View{Live: live, Members: c.currentMembers(), Alone: c.size == 1}
			},
			Send: func(peer string, packet []byte) {
				c.packets.Add(1)
				if len(packet) > 1100 {
					c.t.Errorf("a datagram has %d bytes", len(packet))
				}
				if to := c.node(peer); to != nil && c.reaches(name, peer) {
					to.Receive(name, packet)
				}
			},
		})
		c.check(d.Load(kind))
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		c.mu.Lock()
		c.nodes[name] = &member{d, kind, func() { cancel(); running.Wait() }}
		c.mu.Unlock()
		d.Start()
		running.Go(func() { d.Run(ctx) })
	}
}

func (c *cluster) crash(names string) {
	for name := range strings.SplitSeq(names, "") {
		c.node(name).end()
		c.mu.Lock()
		delete(c.nodes, name)
		c.mu.Unlock()
	}
}

// stop stops nodes cleanly, all at once.
func (c *cluster) stop(names string) {
	var leaving []*member
	for name := range strings.SplitSeq(names, "") {
		leaving = append(leaving, c.node(name))
		c.node(name).Leave()
	}
	synctest.Wait()
	for _, m := range leaving {
		m.HandOver()
	}
	synctest.Wait()
	c.crash(names)
	for _, m := range leaving {
		c.check(m.Close())
	}
}

func (c *cluster) wipe(names string) {
	for name := range strings.SplitSeq(names, "") {
		c.check(os.RemoveAll(c.dir(name)))
	}
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (m *member) alarm() (text string) {
	for _, g := range m.List("") {
		if g.Open(time.Now()) {
			text += g.Cause + "\n"
		}
	}
	return text
}

// expectLoss sleeps, and then checks that every running node has an open gap whose cause contains
// the given text.
func (c *cluster) expectLoss(after time.Duration, words string) {
	c.t.Helper()
	time.Sleep(after)
	for _, name := range c.running() {
		if got := c.node(name).alarm(); !strings.Contains(got, words) {
			c.t.Errorf("%s reports %q, want %q", name, got, words)
		}
	}
}

// expectNoLoss checks for one minute that no running node has an open gap.
func (c *cluster) expectNoLoss() {
	c.t.Helper()
	for range 60 {
		for _, name := range c.running() {
			if got := c.node(name).alarm(); got != "" {
				c.t.Fatalf("%s reports %q", name, got)
			}
		}
		time.Sleep(time.Second)
	}
}
