package wire

import (
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// Incarnation vectors and epochs are sent in parts of PartSize bytes; the last is shorter. Each
// part identifies the entire value, and carries its total length and the part's offset.

// assemblyKey identifies a large value that arrives split over several packets (parts). Two parts
// belong to the same value only if all fields agree.
type assemblyKey struct {
	kind   Kind
	digest uint64 // of a vector
	id     ledger.EpochID
	parent ledger.EpochID
	total  int // bytes
}

// Limits on the reassembly of values that arrive in several parts. maxAssemblies is the number of
// incomplete values kept. An incomplete value may be dropped once maxAssemblyAge parts of other
// values have arrived since its own last part.
const (
	maxAssemblies  = 16
	maxAssemblyAge = 4096
)

type assembly struct {
	assemblyKey
	parts [][]byte // by offset/PartSize; nil if not yet received
	have  int
	fed   uint64
}

// assemblies reassembles values from their parts. Its memory is bounded by maxAssemblies times the
// largest value, and grows only with the bytes that have arrived.
type assemblies struct {
	open  []*assembly
	clock uint64 // logical clock: the number of parts received so far
}

// add stores a part that has passed partFits, and returns the reassembled value once all its parts
// have arrived.
func (a *assemblies) add(w assemblyKey, offset int, part []byte) []byte {
	a.clock++
	if w.total == len(part) {
		return append([]byte{}, part...)
	}
	as := a.find(w)
	as.fed = a.clock
	if slot := &as.parts[offset/PartSize]; *slot == nil {
		*slot = append([]byte{}, part...)
		as.have++
	}
	if as.have < len(as.parts) {
		return nil
	}
	a.drop(as)
	return slices.Concat(as.parts...)
}

// find returns the assembly of w. A new one may evict the least recently used.
func (a *assemblies) find(w assemblyKey) *assembly {
	var oldest *assembly
	for _, as := range a.open {
		if as.assemblyKey == w {
			return as
		}
		if oldest == nil || as.fed < oldest.fed {
			oldest = as
		}
	}
	if oldest != nil && (len(a.open) == maxAssemblies || a.clock-oldest.fed > maxAssemblyAge) {
		a.drop(oldest)
	}
	as := &assembly{assemblyKey: w, parts: make([][]byte, partCount(w.total))}
	a.open = append(a.open, as)
	return as
}

func (a *assemblies) drop(as *assembly) {
	a.open = slices.DeleteFunc(a.open, func(x *assembly) bool { return x == as })
}

func partCount(total int) int { return (total + PartSize - 1) / PartSize }

// partFits reports whether offset and the length n are valid for one part of a value of total
// bytes.
func partFits(total, offset, n int) bool {
	return offset%PartSize == 0 && offset < total && n == min(PartSize, total-offset)
}
