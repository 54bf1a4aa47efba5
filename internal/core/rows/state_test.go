package rows

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/core/local"
)

func TestAStateThatIsTooLargeKeepsTheOwnRow(t *testing.T) {
	x := Exchange{node: &local.Node{ID: 90, CountDrop: func(string) {}}, packets: map[ledger.NodeID][]byte{}}
	for id := range ledger.NodeID(100) {
		x.packets[id] = bytes.Repeat([]byte{byte(id)}, 14_000) // a row of 1,000 budgets
	}
	state := x.State()
	own, _ := wire.AppendState(nil, x.packets[90])
	if len(state) > 1<<20 || len(state) < 1<<20-15_000 || !bytes.HasPrefix(state, own) {
		t.Errorf("a state of %d bytes, want just under 1 MiB with the own row first", len(state))
	}
}

func TestAnEarlyDeltaIsHandedOutOnce(t *testing.T) {
	x := Exchange{early: map[ledger.NodeID]earlyDelta{0: {inc: 1, base: 5, seq: 6, packet: []byte{1}}}}
	if x.Unblocked(&ledger.Row{Inc: 1, Seq: 4}) != nil || x.Unblocked(&ledger.Row{Inc: 1, Seq: 5}) == nil || len(x.early) != 0 {
		t.Error("want the delta when its base arrives, and nothing kept after that")
	}
}

func TestAnEarlyDeltaOutlastsARowOfThePreviousIncarnation(t *testing.T) {
	x := Exchange{early: map[ledger.NodeID]earlyDelta{0: {inc: 2, base: 5, seq: 6, packet: []byte{1}}}}
	if x.Unblocked(&ledger.Row{Inc: 1, Seq: 9}) != nil || x.Unblocked(&ledger.Row{Inc: 2, Seq: 5}) == nil {
		t.Error("want the delta only when the base of its own incarnation arrives")
	}
}

// knownEpochs is an [Epochs] that has only the first epoch.
type knownEpochs struct{ first *ledger.Epoch }

func (k knownEpochs) Epoch(id ledger.EpochID) *ledger.Epoch {
	if id == k.first.ID {
		return k.first
	}
	return nil
}

func (knownEpochs) Refuses(int64, ledger.EpochID) bool { return false }

func TestOnlyTheRowsOfTheNewestUnknownEpochAreHeldUntilItArrives(t *testing.T) {
	dir := ledger.NewDirectory()
	epochOf := func(version uint64) *ledger.Epoch {
		return &ledger.Epoch{ID: ledger.EpochID{Version: version, Hash: 7}, Root: 7, Roster: []ledger.Member{{ID: dir.Intern("a"), Weight: 1}}}
	}
	encoder := wire.NewEncoder(7, dir, wire.NewVectors())
	rowUnder := func(version uint64) []byte {
		e := epochOf(version)
		packet, err := encoder.Whole(&ledger.Row{Inc: 1, Seq: 1, Term: time.Second, Epoch: e.ID}, e)
		if err != nil {
			t.Fatal(err)
		}
		return slices.Clone(packet)
	}
	x := Exchange{epochs: knownEpochs{epochOf(1)}}
	held := func(version uint64) int { return len(x.TakeHeld(epochOf(version).ID)) }

	x.HoldIfEarly(rowUnder(1))
	x.HoldIfEarly(encoder.LineageWanted())
	if n := held(1) + len(x.TakeHeld(ledger.EpochID{})); n > 0 {
		t.Errorf("%d packets are held that need no epoch", n)
	}
	for _, version := range []uint64{2, 3, 2, 3} {
		x.HoldIfEarly(rowUnder(version))
	}
	if older, newest, again := held(2), held(3), held(3); older != 0 || newest != 2 || again != 0 {
		t.Errorf("got %d rows of the older epoch, %d of the newest, and then %d again", older, newest, again)
	}
	for range wire.MaxNodes + 1 {
		x.HoldIfEarly(rowUnder(4))
	}
	if got := held(4); got != wire.MaxNodes {
		t.Errorf("%d rows are held, want at most one for each possible node", got)
	}
}
