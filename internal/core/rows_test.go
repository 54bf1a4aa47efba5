package core

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/model/epoch"
)

// Copies of two intervals from package rows, in ticks: between full rows, and between an idle
// node's rows.
const fullEvery, quietEvery = 12, 5

// testNetwork delivers packets between cores at the end of each tick.
type testNetwork struct {
	lossy bool // whether the outboxes report all peers as lossy
	t     *testing.T
	doc   func() *epoch.Document
	alter []func(*Config)
	now   int64
	boxes []*testNode
	log   [][]byte // the packets for node 0
	lost  func(from, to int, kind wire.Kind) bool
}

// testNode is one core with its fake outbox.
type testNode struct {
	p        *testNetwork
	index    int
	core     *Core
	sent     []sentPacket
	kinds    map[wire.Kind]int
	drops    map[string]int
	relayed  int // rows that were offered for relay
	saves    int
	saved    uint64 // the version on disk
	stored   ledger.Stored
	received bool   // a packet has been delivered since the field was last reset
	full     bool   // the disk fails
	sending  func() // called as a packet leaves; may be nil
}

type sentPacket struct {
	to     int
	packet []byte
}

func newTestNetwork(t *testing.T, doc func() *epoch.Document, alter ...func(*Config)) *testNetwork {
	p := &testNetwork{t: t, doc: doc, alter: alter}
	for i := range doc().Nodes {
		p.boxes = append(p.boxes, &testNode{p: p, index: i})
		p.boxes[i].start(uint64(i)+1, true)
	}
	p.now = (3200 * time.Millisecond).Nanoseconds()
	return p
}

func (b *testNode) name() string { return fmt.Sprintf("n%03d", b.index) }

func (b *testNode) start(inc uint64, bootstrap bool) {
	b.p.t.Helper()
	b.kinds, b.drops = map[wire.Kind]int{}, map[string]int{}
	dir, doc := ledger.NewDirectory(), b.p.doc()
	e, err := epoch.Root(doc, dir)
	if err != nil {
		b.p.t.Fatal(err)
	}
	doc.Canonical()
	cfg := Config{
		Self: b.name(), Inc: inc, Tick: testTick, GapMin: 40 * time.Millisecond, Term: 3 * time.Second, Live: 3 * time.Second,
		EpsPPM: 10_000, Guard: 25 * time.Millisecond, Bootstrap: bootstrap, CountDrop: func(reason string) { b.drops[reason]++ },
		NewIncarnation: func(floor uint64) (uint64, error) { return floor + 1, nil },
	}
	for _, alter := range b.p.alter {
		alter(&cfg)
	}
	b.core, err = New(cfg, b, dir, e, doc, b.p.now)
	if err != nil {
		b.p.t.Fatal(err)
	}
}

func (b *testNode) put(to int, packet []byte) {
	if b.sending != nil {
		b.sending()
	}
	if h, err := wire.Peek(packet); err == nil {
		b.kinds[h.Kind]++
	}
	b.sent = append(b.sent, sentPacket{to, append([]byte(nil), packet...)})
}

func (b *testNode) Publish(packet []byte, _ bool) {
	b.relayed++
	b.Spread(packet)
}

func (b *testNode) PublishEach(_ bool, packet func(name string, lossy bool) []byte) {
	for i, to := range b.p.boxes {
		if i != b.index {
			if p := packet(to.name(), b.p.lossy); p != nil {
				b.put(i, p)
			}
		}
	}
}

func (b *testNode) Lossy() bool { return b.p.lossy }

func (b *testNode) Spread(packet []byte) {
	for i := range b.p.boxes {
		if i != b.index {
			b.put(i, packet)
		}
	}
}

func (b *testNode) SendTo(name string, packet []byte) error {
	for i, to := range b.p.boxes {
		if to.name() == name {
			b.put(i, packet)
		}
	}
	return nil
}

func (b *testNode) Save(s ledger.Stored) error {
	if b.full {
		return errors.New("disk full")
	}
	b.stored = s
	b.saves, b.saved = b.saves+1, b.core.Ledger().StoredVersion()
	return nil
}

// ticks runs the given number of ticks. In each, all nodes publish and the packets are delivered.
func (p *testNetwork) ticks(times int) {
	for range times {
		p.now += testTick.Nanoseconds()
		for _, b := range p.boxes {
			b.core.pass(p.now, uint64(p.now/1e6), true)
		}
		p.deliver()
	}
}

