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
	unreachable      atomic.Pointer[Member]
	inbox            chan packet
	pauses           chan time.Duration
}

type packet struct {
	from  string
	bytes []byte
	due   time.Time
}

// run runs the counter and delivers its packets until ctx is done, except during pauses.
func (m *Member) run(ctx context.Context) {
	for ctx.Err() == nil {
		awake, stop := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { m.Counter.Run(awake) })
		pause := m.receive(ctx)
		stop()
		running.Wait()
		time.Sleep(pause)
	}
}

// receive delivers packets in order, like an uncongested network. It returns the length of the next
// pause, or 0 once ctx is done.
func (m *Member) receive(ctx context.Context) time.Duration {
	for {
		select {
		case <-ctx.Done():
			return 0
		case pause := <-m.pauses:
			return pause
		case p := <-m.inbox:
			time.Sleep(time.Until(p.due))
			m.Counter.Receive(p.from, p.bytes)
		}
	}
}

// Pause keeps the member from sending and from reading its packets, which queue up, for a time. It
// returns at once. Calls to the member's counter still work, with what it knew before the pause.
func (m *Member) Pause(d time.Duration) { m.pauses <- d }

// Kill disconnects the member without notifying its peers.
func (m *Member) Kill() { m.dead.Store(true) }

// Reconnect undoes Kill, so that the member was only cut off.
func (m *Member) Reconnect() { m.dead.Store(false) }

// LosePacketsTo drops the member's packets to one peer, or to none if that is nil.
func (m *Member) LosePacketsTo(peer *Member) { m.unreachable.Store(peer) }

// Stats returns the statistics of the member's counter.
func (m *Member) Stats() (s replication.Stats) {
	m.Counter.With(func(core *replication.Core, _ int64) { s = core.Stats() })
	return s
}

// Three returns a running cluster of three members with the given one-way network delay. Call it in
// a synctest bubble.
func Three(t testing.TB, delay time.Duration) []*Member {
	const wait = 10 * time.Millisecond
	names := []string{"a", "b", "c"}
	members := []*Member{{}, {}, {}}
	began := time.Now()
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for i, m := range members {
		m.inbox, m.pauses = make(chan packet, 1<<12), make(chan time.Duration)
		m.Counter = keylimit.NewCounter(keylimit.Config{
			Name: names[i], Members: names, Tuning: replication.Tuning{MaxShards: 1 << 16, Wait: wait},
			Now: func() int64 { return int64(time.Hour + time.Since(began)) },
			Send: func(peer string, bytes []byte) {
				if to := members[slices.Index(names, peer)]; !m.dead.Load() && !to.dead.Load() && m.unreachable.Load() != to {
					to.inbox <- packet{names[i], slices.Clone(bytes), time.Now().Add(delay)}
				}
			},
		})
		m.SetSums(keylimit.NewSums(m.Counter, keylimit.Secret{}, wait))
	}
	for _, m := range members {
		running.Go(func() { m.run(ctx) })
	}
	t.Cleanup(func() { stop(); running.Wait() })
	time.Sleep(5 * time.Second) // until the round-trip times have been measured
	return members
}
