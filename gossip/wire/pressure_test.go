package wire

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

var somePressures = []ledger.Pressure{
	{Section: 0, Repeats: []allocator.Rate{0, 333_000_000}},
	{Section: 1, Refusing: true},
	{Section: 4, Repeats: []allocator.Rate{1000, 0}, Tenants: 2, Refusing: true},
}

func TestPressureComesAndGoesInEveryFormOfARow(t *testing.T) {
	for kind, budgets := range map[Kind]int{KindRow: 5, KindDelta: 200, KindCopy: 5} {
		from, to, ep := pairOf(t, 6)
		receiver, r := newMerger(to), manySections(6, budgets)
		for i, want := range [][]ledger.Pressure{nil, nil, somePressures, somePressures[1:], nil} {
			r = next(r, rand.New(rand.NewPCG(1, 1)), 0)
			r.Pressures = want
			packet, extra, _ := from.enc.Row(r, ep) // with 200 budgets, the first row is too large for a datagram
			if kind == KindCopy {
				if err := from.enc.StartCopies(r, ep); err != nil {
					t.Fatal(err)
				}
				packet = from.enc.Copy(2)
			}
			if want != nil {
				packet = later(t, packet, laterFields...)
			}
			for _, p := range append(extra, packet) {
				if err := receiver.take(p); err != nil {
					t.Fatalf("%v %d: %v", kind, i, err)
				}
			}
			if h, _ := Peek(packet); i > 0 && h.Kind != kind {
				t.Errorf("row %d is a %v, want a %v", i, h.Kind, kind)
			}
			if got := receiver.newest.Pressures; !slices.EqualFunc(got, want, ledger.Pressure.Equal) {
				t.Errorf("%v %d: got %v, want %v", kind, i, got, want)
			}
		}
	}
}

// Any pressure field that decodes can be encoded again, as a push/pull state requires.
func FuzzPressure(f *testing.F) {
	for _, seed := range [][]byte{{4}, {0}, {1, 5}, {1, 5, 6, 7, 0, 0, 3}, {2, 0}, {44}, {0xff}} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		row, again := manySections(6, 5), manySections(6, 5)
		if readPressures(row, b) != nil {
			return
		}
		var e Encoder
		if err := e.putPressures(row); err != nil {
			t.Fatal(err)
		}
		if err := readPressures(again, e.pressure); err != nil || !slices.EqualFunc(again.Pressures, row.Pressures, ledger.Pressure.Equal) {
			t.Fatalf("got %v, %v; want %v", again.Pressures, err, row.Pressures)
		}
	})
}