func (p *testNetwork) deliver() {
	for i, b := range p.boxes {
		letters := b.sent
		b.sent = nil
		for _, l := range letters {
			if l.to == 0 {
				p.log = append(p.log, l.packet)
			}
			if h, _ := wire.Peek(l.packet); p.lost == nil || !p.lost(i, l.to, h.Kind) {
				p.boxes[l.to].core.Receive(p.now+1, b.name(), l.packet)
				p.boxes[l.to].received = true
			}
		}
	}
}

func (p *testNetwork) demand(node, budget int, rate allocator.Rate) {
	p.boxes[node].core.rows.Wake(p.now) // a change in the meters would do this
	p.boxes[node].core.Ledger().SetDemand(budget, []allocator.Rate{rate * allocator.Unit, 0})
}

// jump is demand for a change that is large enough to go to all peers at once.
func (p *testNetwork) jump(node, budget int, rate allocator.Rate) {
	p.demand(node, budget, rate)
	p.boxes[node].core.node.Urgent = true
}

func (p *testNetwork) clear() {
	for _, b := range p.boxes {
		clear(b.kinds)
		clear(b.drops)
	}
}

func documentWith(nodes, budgets int) func() *epoch.Document {
	return func() *epoch.Document {
		d := largeCluster(nodes, 2)
		one := d.Budgets[0]
		d.Budgets = nil
		for i := range budgets {
			one.Name = fmt.Sprintf("budget-%03d", i)
			d.Budgets = append(d.Budgets, one)
		}
		return d
	}
}

func TestAnIdleNodeSendsEveryFifthRowAndEveryRowWhileItHasLoans(t *testing.T) {
	t.Parallel()
	const nodes = 6
	rows := func(p *testNetwork, index int) int {
		p.clear()
		p.ticks(fullEvery)
		return p.boxes[index].kinds[wire.KindRow]
	}
	p := newTestNetwork(t, documentWith(nodes, 1))
	p.ticks(40)
	if got, maxRate := rows(p, 0), (nodes-1)*(1+fullEvery/quietEvery); got < maxRate-(nodes-1) || got > maxRate {
		t.Errorf("an idle node sends %d rows in %d ticks, want one to each peer every %d", got, fullEvery, quietEvery)
	}
	for i := range nodes {
		for j := range nodes {
			if i != j && (!p.boxes[i].core.Ledger().Live(p.now+1, ledger.NodeID(j)) || !p.boxes[i].core.Agrees(p.now, ledger.NodeID(j))) {
				t.Errorf("node %d does not see node %d live and agreeing", i, j)
			}
		}
	}
	all := (nodes - 1) * fullEvery
	p.lossy = true
	if got := rows(p, 0); got != all {
		t.Errorf("%d rows where they get lost, want all %d", got, all)
	}
	p.lossy = false
	p.demand(5, 0, 2000)
	p.ticks(3)
	for _, index := range []int{0, 5} { // a lender and the borrower
		if got := rows(p, index); got < all {
			t.Errorf("node %d sends %d rows while it trades, want all %d", index, got, all)
		}
	}
	p.demand(5, 0, 0)
	p.ticks(40)
	if got := rows(p, 5); got > all/4 {
		t.Errorf("%d rows after the trade, want a fifth of %d", got, all)
	}
	reborn := p.boxes[3]
	reborn.start(1<<40, false)
	p.ticks(3)
	if got := rows(p, 0); got < fullEvery {
		t.Errorf("%d rows while a peer waits for proof, want one to it each tick", got)
	}
	p.ticks(60)
	if got := rows(p, 0); got > all/4 {
		t.Errorf("%d rows after the proof, want a fifth of %d", got, all)
	}
	before := p.boxes[0].kinds[wire.KindRow]
	p.boxes[0].core.Leave(p.now+1, uint64(p.now/1e6))
	if got := p.boxes[0].kinds[wire.KindRow] - before; got != nodes-1 {
		t.Errorf("%d rows as it leaves, want one to everybody at once", got)
	}
}

// If a node's row changes slightly at every tick, some peers get the change at the next tick, and
// all peers get it within five ticks.
func TestANodeWithoutLoansSendsEachChangedRowToAFifthOfItsPeers(t *testing.T) {
	t.Parallel()
	const nodes = 6
	p := newTestNetwork(t, documentWith(nodes, 1))
	p.ticks(40)
	p.clear()
	for i := range fullEvery {
		p.boxes[0].core.rows.Wake(p.now) // simulate a change in its meters
		before := p.boxes[0].kinds[wire.KindRow]
		p.ticks(1)
		if p.boxes[0].kinds[wire.KindRow] == before {
			t.Errorf("tick %d: no row", i)
		}
	}
	if got, want := p.boxes[0].kinds[wire.KindRow], fullEvery-1+nodes-1; got != want {
		t.Errorf("%d rows in %d ticks, want %d: one each tick, and one time to all", got, fullEvery, want)
	}
}

