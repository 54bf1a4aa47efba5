package replication

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// queuedKey is the key for which calls wait at both nodes of a pair.
const queuedKey = 7

// pair is two connected nodes, and the packet bodies that they exchanged.
type pair struct {
	cores  [2]*Core
	now    int64
	bodies [][]byte
}

func newPair() *pair {
	p := &pair{now: int64(time.Second)}
	names := []string{"a", "b"}
	var inbox [2][][]byte
	for i, name := range names {
		send := func(_ string, packet []byte) { inbox[1-i] = append(inbox[1-i], slices.Clone(packet)) }
		rng := rand.New(rand.NewPCG(1, uint64(i)))
		p.cores[i] = New(Config{Name: name, Incarnation: uint64(i + 1), Random: rng.Uint64, Send: send, Tuning: Tuning{100, time.Second}}, p.now, names)
		p.cores[i].SetParts(p.now, Parts{Of: Apportion(names, []int64{1, 2})})
	}
	for step := range uint64(40) {
		p.now += busyTick
		for i, c := range p.cores {
			r := Request{ID: mix(step%4+1) | 1, Cost: 1, Rule: count.Rule{Strict: step%4 == 0, Limit: 12, Period: time.Hour}}
			if step%4 == 2 {
				r.Rule.Kind, r.Rule.Burst, r.Rule.Unconserved = count.Bucket, 12, true
			}
			if _, decided := c.Take(p.now, &r); !decided {
				c.Wait(p.now, &r, &Waiter{Done: func(Verdict) {}})
			}
			part := wire.Part{ID: r.ID, Rule: r.Rule, Concurrent: step%3 == 0, Cost: 1, TTL: time.Minute}
			command := wire.Command{Op: wire.Op(step) % (wire.Block + 1), Key: r.ID ^ 4, Span: time.Millisecond, Parts: []wire.Part{part}}
			c.Submit(p.now, &Call{Command: command, Done: func(*wire.Result) {}})
			if step >= 30 { // the nodes have met
				c.Enqueue(p.now, 1, []Want{{ID: queuedKey, Cost: 1}}, queuedKey)
			}
			for _, packet := range inbox[i] {
				c.Receive(p.now, names[1-i], packet)
				var h wire.Header
				c.dispatcher.reader.Load(packet)
				h.Code(c.dispatcher.reader)
				h.Code(c.cluster.head)
				p.bodies = append(p.bodies, packet[len(c.cluster.head.Take()):])
			}
			inbox[i] = nil
			c.Turn(p.now)
		}
	}
	return p
}

// A peer is authenticated by the gossip key, but may run another version or be faulty.
func FuzzPeerItemsCrashNoNode(f *testing.F) {
	p := newPair()
	if calls, _ := p.cores[0].Ahead(p.now, queuedKey, nil, time.Hour); calls == 0 {
		f.Fatal("the seeds include no waitlist")
	}
	for _, body := range p.bodies {
		f.Add(body)
	}
	head := wire.NewWriter()
	f.Fuzz(func(t *testing.T, body []byte) {
		a := p.cores[0]
		p.now += int64(time.Millisecond)
		h := wire.Header{From: 2, To: 1, Stamp: p.now, Echo: p.now}
		h.Code(head)
		a.Receive(p.now, "b", append(head.Take(), body...))
		a.Receive(p.now, "b", body)
		a.cluster.Send = func(_ string, packet []byte) {
			if len(packet) > 1100 {
				t.Errorf("a packet of %d bytes", len(packet))
			}
		}
		a.Turn(p.now)
		for _, horizon := range []time.Duration{0, time.Hour} {
			if calls, units := a.Ahead(p.now, queuedKey, nil, horizon); calls < 0 || units < 0 {
				t.Errorf("%d calls with %d units are ahead", calls, units)
			}
		}
		if s := a.Stats(); s.Shards > 100 || s.StrictShards > 100 {
			t.Errorf("the tables have grown to %d and %d", s.Shards, s.StrictShards)
		}
	})
}
