package share

import (
	"testing"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/core/demand"
)

func FuzzTraffic(f *testing.F) {
	f.Add([]byte{0, 1, 2, 64, 0x80, 1, 3}, uint64(64))
	f.Add([]byte{64, 1}, uint64(64))
	f.Fuzz(func(t *testing.T, part []byte, place uint64) {
		got, ok := findTraffic(part, place)
		if min(got.Admitted, got.Refused) < 0 || max(got.Admitted, got.Refused) > ledger.MaxRate || ok && len(part) < 3 || !ok && got != (demand.Traffic{}) {
			t.Errorf("%x is read as %+v, %v", part, got, ok)
		}
	})
}
