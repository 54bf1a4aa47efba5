// Package keylimittest provides real key limit counters for the tests of frontends, as a single
// [Node] or as a cluster of [Three].
package keylimittest

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// Node is a single node with key limits and a manual clock.
type Node struct {
	keylimit.Service
	now atomic.Int64

	mu      sync.Mutex
	refused []string
}

// Start is the wall time at which a Node starts: ten days before the end of a 28-day month.
func Start() time.Time { return time.Date(2027, time.February, 19, 0, 0, 0, 0, time.UTC) }

// New returns a node with the given limits. If alone is set, it is the only member. Otherwise it is
// one of three members, and the other two are unreachable.
func New(t testing.TB, alone bool, limits ...policy.Limit) *Node {
	n, members := &Node{}, []string{"a", "b", "c"}
	if alone {
		members = members[:1]
	}
	n.now.Store(int64(time.Hour))
	counter := keylimit.NewCounter(keylimit.Config{
		Name: "a", Members: members, Now: n.now.Load, Send: func(string, []byte) {},
		Tuning: replication.Tuning{MaxShards: 1 << 16, Wait: 10 * time.Millisecond},
	})
	for range 100 { // a starting node waits for its peers before it serves
		n.Advance(100 * time.Millisecond)
		counter.Turn()
	}
	var running sync.WaitGroup
	ctx := t.Context() // a fuzz test may not call this once its target runs
	running.Go(func() { counter.Run(ctx) })
	t.Cleanup(running.Wait)
	began := n.now.Load()
	wall := func() time.Time { return Start().Add(time.Duration(n.now.Load() - began)) }
	n.Set(keylimit.NewLimits(limits, keylimit.Environment{Counter: counter, Wall: wall, Refusals: n}))
	return n
}

// Advance moves the clock forward.
func (n *Node) Advance(d time.Duration) { n.now.Add(int64(d)) }

// Refused implements keylimit.Refusals.
func (n *Node) Refused(_ *keylimit.Entry, _ uint64, text []byte, _ bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refused = append(n.refused, string(text))
}

// LastRefused returns the text of the key that was refused last.
func (n *Node) LastRefused() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.refused[len(n.refused)-1]
}

// Count returns how many requests of the first limit had a result.
func (n *Node) Count(r keylimit.Result) int64 { return n.Limits().Entries[0].Counts[r].Load() }

// PerMinute returns an allowance of the given number of units per minute.
func PerMinute(units int64) policy.Allowed {
	return policy.Allowed{Amounts: []policy.Amount{{Units: units, Period: time.Minute}}}
}

// Limit returns a limit named per-key that allows the given units per minute. If no sources are
// given, the key is the X-Api-Key header.
func Limit(units int64, per ...policy.Source) policy.Limit {
	if len(per) == 0 {
		per = []policy.Source{{From: policy.Header, Name: "X-Api-Key"}}
	}
	return policy.Limit{Name: "per-key", Per: per, Default: PerMinute(units)}
}
