package overrides

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

const day = 24 * 3600 * 1000

// objection is the prefix by which the mutation test runner recognizes a failed check. The peak is
// 0 because this check measures no amount.
const objection = `checker "same" objects at a peak of 0 ppm: `

// world simulates nodes on a network that drops, duplicates and reorders packets. Its time is in
// milliseconds.
type world struct {
	t       *testing.T
	rng     *rand.Rand
	now     int64
	nodes   []*machine
	flying  map[int64][]flight
	loss    float64
	delay   int64 // minimum one-way delay
	jitter  int64
	packets int
}

type machine struct {
	*Node
	name       string
	side, skew int64
	disk       []Record
}

type flight struct {
	from, to *machine
	bytes    []byte
}

func newWorld(t *testing.T, seed uint64, nodes int) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: 1000 * day, flying: map[int64][]flight{}, delay: 1, jitter: 1}
	for i := range nodes {
		w.nodes = append(w.nodes, &machine{name: fmt.Sprint(i)})
		w.start(w.nodes[i])
	}
	w.run(4 * Tick)
	return w
}

func (w *world) time(m *machine) Time { return Time{Wall: w.now + m.skew, Monotonic: w.now} }

// start boots a new incarnation from the machine's disk.
func (w *world) start(m *machine) {
	set := &Set{}
	for _, r := range m.disk {
		set.Merge(w.time(m).Wall, &r)
	}
	m.Node = NewNode(Config{FirstPushNumber: w.rng.Uint64() >> 1, Changed: func(r *Record) { m.disk = append(m.disk, *r) }, Send: func(peer string, b []byte) {
		w.packets++
		if len(b) > MaxPacketBytes {
			w.t.Fatalf("a packet has %d bytes", len(b))
		}
		to := w.nodes[slices.IndexFunc(w.nodes, func(o *machine) bool { return o.name == peer })]
		for again := true; again && to.side == m.side && w.rng.Float64() >= w.loss; again = w.rng.Float64() < w.loss/4 {
			at := w.now + w.delay + w.rng.Int64N(w.jitter)
			w.flying[at] = append(w.flying[at], flight{m, to, slices.Clone(b)})
		}
	}}, set, w.time(m))
}

func (w *world) step() {
	w.now++
	for _, f := range w.flying[w.now] {
		if !f.to.Receive(w.time(f.to), f.from.name, f.bytes) {
			w.t.Fatalf("a node cannot read %x", f.bytes)
		}
	}
	delete(w.flying, w.now)
	for i, m := range w.nodes {
		if (w.now+int64(i))%Tick == 0 {
			var peers []string
			for _, o := range w.nodes {
				if o != m {
					peers = append(peers, o.name)
				}
			}
			m.Turn(w.time(m), peers, len(peers) == 0)
		}
	}
}

func (w *world) run(ms int64) {
	for range ms {
		w.step()
	}
}

// until runs the simulation until the condition holds, and returns the elapsed milliseconds.
func (w *world) until(limit int64, what string, holds func() bool) (ms int64) {
	w.t.Helper()
	for ; !holds(); ms += 10 {
		w.run(10)
		if ms >= limit {
			w.t.Fatalf(objection+"not after %d ms: %s", limit, what)
		}
	}
	return ms
}

func (w *world) same() bool {
	return !slices.ContainsFunc(w.nodes, func(m *machine) bool { return m.set.sums != w.nodes[0].set.sums })
}

func (w *world) write(m *machine, r Record) *Push {
	w.t.Helper()
	p, err := m.Write(w.time(m), r)
	if err != nil {
		w.t.Fatal(err)
	}
	return p
}

func block(key uint64) Record {
	return Record{Key: key, Limit: "per-key", Scope: 1 << 31, Allowed: policy.Allowed{Blocked: true}}
}

func (m *machine) blocks(key uint64) bool {
	o, _ := m.set.Find(key)
	return o.Allowed != nil && o.Allowed.Blocked
}

