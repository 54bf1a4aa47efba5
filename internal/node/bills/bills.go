// Package bills is the shell around the months' bills, whose rules package spending has. It saves
// this node's part, exchanges parts with the neighbours and before a stop, and answers
// `subak usage`. It does nothing until a call has used a model, here or at a peer.
//
// Follow runs on the loop. The other methods are safe for concurrent use, and must not run there.
package bills

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/clock"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/epoch"
	"github.com/subak-io/subak/internal/money/spending"
	"github.com/subak-io/subak/internal/node/loop"
	"github.com/subak-io/subak/internal/remedy"
	"github.com/subak-io/subak/internal/status"
)

const (
	// saveEvery is the time between two versions of this node's part, and so what a crash can lose.
	saveEvery = 5 * time.Second
	// copies is how many neighbours get each version at once.
	copies = 2
	// lookEvery is how soon they get it, and how soon a new neighbour gets all parts.
	lookEvery = 500 * time.Millisecond
	// restFor is the time between two exchanges without news, and for which a silent peer is passed over.
	restFor = 30 * time.Second
	// handOverMax bounds the exchanges of a node that stops.
	handOverMax = 5 * time.Second
)

// Deps is what the bills need of their node.
type Deps struct {
	Config *config.Config // as at the start
	Log    *slog.Logger
	Calls  loop.Calls
	Drops  *status.Drops
	// Peers and Leaving are called from any goroutine, once the node runs.
	Peers   func() []gossip.Member
	Leaving func() bool
}

// Bills is a node's side of the bills.
type Bills struct {
	Book *spending.Book

	deps    Deps
	post    *post
	saveErr atomic.Pointer[error]
	roster  atomic.Pointer[[]string]
	sealed  atomic.Bool // there is a version that the neighbours lack
	passed  atomic.Bool // a peer that stays has all parts

	mu     sync.Mutex
	silent map[string]time.Time // when peers last failed to answer
}

// New returns the bills, with an empty book.
func New(deps Deps) *Bills {
	cfg := spending.Config{Node: deps.Config.Node.Name, Tenants: deps.Config.Usage.Tenants, Random: rand.Uint64}
	if cfg.Shown = func(tenant string) string { return epoch.IDOf(tenant).String() }; deps.Config.Usage.Names {
		cfg.Shown = func(tenant string) string { return tenant }
	}
	if dir := deps.Config.Cluster.DataDir; dir != "" {
		cfg.Dir = filepath.Join(dir, "bills")
	}
	return &Bills{Book: spending.New(cfg), deps: deps, post: newPost(deps), silent: map[string]time.Time{}}
}

// Open finds what former processes have saved. The data directory must be locked.
func (b *Bills) Open() error {
	if err := b.Book.Load(); err != nil {
		return remedy.DataDir(fmt.Errorf("read the bills: %w", err))
	}
	return nil
}

// Follow takes note of a new core, or of its new epoch.
func (b *Bills) Follow(t loop.Turn) {
	b.post.listen(t.Core.Parcels())
	var names []string
	for _, n := range t.Core.Document().Nodes {
		names = append(names, n.Name)
	}
	b.roster.Store(&names)
}

// Run answers the peers, saves, and keeps the neighbours' copies.
func (b *Bills) Run(ctx context.Context) error {
	var parts sync.WaitGroup
	defer parts.Wait()
	parts.Go(func() { b.post.answer(ctx, b.Book) })
	select {
	case <-ctx.Done():
		return nil
	case <-b.Book.Begun():
	}
	parts.Go(func() { b.spread(ctx) })
	for {
		b.Book.Seal(time.Now())
		b.sealed.Store(true)
		_ = b.save() // it raises an alarm
		if !pause(ctx, saveEvery) {
			return nil
		}
	}
}

func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

func (b *Bills) save() error {
	err := b.Book.Save(time.Now())
	b.saveErr.Store(&err)
	return err
}

// spread exchanges with the next peers in the order of names. Each node does, so every part goes
// round the ring, and a new node gets all months from those before it.
func (b *Bills) spread(ctx context.Context) {
	var last time.Time
	var changes uint64
	var known []string
	for ok := true; ok; ok = pause(ctx, clock.UntilBeat(lookEvery)) {
		peers := b.peers()
		next := b.neighbours(peers)
		next = next[:min(len(next), copies)]
		if news := b.sealed.Swap(false) && b.Book.Changes() != changes; !news && slices.Equal(next, known) && time.Since(last) < restFor {
			continue
		}
		last, changes, known = time.Now(), b.Book.Changes(), next
		var all sync.WaitGroup
		for _, peer := range next {
			all.Go(func() { b.exchangeAll(ctx, peer, peers) })
		}
		all.Wait()
	}
}

