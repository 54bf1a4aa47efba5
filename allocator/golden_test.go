package allocator

import (
	"slices"
	"testing"
)

// draw makes a valid scenario from the generator.
func (m *mixer) draw(n, k int, maximum int64, ceilings bool) scenario {
	s := Spec{
		Mode: Mode(m.below(2)), Headroom: Headroom(m.below(3)), InsurancePPM: max(0, m.below(2_000_000)-1_500_000),
		Weights: make([]int64, n), Classes: make([]ClassSpec, k),
	}
	for i := range s.Weights {
		s.Weights[i] = 1 + m.below(1000)
	}
	for c := range s.Classes {
		s.Classes[c] = ClassSpec{
			Reservation: 1 + Rate(m.below(maximum/int64(k))), Lend: m.below(2*Whole) - Whole, Borrow: m.below(3*Whole) - Whole,
			Protect: m.below(Whole + 1), Preempts: m.below(4) == 0, Rule: Rule(m.below(2)),
		}
		s.Classes[c].Lend = max(Unlimited, s.Classes[c].Lend)
		s.Classes[c].Borrow = max(Unlimited, s.Classes[c].Borrow)
		s.Budget += s.Classes[c].Reservation
	}
	if s.validateRules() != nil {
		s.Mode = PoolFirst
	}
	if m.below(2) == 0 {
		m.cells(&s)
	}
	sc := scenario{spec: s}
	for k := range s.Classes {
		for range n {
			sc.demand = append(sc.demand, Rate(m.below(1+m.below(1+4*int64(s.Classes[k].Reservation)/int64(n)))))
		}
	}
	for i := 0; ceilings && i < n; i++ {
		sc.ceilings = append(sc.ceilings, Rate(m.below(1+int64(s.Budget)/int64(n))))
	}
	return sc
}

// cells draws floors and caps.
func (m *mixer) cells(s *Spec) {
	n := int64(len(s.Weights))
	for k := range s.Classes {
		each := int64(s.Classes[k].Reservation) / n
		var floors, caps []Rate
		for range n {
			f := m.below(1 + each)
			floors, caps = append(floors, Rate(f)), append(caps, Rate(f+m.below(1+3*each)))
		}
		s.Floors, s.Caps = append(s.Floors, floors), append(s.Caps, caps)
	}
}

func withoutLowerPreemption(sc scenario) *scenario {
	sc.spec.Classes = slices.Clone(sc.spec.Classes)
	for k := 1; k < len(sc.spec.Classes); k++ {
		sc.spec.Classes[k].Preempts = false
	}
	return &sc
}

// The golden hashes hold on every architecture and build (law 8). The generator
// is integer-only and needs no int wider than 32 bits. A change here means that
// nodes of two versions would disagree on targets. That cannot exceed the limit, but
// leaves capacity unused during an upgrade. Only the correction of a wrong result
// justifies it, and the changelog must list the case.
func TestLaw8GoldenHashesAreTheSameOnEveryBuild(t *testing.T) {
	for _, c := range []struct {
		name         string
		runs         int
		nodes, class int64
		maximum      int64
		ceilings     bool
		want         uint32
		classFirst   uint32 // the hash of the same scenarios in mode ClassFirst
		released     uint32 // the hash if no class but the first preempts, which is the same in every release
	}{
		{"small", 400, 6, 4, 1000, false, 0x6e9bd180, 0x9451c1f1, 0xd54a70fd},
		{"wide", 12, 700, 3, 1 << 40, false, 0x7af0304f, 0x5e27bd92, 0xb32dcd72},
		{"huge", 200, 25, 4, 1 << 60, false, 0x8a6502f7, 0xb2467053, 0xbcad6082},
		{"classes", 40, 30, 64, 1 << 45, true, 0x2c36edfa, 0x419363e7, 0xbaad8771},
		{"ceilings", 200, 40, 4, 1 << 36, true, 0xc7fed179, 0x1e24042f, 0x92fa7644},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := mixer(len(c.name))
			var hash, classFirst, released uint32
			for range c.runs {
				sc := m.draw(int(1+m.below(c.nodes)), int(1+m.below(c.class)), c.maximum, c.ceilings)
				a := sc.build(t)
				out := run(t, a, sc.demand)
				split := make([]Rate, a.Classes())
				a.Split(split, a.NodeBase(0), 0, out)
				hash = hash*31 + Digest(out, a.base, split, []Rate{a.parked})
				released = released*31 + Digest(run(t, withoutLowerPreemption(sc).build(t), sc.demand))
				sc.spec.Mode = ClassFirst
				classFirst = classFirst*31 + Digest(run(t, sc.build(t), sc.demand))
			}
			if hash != c.want || classFirst != c.classFirst || released != c.released {
				t.Errorf("got %#08x, want %#08x", []uint32{hash, classFirst, released}, []uint32{c.want, c.classFirst, c.released})
			}
		})
	}
}
