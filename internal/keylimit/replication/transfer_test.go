package replication_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// withStrictCounts returns a cluster whose node has so many strict counts. Its peers have not been sent them.
func withStrictCounts(t *testing.T, keys int) (n *node, b, c *peer) {
	n, b, c = trio(t)
	for i := range keys {
		k := key{table.First(i%testSlots) | n.random.Uint64()/table.Slots | 1, strict(hourly(9))}
		n.Restore(n.now, replication.Saved{Copy: k.shard(2, 1), Strict: true})
	}
	return n, b, c
}

func (p *peer) wantCounts() {
	p.hello.WantsTransfer = true
	p.announce()
}

func TestARequestedTransferIsAnnouncedOnceAllCountsAreAcknowledged(t *testing.T) {
	for _, keys := range []int{3, 2000} {
		n, b, _ := withStrictCounts(t, keys)
		b.withholdsAcks = true
		b.wantCounts()
		n.run(heartbeat)
		equal(t, "done without acknowledgements", b.heard.TransferDone, false)
		b.drain()
		equal(t, "done", b.heard.TransferDone, true)
		equal(t, "the sender's weight and roster", fmt.Sprint(b.heard.TransferWeight, b.heard.TransferRoster), fmt.Sprint(wire.CaughtUp, b.hello.Roster))
		n.run(heartbeat)
		equal(t, "copies", len(all[strictCopy](b)), keys)
	}
}

func TestATransferIsNotAnnouncedBeforeItHasBegun(t *testing.T) {
	n, b, _ := withStrictCounts(t, 3)
	equal(t, "done without a request", b.heard.TransferDone, false)
	b.hello.Roster++
	b.wantCounts()
	none[strictCopy](b)
	b.hello.Roster--
	b.congest(384)
	b.announce()
	n.run(heartbeat)
	equal(t, "done behind a congested link", b.heard.TransferDone, false)
	b.drain()
	n.run(heartbeat)
	equal(t, "done", b.heard.TransferDone, true)
	equal(t, "copies", len(all[strictCopy](b)), 3)
}

func TestATransferIsRepeatedOnceItsSenderHasCaughtUp(t *testing.T) {
	n := starting(t, sentAll, sentNothing)
	b, c := n.peer("b"), n.peer("c")
	c.wantCounts()
	equal(t, "the first weight", c.heard.TransferWeight, wire.CatchingUp)
	b.send(strictCopy{ID: 1, Tag: 2, Used: 1, TTL: time.Hour})
	sentAll(c)
	c.announce()
	equal(t, "the second weight", c.heard.TransferWeight, wire.CaughtUp)
	one[strictCopy](c)
}

func TestAMemberIsSentAllStrictCountsWhenItMayHaveMissedSome(t *testing.T) {
	overflow := func(p *peer) {
		p.congest(512)
		p.n.correct(p.n.key("a", "c", strict(hourly(9))), 1, 2)
		p.drain()
	}
	type scenario struct {
		event  func(*peer)
		copies int
	}
	each(t, map[string]scenario{
		"it was dead": {func(p *peer) {
			p.die()
			p.reconnect()
		}, 3},
		"it has restarted":    {(*peer).restart, 3},
		"its link overflowed": {overflow, 4},
		"during its own request": {func(p *peer) {
			p.wantCounts()
			overflow(p)
		}, 3},
		"it was only silent": {func(p *peer) {
			p.silence()
			p.reconnect()
		}, 0},
		"it was no member": {func(p *peer) {
			p.n.setMembers("a", "c")
			p.n.setMembers("a", "b", "c")
		}, 3},
		"another one was none": {func(p *peer) {
			p.n.setMembers("a", "b")
			p.n.setMembers("a", "b", "c")
		}, 0},
		"it is no member": {func(p *peer) {
			p.n.setMembers("a", "c")
			p.restart()
		}, 0},
	}, func(t *testing.T, s scenario) {
		n, b, _ := withStrictCounts(t, 3)
		s.event(b)
		n.run(heartbeat)
		equal(t, "copies", len(all[strictCopy](b)), s.copies)
	})
}

