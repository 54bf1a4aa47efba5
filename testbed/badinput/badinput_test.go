package badinput

import (
	"math/rand/v2"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/sim/rig"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.Cleanup(rig.BuildSubak()))
}

func TestInvalidPacketsNeverDecode(t *testing.T) {
	dir := ledger.NewDirectory()
	const root = uint64(0x1234_5678_9abc_def0)
	enc := wire.NewEncoder(root, dir, wire.NewVectors())
	real := [][]byte{enc.EpochWanted(ledger.EpochID{Version: 3, Hash: 9}), enc.VectorWanted(77), enc.RowWanted(5, 6), enc.LineageWanted()}
	dec := wire.NewDecoder(root, dir, wire.NewVectors(), func(ledger.EpochID) *ledger.Epoch { return nil })
	for _, b := range real {
		if _, err := dec.Decode(b); err != nil {
			t.Fatalf("a real packet is refused: %v", err)
		}
	}
	rng := rand.New(rand.NewPCG(1, 2))
	reasons, ours, others := map[wire.Reason]int{}, 0, 0
	for range 20_000 {
		b, corrupted := invalidPacket(rng, real, wire.RootTag(root))
		m, err := dec.Decode(b)
		if err == nil && m.Kind != wire.KindUnknown {
			t.Fatalf("%x (spoilt %v) was taken as %v", b, corrupted, m.Kind)
		}
		reasons[wire.ReasonOf(err)]++
		if corrupted {
			ours++
		} else {
			others++
		}
	}
	if len(reasons) < 5 || ours < 1000 || others < 1000 || reasons[wire.ReasonForeignRoot] > 0 {
		t.Errorf("little variety: %v, %d spoilt of %d", reasons, ours, others)
	}
}

func TestTheSeedDeterminesTheNoise(t *testing.T) {
	o := newOutsider(localHost{}, "testbed")
	text := func(seed uint64) string {
		rng := rand.New(rand.NewPCG(seed, 0))
		var b strings.Builder
		for range 50 {
			b.Write(o.noise(rng, 1400))
			n, _ := invalidPacket(rng, nil, 1)
			b.Write(n)
		}
		return b.String()
	}
	if one, again := text(3), text(3); one != again || one == text(4) {
		t.Error("the bytes do not depend on the seed alone")
	}
}