func (w *world) anyRecord(keys []uint64) Record {
	r := block(keys[w.rng.IntN(len(keys))])
	switch w.rng.IntN(5) {
	case 0:
		r = Record{Key: r.Key, Removed: true}
	case 1:
		r.Kind, r.Allowed = Reset, policy.Allowed{}
	case 2:
		r.Ends = w.now + 1 + w.rng.Int64N(3000)
	case 3:
		r.Allowed, r.Note = policy.Allowed{Amounts: []policy.Amount{{Units: 1 + w.rng.Int64N(9), Period: time.Minute}}}, "ticket"
	}
	return r
}

func TestRuleLaterWins_AllNodesEndWithTheLatestRecordsThatAnyHas(t *testing.T) {
	seeds := uint64(100)
	if !tier.Full() {
		seeds = 30
	}
	differed := 0
	for seed := range seeds {
		w := newWorld(t, seed, 2+int(seed%4))
		w.loss, w.jitter = 0.3, 120
		keys := make([]uint64, 12)
		for i := range keys {
			keys[i] = w.rng.Uint64() >> (i % 3 * 12) // some share a group or a bucket
		}
		for range 80 {
			m := w.nodes[w.rng.IntN(len(w.nodes))]
			switch w.rng.IntN(12) {
			case 0, 1:
				m.side = w.rng.Int64N(2)
			case 2: // restart with an old disk, or without one
				m.disk = m.disk[:w.rng.IntN(2)*w.rng.IntN(len(m.disk)+1)]
				w.start(m)
			case 3:
				m.skew = w.rng.Int64N(2000) - 1000
			default:
				w.write(m, w.anyRecord(keys))
			}
			w.run(w.rng.Int64N(3) * w.rng.Int64N(60))
		}
		clear(w.flying) // packets in flight may carry records of an incarnation that lost its disk
		latest := map[[2]uint64]int64{}
		for _, m := range w.nodes {
			for r := range m.set.From(0) {
				id := [2]uint64{r.Key, uint64(r.Kind)}
				latest[id] = max(latest[id], r.Stamp)
			}
			m.side = 0
		}
		if !w.same() {
			differed++
		}
		w.until(30_000, fmt.Sprint("seed ", seed, ": all have the same"), w.same)
		w.run(5000) // until all expiring records have expired
		first := w.nodes[0].set
		for _, m := range w.nodes {
			got := map[[2]uint64]int64{}
			for r := range m.set.From(0) {
				got[[2]uint64{r.Key, uint64(r.Kind)}] = r.Stamp
				o, _ := m.set.Find(r.Key)
				if want, _ := first.Find(r.Key); !reflect.DeepEqual(o, want) || r.Kind == Limits && (o.Allowed != nil) != (r.Ends == 0) || r.Kind == Reset && o.Reset != r.Number() {
					t.Fatalf("seed %d: node %s finds %+v for %+v, and node 0 %+v", seed, m.name, o, r, want)
				}
			}
			if !maps.Equal(got, latest) || m.set.Len() != first.Len() {
				t.Fatalf(objection+"seed %d: node %s has %v, want %v", seed, m.name, got, latest)
			}
		}
	}
	if differed < int(seeds)/2 {
		t.Errorf("the faults left the nodes different in only %d of %d runs", differed, seeds)
	}
}

func TestABlockIsInForceEverywhereWithinASecondDespiteLoss(t *testing.T) {
	w := newWorld(t, 1, 20)
	w.loss = 0.2
	w.delay = 150
	w.jitter = 20
	for key := range uint64(30) {
		push := w.write(w.nodes[key%20], block(key))
		w.until(1000, "all block", func() bool { return !slices.ContainsFunc(w.nodes, func(m *machine) bool { return !m.blocks(key) }) })
		w.until(1500, "all confirm", func() bool { return len(push.Missing) == 0 })
	}
}

func TestChangeSupersedesTheLocalRecordDespiteClockSkew(t *testing.T) {
	w := newWorld(t, 1, 2)
	fast, slow := w.nodes[0], w.nodes[1]
	fast.skew = day
	w.write(fast, block(7))
	w.run(Tick)
	w.write(slow, Record{Key: 7, Removed: true})
	w.run(Tick)
	if fast.blocks(7) || slow.blocks(7) {
		t.Error("the block outlived its removal")
	}
}

