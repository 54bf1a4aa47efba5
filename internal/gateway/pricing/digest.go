package pricing

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"
)

// Digest returns a hash that is equal for lists with the same prices, regardless of the layout of
// their files. Nodes of different versions compare digests, so the hash input must not change. A
// nil list has the digest 0.
func (l *List) Digest() uint64 {
	if l == nil {
		return 0
	}
	h := sha256.New()
	writePrices(h, "own", l.Own)
	if l.Table != nil {
		writePrices(h, "table", l.Table.prices)
	}
	if l.Default != nil {
		writePrices(h, "default", map[string]*Price{"": l.Default})
	}
	for _, name := range slices.Sorted(maps.Keys(l.Like)) {
		fmt.Fprintf(h, "like %q %q\n", name, l.Like[name])
	}
	fmt.Fprintf(h, "providers %q\n", l.Providers)
	return binary.BigEndian.Uint64(h.Sum(nil))
}

func writePrices(w io.Writer, source string, prices map[string]*Price) {
	for _, name := range slices.Sorted(maps.Keys(prices)) {
		p := prices[name]
		for _, r := range p.rates {
			fmt.Fprintf(w, "%s %q %d %q %d %d\n", source, name, uint8(r.kind), r.tier, r.above, int64(r.Rate))
		}
		fmt.Fprintf(w, "%q %v\n", p.SearchUnit, p.multipliers) // fmt sorts maps
	}
}