func TestALostDeltaIsRepairedByOneRequest(t *testing.T) {
	t.Parallel()
	p := newTestNetwork(t, documentWith(4, 300))
	p.ticks(12)
	p.clear()
	spread := func(step int) {
		for k := range 60 {
			p.jump(1, (step*60+k)%300, allocator.Rate(10+step))
		}
	}
	cut := true
	p.lost = func(from, to int, kind wire.Kind) bool { return cut && from == 1 && to == 2 && kind == wire.KindDelta }
	for step := range 3 { // more changes than fit in one delta
		spread(step)
		p.ticks(1)
	}
	cut = false
	spread(3)
	p.ticks(1)
	asker, asked := p.boxes[2], p.boxes[1]
	if asker.drops["lost_base"] != 1 || asker.kinds[wire.KindRowWanted] != 1 {
		t.Fatalf("drops %v, asked %d times: the test setup is ineffective", asker.drops, asker.kinds[wire.KindRowWanted])
	}
	p.deliver() // the request
	p.deliver() // the response
	row, there := asker.core.Ledger().PeerRow(1), asked.core.rows.Last()
	if row.Seq != there.Seq {
		t.Fatalf("row %d after the repair, want %d", row.Seq, there.Seq)
	}
	for i := range row.Sections {
		if !slices.Equal(row.Sections[i].Demand, there.Sections[i].Demand) {
			t.Fatalf("section %d: %v, want %v", i, row.Sections[i], there.Sections[i])
		}
	}
}

func TestADeltaThatOvertakesItsBaseIsHeldBack(t *testing.T) {
	t.Parallel()
	p := newTestNetwork(t, documentWith(4, 300))
	p.ticks(12)
	p.jump(1, 0, 0) // gives all peers the newest row
	p.ticks(1)
	var late [][]byte
	take := func() []byte { // no time passes, so the row has no spare bandwidth in which to repeat older changes
		for k := range 60 {
			p.jump(1, (len(late)*60+k)%300, 50)
		}
		b := p.boxes[1]
		b.core.publish(p.now, uint64(p.now/1e6), false)
		packet := b.sent[0].packet
		b.sent = nil
		return packet
	}
	late = append(late, take())
	late = append(late, take())
	to := p.boxes[2].core
	to.Receive(p.now, "n001", late[1])
	if p.boxes[2].drops["lost_base"] != 1 {
		t.Fatal("nothing is held back: the test setup is ineffective")
	}
	to.Receive(p.now, "n001", late[0])
	if got, want := to.Ledger().PeerRow(1).Seq, p.boxes[1].core.rows.Last().Seq; got != want {
		t.Errorf("row %d, want %d", got, want)
	}
}

func TestPushPullSendsFullRowsInsteadOfDeltas(t *testing.T) {
	t.Parallel()
	p := newTestNetwork(t, documentWith(4, 300))
	p.ticks(12)
	newcomer := p.boxes[3]
	newcomer.start(1<<40, false)
	newcomer.core.ReceiveState(p.now, "n000", p.boxes[0].core.State())
	for i := range 3 {
		if newcomer.core.Ledger().PeerRow(ledger.NodeID(i)) == nil {
			t.Errorf("no row of node %d in the state; dropped %v", i, newcomer.drops)
		}
	}
}

func TestChangesOfManyBudgetsDoNotSaveTheStateEachTick(t *testing.T) {
	t.Parallel()
	p := newTestNetwork(t, documentWith(4, 300))
	p.ticks(12)
	before, listed := 0, 0
	for _, b := range p.boxes {
		before += b.saves
	}
	for step := range 20 {
		for node := range p.boxes {
			for k := range 15 {
				p.demand(node, (step*61+k*20)%300, allocator.Rate(100+(step*7+node*31+k)%1500))
			}
		}
		p.ticks(1)
		for _, s := range p.boxes[0].core.rows.Last().Sections {
			listed += len(s.Loans)
		}
	}
	after := 0
	for _, b := range p.boxes {
		after += b.saves
	}
	if listed == 0 {
		t.Fatal("nothing is lent: the test setup is ineffective")
	}
	if n := after - before; n > 3*len(p.boxes) {
		t.Errorf("%d writes in 20 ticks of %d nodes, want at most one for each name that is lent to", n, len(p.boxes))
	}
}

const testTick = 200 * time.Millisecond
