package keylimittest

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/replication"
)

// Member is one node of a test cluster of counters.
type Member struct {
	keylimit.Service // provides Sums
	Counter          *keylimit.Counter
	dead             atomic.Bool
	inbox            chan packet
}

type packet struct {
	from  string
	bytes []byte
	due   time.Time
}

// receive delivers packets in order, like an uncongested network.
func (m *Member) receive(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-m.inbox:
			time.Sleep(time.Until(p.due))
			m.Counter.Receive(p.from, p.bytes)
		}
	}
}

// Kill disconnects the member without notifying its peers.
func (m *Member) Kill() { m.dead.Store(true) }

// Stats returns the statistics of the member's counter.
func (m *Member) Stats() (s replication.Stats) {
	m.Counter.With(func(core *replication.Core, _ int64) { s = core.Stats() })
	return s
}

// Three returns a running cluster of three members with the given one-way network delay. Call it in
// a synctest bubble.
func Three(t testing.TB, delay time.Duration) []*Member {
	const wait = 10 * time.Millisecond
	names, members, began := []string{"a", "b", "c"}, []*Member{{}, {}, {}}, time.Now()
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for i, m := range members {
		m.inbox = make(chan packet, 1<<12)
		m.Counter = keylimit.NewCounter(keylimit.Config{
			Name: names[i], Members: names, Tuning: replication.Tuning{MaxShards: 1 << 16, Wait: wait},
			Now: func() int64 { return int64(time.Hour + time.Since(began)) },
			Send: func(peer string, bytes []byte) {
				if to := members[slices.Index(names, peer)]; !m.dead.Load() && !to.dead.Load() {
					to.inbox <- packet{names[i], slices.Clone(bytes), time.Now().Add(delay)}
				}
			},
		})
		m.SetSums(keylimit.NewSums(m.Counter, keylimit.Secret{}, wait))
	}
	for _, m := range members {
		running.Go(func() { m.Counter.Run(ctx) })
		running.Go(func() { m.receive(ctx) })
	}
	t.Cleanup(func() { stop(); running.Wait() })
	time.Sleep(5 * time.Second) // until the round-trip times have been measured
	return members
}
