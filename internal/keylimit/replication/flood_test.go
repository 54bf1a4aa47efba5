package replication_test

import (
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestBehindACongestedLinkANewKeyGetsAFractionOfItsLimitLocally(t *testing.T) {
	n, b, _ := trio(t)
	n.divideEvenly()
	known, fresh := n.key("b", "c", hourly(30)), n.key("b", "c", hourly(30))
	n.request(known, 1)
	b.respond(grant(1, 29))
	b.congest(384)
	equal(t, "admitted", n.burst(fresh), 10)
	n.correct(fresh, -2, count.AnyShard)
	equal(t, "counted after a refund", n.used(fresh), 8)
	equal(t, "a probe", n.probe(fresh, 1).Verdict, replication.Unknown())
	equal(t, "a strict key", n.request(n.key("b", "c", strict(hourly(30))), 1).Verdict, replication.Unanswered())
	equal(t, "cached keys", n.Stats().RemoteKeys, 1)

	billed := n.key("b", "c", monthly(30))
	n.CorrectCurrent(n.now, billed.costing(-1), n.request(billed, 3).Tag)
	equal(t, "counted after a monthly refund", n.used(billed), 2)

	is(t, "a request beyond the fraction", n.request(fresh, 5), waiting)
	is(t, "a key that was in use", n.request(known, 1), waiting)
	closed := n.key("b", "c", hourly(30))
	b.send(wire.Closure{ID: closed.ID, For: time.Hour, PastHalf: true})
	is(t, "a key that is past half", n.request(closed, 1), waiting)
	n.correct(n.key("b", "c", strict(hourly(30))), 2, ownersTag)
	equal(t, "cached keys, with that of a strict debt", n.Stats().RemoteKeys, 4)

	b.drain()
	n.run(heartbeat)
	equal(t, "the owner has the local count", slices.ContainsFunc(all[plainCopy](b), func(c plainCopy) bool { return c.ID == fresh.ID }), true)
}

func TestAFloodOfNewKeysLeavesTheCacheBoundedAndSpentKeysInIt(t *testing.T) {
	const cached = 1 << 16
	n, b, _ := trio(t, far, withoutProtocol)
	n.divideEvenly()
	slot := table.First(table.SlotOf(n.key("b", "c", count.Rule{}).ID))
	newKey := func(rule count.Rule) key { return key{slot | n.random.Uint64()/table.Slots | 1, rule} }
	fill := func(keys int) {
		for range keys - n.Stats().RemoteKeys {
			n.Correct(n.now, newKey(strict(hourly(90))).costing(0), ownersTag) // caches the key without a message
		}
	}
	fill(cached)
	fresh, spent := newKey(hourly(90)), newKey(hourly(90))
	n.request(fresh, 30)
	equal(t, "the lease of a key beyond the cache", b.respond(grant(0, 60)).Spare, 0)
	n.request(spent, 30)
	b.respond(grant(0, 0))
	n.run(5 * tick)
	between(t, "cached keys", n.Stats().RemoteKeys, cached, cached+1)
	is(t, "a request for the spent key", n.request(spent, 1), refused)

	fill(cached * 7 / 4)
	local := newKey(hourly(90))
	n.request(local, 30)
	equal(t, "counted locally", n.used(local), 30)
	is(t, "a request beyond the fraction, while the cache has room", n.request(local, 1), admitted)
	equal(t, "a request of a class waits", n.requestIn(newKey(slowBucket()), low, 1, mayQueue).waited, true)
	fill(2 * cached)
	local = newKey(hourly(90))
	is(t, "a request within the fraction", n.request(local, 30), admitted)
	is(t, "a request beyond the fraction", n.request(local, 1), refused)
	is(t, "a new bucket", n.request(newKey(bucket(30, time.Second)), 1), admitted)
	equal(t, "cached keys at the most", n.Stats().RemoteKeys, 2*cached)
}

func TestCopiesGiveWayToOtherMessagesOnACrowdedLink(t *testing.T) {
	for packets, delayed := range map[int]bool{127: false, 128: true} {
		n, b, c := trio(t)
		b.congest(packets)
		n.request(n.key("a", "c", hourly(9)), 1)
		n.run(heartbeat)
		equal(t, "delayed", !has[plainCopy](c), delayed)
		equal(t, "reported as copied", n.Copied(), !delayed)
		b.disconnect()
		n.run(2 * untilSilent)
		one[plainCopy](c)
	}
}

func TestAFullLinkDropsMessagesAndRefundsTheGrantsAmongThem(t *testing.T) {
	n, b, _ := trio(t)
	k := n.key("a", "c", monthly(9))
	b.congest(512)
	b.post(k.needing(2, 0))
	b.send(command(wire.Take, k.part(3)))
	b.drain()
	none[wire.TokenResponse](b)
	none[wire.Result](b)
	equal(t, "used", n.used(k), 0)
}
