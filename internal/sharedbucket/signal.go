package sharedbucket

import (
	"iter"
	"math/bits"
	"sync/atomic"
)

// Signals is a set of numbered flags that any goroutine may raise. The control loop has one for each
// budget, so that it finds the few limiters that were used without reading the counters of all.
type Signals []atomic.Uint64

// NewSignals returns n flags, none of which is raised.
func NewSignals(n int) Signals { return make(Signals, (n+63)/64) }

// Of returns flag i. Raising it also triggers wakeup, which may be nil.
func (s Signals) Of(i int, wakeup *Wakeup) *Signal { return &Signal{&s[i/64], 1 << (i % 64), wakeup} }

// Take clears the raised flags, and yields their numbers. The caller must not stop early.
func (s Signals) Take() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := range s {
			if s[i].Load() == 0 {
				continue
			}
			for word := s[i].Swap(0); word != 0; word &= word - 1 {
				if !yield(64*i + bits.TrailingZeros64(word)) {
					return
				}
			}
		}
	}
}

// Signal is one flag of [Signals].
type Signal struct {
	word   *atomic.Uint64
	bit    uint64
	wakeup *Wakeup
}

// Raise sets the flag. s may be nil.
func (s *Signal) Raise() {
	if s != nil {
		s.word.Or(s.bit)
		s.wakeup.Trigger()
	}
}