// peers returns those that can be asked, by name.
func (b *Bills) peers() (names []string) {
	for _, m := range b.deps.Peers() {
		if m.Refused == "" && !m.Provisional && (m.State == gossip.Alive || m.State == gossip.Suspect) && m.Name != b.deps.Config.Node.Name {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

// neighbours returns the peers from this node on. Those that were silent lately, as older
// versions are, come last.
func (b *Bills) neighbours(peers []string) []string {
	at, _ := slices.BinarySearch(peers, b.deps.Config.Node.Name)
	b.mu.Lock()
	defer b.mu.Unlock()
	for peer, since := range b.silent {
		if time.Since(since) > restFor {
			delete(b.silent, peer)
		}
	}
	var answering, others []string
	for _, peer := range slices.Concat(peers[at:], peers[:at]) {
		if b.silent[peer].IsZero() {
			answering = append(answering, peer)
		} else {
			others = append(others, peer)
		}
	}
	return append(answering, others...)
}

// exchange gives this node and a peer the same parts of a month. It returns nil if the peer falls silent.
func (b *Bills) exchange(ctx context.Context, peer, month string, fresh bool, peers []string) *spending.Exchange {
	x, q := b.Book.Exchange(month, fresh, func(node string) bool {
		_, runs := slices.BinarySearch(peers, node)
		return runs && node != peer
	})
	for q != nil {
		a := b.post.ask(ctx, peer, q)
		b.mu.Lock()
		if delete(b.silent, peer); a == nil {
			b.silent[peer] = time.Now()
		}
		b.mu.Unlock()
		if a == nil {
			return nil
		}
		q = x.Hear(time.Now(), a)
	}
	return x
}

// exchangeAll reports whether a peer that stays now has all that this node has.
func (b *Bills) exchangeAll(ctx context.Context, peer string, peers []string) (safe bool) {
	x := b.exchange(ctx, peer, b.Book.Month(time.Now()), false, peers)
	if x == nil {
		return false
	}
	safe = !x.Failed && !x.Last.Leaving
	for _, month := range x.Differing(time.Now()) {
		if x = b.exchange(ctx, peer, month, false, peers); x == nil {
			return false
		}
		safe = safe && !x.Failed && !x.Last.Leaving
	}
	return safe
}

// InUse reports whether the node has a bill, or may get one from a request under way.
func (b *Bills) InUse() bool {
	select {
	case <-b.Book.Begun():
		return true
	default:
		return false
	}
}

// HandOver closes this node's part, and gives all parts to peers that stay. Call it when the last
// request has ended.
func (b *Bills) HandOver() {
	b.Book.Close(time.Now())
	if len(b.Book.Months()) == 0 {
		return
	}
	_ = b.save() // Close tries again, and reports it
	ctx, cancel := context.WithTimeout(context.Background(), handOverMax)
	defer cancel()
	for again := true; again; {
		peers := b.peers()
		b.passed.Store(b.give(ctx, peers))
		// A peer that has stalled may be the only one that stays.
		again = !b.passed.Load() && ctx.Err() == nil && slices.ContainsFunc(peers, b.isSilent)
	}
}

func (b *Bills) isSilent(peer string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.silent[peer].IsZero()
}

// give tries each peer at most once, and reports whether one that stays has all parts.
func (b *Bills) give(ctx context.Context, peers []string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var safe atomic.Int64
	// Several at once, since many may be leaving too, or be of an older version.
	for some := range slices.Chunk(b.neighbours(peers), 2*copies) {
		var all sync.WaitGroup
		for _, peer := range some {
			all.Go(func() {
				if b.exchangeAll(ctx, peer, peers) && safe.Add(1) == copies {
					cancel()
				}
			})
		}
		if all.Wait(); ctx.Err() != nil {
			break
		}
	}
	return safe.Load() > 0
}

// Close saves for the last time. If the bills would end with the process, they go to the log.
func (b *Bills) Close() error {
	late := b.Book.Open() != 0
	b.Book.Close(time.Now())
	if len(b.Book.Months()) == 0 {
		return nil
	}
	cfg, err := b.deps.Config, b.save()
	if fleeting := err != nil || cfg.Cluster.DataDir == "" || cfg.Usage.HandOver; fleeting && (late || !b.passed.Load()) {
		b.log()
	}
	if err != nil {
		return remedy.DataDir(fmt.Errorf("cannot save the bills: %w", err))
	}
	return nil
}

// log writes the two newest bills, with many lines of their CSV in each line of the log.
func (b *Bills) log() {
	const loggedEach = 50
	months := b.Book.Months()
	for _, month := range months[:min(len(months), 2)] {
		sum, _ := b.Book.Sum(month) // what can be read is better than nothing
		bill := usageOf(month, sum)
		for rows := range slices.Chunk(bill.CSV()[1:], loggedEach) {
			b.deps.Log.Warn("no node that stays has confirmed this bill; it is that of all nodes, so keep one node's and add no other to it", "csv", strings.Join(rows, " "))
		}
	}
}

// Alarms reports a disk that takes no bills. It may run on the loop.
func (b *Bills) Alarms() []api.Alarm {
	err := b.saveErr.Load()
	if err == nil || *err == nil {
		return nil
	}
	return []api.Alarm{{Kind: api.AlarmUsage, Words: fmt.Sprintf("cannot save the bills (%v): they are in memory and at other nodes; fix: free or replace the disk of cluster.data_dir", *err)}}
}