func TestTheEndOfAResetLosesToANewReset(t *testing.T) {
	w := newWorld(t, 1, 2)
	a, b := w.nodes[0], w.nodes[1]
	b.skew = -day // so that both get the same stamp
	w.write(a, Record{Key: 7, Kind: Reset})
	w.run(Tick)
	old := a.set.Get(7, Reset)
	a.Retire(w.time(a), old)
	w.write(b, Record{Key: 7, Kind: Reset})
	w.run(Tick)
	if o, _ := a.set.Find(7); o.Reset == 0 || o.Reset == old.Number() || !w.same() {
		t.Errorf("the key has the reset %d; it had %d", o.Reset, old.Number())
	}
}

func TestRemovedOverrideDoesNotReturnFromAnOldDiskDuringRetention(t *testing.T) {
	for days, comesBack := range map[int64]bool{29: false, 31: true} {
		w := newWorld(t, 1, 3)
		away := w.nodes[2]
		w.write(w.nodes[0], block(7))
		w.run(Tick)
		away.side = 1
		w.write(w.nodes[0], Record{Key: 7, Removed: true})
		w.run(Tick)
		w.now += days * day
		for _, m := range w.nodes {
			w.start(m)
		}
		if retained := w.nodes[0].set.Retained(); retained == 0 != comesBack {
			t.Errorf("after %d days there are %d records", days, retained)
		}
		away.side = 0
		w.until(2000, "all have the same", w.same)
		if away.blocks(7) != comesBack {
			t.Errorf("after %d days, blocked is %v", days, !comesBack)
		}
	}
}

func TestANodeWaitsOnlyBrieflyForPeersThatAreSilentOrStartingToo(t *testing.T) {
	w := newWorld(t, 1, 3)
	m := w.nodes[0]
	if !m.CaughtUp() {
		t.Error("three nodes that start together wait for each other")
	}
	m.side = 1
	w.start(m)
	if took := w.until(catchUpIdleTime+2*Tick, "it goes on alone", m.CaughtUp); took < catchUpIdleTime {
		t.Errorf("it waited only %d ms", took)
	}
	w.write(w.nodes[1], block(7))
	w.run(pushTimeout + Tick)
	m.side, w.delay = 0, 100
	w.until(1000, "it sees that it lacks something", func() bool { return !m.CaughtUp() })
	w.until(1000, "it has caught up again", m.CaughtUp)
	if !m.blocks(7) {
		t.Error("it is caught up without the block")
	}
}

func FuzzAnyPacketLeavesOnlyValidRecords(f *testing.F) {
	largest := Record{Key: 1<<64 - 1, Stamp: maxTime - 1, Ends: maxTime - 1, Scope: 1<<32 - 1, Limit: string(make([]byte, maxNameBytes)), Address: string(make([]byte, MaxAddressBytes)), Note: string(make([]byte, MaxNoteBytes))}
	largest.Unit = largest.Limit
	for i := range policy.MaxAmounts {
		largest.Allowed.Amounts = append(largest.Allowed.Amounts, policy.Amount{Units: policy.MaxUnits, Period: time.Duration(i+1) * time.Hour})
	}
	b := (&packet{kind: kindRecords, number: 1<<64 - 1}).bytes()
	largest.code(writer(b))
	if p, ok := parse(b.Bytes()); !ok || !reflect.DeepEqual(p.records, []Record{largest}) {
		f.Fatalf("the largest record, of %d bytes, came back as %+v", b.Len(), p.records)
	}
	f.Add(b.Bytes())
	for k := range Kinds {
		f.Add((&packet{kind: k, number: 1<<64 - 1, retained: 3, sums: [fanout]uint64{1, 2}}).bytes().Bytes())
		f.Add((&packet{kind: k, retained: 3, sums: [fanout]uint64{1, 2}}).bytes().Bytes())
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		n := NewNode(Config{Send: func(string, []byte) {}, Changed: func(*Record) {}}, &Set{}, Time{})
		n.Receive(Time{}, "peer", b)
		for r := range n.set.From(0) {
			if !r.Valid() {
				t.Errorf("took %+v", r)
			}
		}
	})
}
