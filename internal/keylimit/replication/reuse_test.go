package replication_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestAReleasedCallIsNoLongerUsed(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("b", "c", hourly(9))
	n.submit(command(wire.Take, k.part(1)))
	b.execute(true, granted)
	r := n.submit(command(wire.Take, k.part(1)))
	equal(t, "released while it waits", n.Release(&r.call), false)
	n.run(20 * time.Millisecond) // a tick removes the first call, and so moves the second
	b.execute(true, granted)
	equal(t, "released after its result", n.Release(&r.call), true)

	r.call = replication.Call{Command: command(wire.Take, k.part(5)), Done: func(*wire.Result) { t.Error("a released call has ended") }}
	n.run(3 * time.Second)
	none[wire.Command](b)
}

func TestACallWhoseLateResultMustBeUndoneIsNotReleased(t *testing.T) {
	n, b, _ := trio(t)
	r := n.submit(command(wire.Take, n.key("b", "c", hourly(9)).part(2)))
	n.AbandonCall(n.now, &r.call)
	equal(t, "released", n.Release(&r.call), false)
	b.execute(true, granted)
	n.flush()
	equal(t, "the cost that is undone", one[wire.Command](b).Parts[0].Cost, 2)
}

func TestAResultOutlastsTheNextOne(t *testing.T) {
	n, b, _ := trio(t)
	for _, owner := range []string{"a", "b"} {
		k := n.key(owner, "c", hourly(9))
		var replies []*reply
		for left := int64(8); left > 6; left-- {
			replies = append(replies, n.submit(command(wire.Take, k.part(1))))
			if owner == "b" {
				b.execute(true, wire.PartResult{OK: true, Remaining: left})
			}
		}
		equal(t, "the remaining units at "+owner, [2]int64{replies[0].Parts[0].Remaining, replies[1].Parts[0].Remaining}, [2]int64{8, 7})
	}
}

func TestARelayedCommandOutlastsTheNextOne(t *testing.T) {
	n, b, c := trio(t)
	relayed, own := command(wire.Take, n.key("c", "a", hourly(9)).part(1)), command(wire.Take, n.key("a", "c", hourly(9)).part(1))
	relayed.Number, own.Number = 77, 78
	b.send(relayed, own)
	equal(t, "the first result", one[wire.Result](b).Number, 78)
	c.execute(true, granted)
	equal(t, "the second result", one[wire.Result](b).Number, 77)
}