func TestAStartingMemberSendsItsCountsOnlyOnRequest(t *testing.T) {
	n, b, c := withStrictCounts(t, 3)
	n.restartFrom(n.disk())
	c.wantCounts()
	n.run(time.Second)
	equal(t, "copies without and with a request", [2]int{len(all[strictCopy](b)), len(all[strictCopy](c))}, [2]int{0, 3})
	n.run(time.Second)
	equal(t, "copies later", len(all[strictCopy](b)), 3)
}

// If such a copy overtook the proposal at another voter, the round would fail.
func TestAnUnrequestedTransferOmitsOnlyAClaimThatItsReceiverIsBeingProposed(t *testing.T) {
	type scenario struct {
		requested, proposedBefore, raised bool
		copies                            int
	}
	each(t, map[string]scenario{
		"unrequested":                  {copies: 1},
		"requested":                    {requested: true, copies: 2},
		"the proposal was for another": {proposedBefore: true, copies: 2},
		"the shard has grown since":    {raised: true, copies: 2},
	}, func(t *testing.T, s scenario) {
		n, b, c, k := voted(t)
		c.send(strictCopy(k.shard(2, 5)))
		if s.proposedBefore {
			n.request(k, 2)
		}
		b.link = replication.NewLink(n.random.Uint64(), n.now)
		b.hello.WantsTransfer, b.inbox = s.requested, nil
		b.reconnectCongested()
		n.request(k, 2)
		n.request(k.beside(1, k.Rule), 1)
		if s.raised {
			c.send(strictCopy(k.shard(ownersTag, 6)))
		}
		b.drain()
		copies := slices.DeleteFunc(all[strictCopy](b), func(shard strictCopy) bool { return shard.ID != k.ID })
		equal(t, "copies", len(copies), s.copies)
	})
}

// reconnectCongested completes the handshake of a new process, whose link has no capacity for a transfer.
func (p *peer) reconnectCongested() {
	n := p.n
	p.withholdsAcks = true
	n.run(time.Millisecond)
	p.emit(p.link.Header(n.now, 0), encode(wire.Announcement()))
	n.flush()
	p.emit(p.link.Header(n.now, 0), encode(wire.Announcement()))
	n.flush()
	n.FillLink(p.name, 384)
	p.announce()
}

func TestAStoppingNodeWaitsForTheVotersThatNeedItsCounts(t *testing.T) {
	type scenario struct {
		event func(*node, *peer)
		wait  time.Duration
	}
	const usual = 160 * time.Millisecond
	each(t, map[string]scenario{
		"none does":          {func(*node, *peer) {}, usual},
		"one has just asked": {func(_ *node, b *peer) { b.wantCounts() }, 2*heartbeat + tick},
		"it asked long ago": {func(n *node, b *peer) {
			b.wantCounts()
			n.run(time.Second)
		}, usual},
		"one that is silent": {func(_ *node, b *peer) {
			b.withholdsAcks = true
			b.wantCounts()
			b.silence()
		}, usual},
		"one that is dead": {func(_ *node, b *peer) {
			b.wantCounts()
			b.die()
		}, usual},
		"one has a new roster": {func(_ *node, b *peer) {
			b.hello.Roster++
			b.announce()
		}, usual},
		"the node was removed": {func(n *node, _ *peer) { n.setMembers("b", "c") }, 6 * heartbeat},
		"and so was that peer": {func(n *node, b *peer) {
			n.setMembers("b")
			b.adopt("b")
		}, usual},
	}, func(t *testing.T, s scenario) {
		n, b, _ := withStrictCounts(t, 3)
		s.event(n, b)
		n.Leave()
		between(t, "the wait", n.until(time.Minute, n.Left), s.wait, s.wait+120*time.Millisecond)
	})
}
