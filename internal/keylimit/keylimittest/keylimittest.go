// Package keylimittest gives the tests of doors real counters: of one member, or of three.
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

// Node has key limits in force, and a clock that stands still unless a test moves it.
type Node struct {
	keylimit.Service
	now atomic.Int64

	mu      sync.Mutex
	refused []string
}

// Start is the date at which a Node begins: ten days before the end of a month of 28.
func Start() time.Time { return time.Date(2027, time.February, 19, 0, 0, 0, 0, time.UTC) }

// New returns a node that is the only member, or one of three that never hears the others.
func New(t testing.TB, alone bool, limits ...policy.Limit) *Node {
	n, members := &Node{}, []string{"a", "b", "c"}
	if alone {
		members = members[:1]
	}
	n.now.Store(int64(time.Hour))
	counter := keylimit.NewCounter(keylimit.Config{
		Name: "a", Members: members, Now: n.now.Load, Send: func(string, []byte) {},
		Tuning: replication.Tuning{Lots: 1 << 16, Wait: 10 * time.Millisecond},
	})
	var running sync.WaitGroup
	running.Go(func() { counter.Run(t.Context()) })
	t.Cleanup(running.Wait)
	for range 100 { // it looks for others before it serves
		n.Advance(100 * time.Millisecond)
		counter.With(func(core *replication.Core, now int64) { core.Turn(now) })
	}
	began := n.now.Load()
	wall := func() time.Time { return Start().Add(time.Duration(n.now.Load() - began)) }
	n.Set(keylimit.NewLimits(limits, keylimit.Environment{Counter: counter, Wall: wall, Refusals: n}))
	return n
}

// Advance moves the clock.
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

// PerMinute allows so many units in a minute.
func PerMinute(units int64) policy.Allowed {
	return policy.Allowed{Amounts: []policy.Amount{{Units: units, Period: time.Minute}}}
}

// Limit is named per-key, and allows so many in a minute. Without sources, its key is X-Api-Key.
func Limit(units int64, per ...policy.Source) policy.Limit {
	if len(per) == 0 {
		per = []policy.Source{{From: policy.Header, Name: "X-Api-Key"}}
	}
	return policy.Limit{Name: "per-key", Per: per, Default: PerMinute(units)}
}
