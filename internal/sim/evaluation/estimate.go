package evaluation

import (
	"slices"

	"github.com/subak-io/subak/allocator"
)

// history holds the past demand that an estimator uses, by cell.
type history struct {
	seen  [][]allocator.Rate // the last cycles, the newest first
	level []allocator.Rate   // the estimator's running value; initially the first demand
	moves []allocator.Rate   // smoothed change of demand per cycle; initially 0
	nodes int
}

// longestWindow is the maximum number of past cycles that an estimator uses.
const longestWindow = 8

// estimator writes a forecast of the demand to dst, which holds the newest demand.
type estimator func(p *history, dst []allocator.Rate)

// forecast records one cycle's demand, and returns the demand that the given estimator predicts for
// the next cycle.
func (p *history) forecast(by estimator, seen []allocator.Rate, nodes int) []allocator.Rate {
	if p.seen == nil {
		*p = history{[][]allocator.Rate{slices.Clone(seen)}, slices.Clone(seen), make([]allocator.Rate, len(seen)), nodes}
	}
	p.seen = slices.Insert(p.seen[:min(len(p.seen), longestWindow)], 0, slices.Clone(seen))
	dst := slices.Clone(seen)
	by(p, dst)
	return dst
}

// toward returns from + (to-from)*num/den, with the step rounded toward zero.
func toward(from, to allocator.Rate, num, den int64) allocator.Rate {
	if to >= from {
		return from + allocator.Rate(muldiv(to-from, num, den))
	}
	return from - allocator.Rate(muldiv(from-to, num, den))
}

// hysteresis returns an estimator that keeps its estimate until demand has risen by more than up or
// fallen by more than down, both in ppm of the estimate.
func hysteresis(up, down int64) estimator {
	return func(p *history, dst []allocator.Rate) {
		for c, d := range dst {
			if k := p.level[c]; d > toward(k, 2*k, up, allocator.Whole) || d < toward(k, 0, down, allocator.Whole) {
				p.level[c] = d
			}
		}
		copy(dst, p.level)
	}
}

// smooth moves its estimate toward the observed demand, by 1/up of the difference when rising
// and 1/down when falling. A value of 1 means no smoothing.
func smooth(up, down int64) estimator {
	return func(p *history, dst []allocator.Rate) {
		for c, d := range dst {
			step := down
			if d > p.level[c] {
				step = up
			}
			p.level[c] = toward(p.level[c], d, 1, step)
		}
		copy(dst, p.level)
	}
}

// window estimates demand as its maximum over the last cycles.
func window(cycles int) estimator {
	return func(p *history, dst []allocator.Rate) {
		for _, seen := range p.seen[:min(cycles, len(p.seen))] {
			for c, d := range seen {
				dst[c] = max(dst[c], d)
			}
		}
	}
}

// trend extrapolates demand by half of its last change.
func trend(p *history, dst []allocator.Rate) {
	for c, d := range dst {
		dst[c] = max(0, d+(d-p.seen[1][c])/2)
	}
}

// revertToMean returns an estimator that predicts that each cell's demand moves toward the cell's
// mean over about 32 cycles. back is the fraction of that distance, in ppm. If common is set, the
// means are first scaled to the class's current total demand. A change at all locations is then
// followed at once, and a change at one location is treated as noise.
func revertToMean(back int64, common bool) estimator {
	return func(p *history, dst []allocator.Rate) {
		for c, d := range dst {
			p.level[c] = toward(p.level[c], d, 1, 32)
		}
		for first := 0; first < len(dst); first += p.nodes {
			class, means := dst[first:][:p.nodes], p.level[first:][:p.nodes]
			all, usually := sumOf(class), sumOf(means)
			for i, mean := range means {
				if common && usually > 0 {
					mean = allocator.Rate(muldiv(mean, all, usually))
				}
				class[i] = toward(class[i], mean, back, allocator.Whole)
			}
		}
	}
}

// margin is an estimator that raises the first class's demand by its average change per cycle.
func margin(p *history, dst []allocator.Rate) {
	for c, d := range dst[:p.nodes] {
		p.moves[c] = toward(p.moves[c], max(d-p.seen[1][c], p.seen[1][c]-d), 1, 8)
		dst[c] += p.moves[c]
	}
}
