package replication_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/table"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

func TestAnInvoiceTakesTheHighestCopyOfEachShardInAnyOrder(t *testing.T) {
	shards := []replication.MonthShard{
		{ID: 1, Tag: 2, Used: 5}, {ID: 1, Tag: 2, Used: 9}, {ID: 1, Tag: 3, Used: 1}, {ID: 1, Tag: 3, Used: 2},
		{ID: 1, Tag: 4, Used: 100}, {ID: 1, Tag: 4, Used: 20, Net: true}, {ID: 1, Tag: 4, Used: 30, Net: true},
		{ID: 3, Tag: 2, Used: 1}, {ID: 3, Tag: 3, Used: 4},
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 20 {
		random.Shuffle(len(shards), func(i, j int) { shards[i], shards[j] = shards[j], shards[i] })
		equal(t, "billed", fmt.Sprint(replication.SumMonth(shards)), "map[1:37 3:0]")
	}
}

func TestOnlyAStrictMonthHasABillAndDoubtfulUnits(t *testing.T) {
	for _, rule := range []count.Rule{strict(hourly(99)), monthly(99), hourly(99)} {
		n, b, c := trio(t)
		k := n.key("b", "c", rule)
		b.mute = true
		n.request(k, 1)
		n.run(untilSilent)
		c.respond(grant(1, 50))
		equal(t, "shards", n.Stats().Shards+n.Stats().StrictShards, 0)
		none[wire.Adjustment](c)
	}
}

// Another owner may be raising the same refund shard, and the smaller refund would be lost.
func TestAStrictRefundAtANewOwnerIsRecordedAsDoubtful(t *testing.T) {
	for after, shards := range map[time.Duration]int{0: 3, untilDead: 2} {
		n, b, c := trio(t)
		k := n.key("b", "a", strict(monthly(99)))
		b.send(strictCopy(k.shard(ownersTag, 20)))
		b.become(wire.Guest)
		n.run(after)
		c.send(k.returning(5, ownersTag))
		equal(t, "strict shards", n.Stats().StrictShards, shards)
	}
}

func TestLastMonthsKeysDoNotKeepAFullTableFromCountingThisMonths(t *testing.T) {
	n, k, end := billing(t, monthly(7))
	n.skip(10*day + time.Minute)
	n.beginNextMonth(end)
	n.setTableSize(len(n.disk()))
	fresh := k.beside(1, hourly(9))
	n.request(fresh, 1)
	equal(t, "used", n.used(fresh), 1)
	equal(t, "last month is flagged", n.flags(thisMonth)&replication.MonthTableFull != 0, true)
}

func TestTheFlagsOfAMonthAreReplicatedOnce(t *testing.T) {
	n := settled(t, []string{"a", "b"})
	n.setMonths(time.Second)
	n.run(3 * time.Second)
	equal(t, "flags", n.flags(thisMonth), replication.MonthArchived)
	equal(t, "copies", len(all[plainCopy](n.peer("b"))), 1)
}

func TestTheTotalsOfTwoProcessesAddUp(t *testing.T) {
	n := newNode(t, "a")
	n.config.Slots = table.Slots
	var saved []replication.Saved
	charged, _ := replication.TotalIDs(1)
	for range 2 {
		n.restartFrom(saved)
		n.setMonths(day)
		n.AddToTotal(n.now, &count.Rule{Limit: 9, Burst: 1, Period: month, WindowLeft: day}, 5)
		saved = n.Export(n.now, table.SlotOf(charged), nil)
	}
	equal(t, "the total", n.billed(thisMonth, key{ID: charged}), 10)
}

func TestAnExportWaitsForAnEarlyCorrectionOfAStrictBill(t *testing.T) {
	n, _, _ := trio(t)
	n.setMonths(10 * day)
	k := n.key("a", "b", strict(monthly(99)))
	m, _ := earlySettlement(k, 4)
	n.submit(m)
	n.correct(k, 10, ownersTag)
	n.run(tick)
	equal(t, "waits", n.UnreportedSince() < n.now, true)
	n.peer("b").send(plainCopy(k.shard(ownersTag, 10)))
	n.run(untilStable)
	equal(t, "flags, since no copy has raised the bill", n.flags(thisMonth), 0)
}

func TestTooManyEarlyCorrectionsFlagTheirMonthAtOnce(t *testing.T) {
	n, _, _ := trio(t)
	n.setMonths(10 * day)
	m, _ := earlySettlement(n.key("a", "b", monthly(99)), 4)
	for range 4096 {
		n.Submit(n.now, &replication.Call{Command: m, Done: func(*wire.Result) {}})
	}
	equal(t, "flags", n.flags(thisMonth), 0)
	n.submit(m)
	equal(t, "flags after one more", n.flags(thisMonth), replication.MonthLostRefund)
}
