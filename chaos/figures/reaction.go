package main

import (
	"fmt"
	"math"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/report"
)

// reactions measures how fast a node's share follows a sudden rise in its demand. Each node in turn
// raises its demand by 1.5 times its base share. The measurement is made at a total load of 0.8 and
// of 1.1 times the budget.
func reactions() []report.Claim {
	var all []report.Claim
	for _, c := range []struct {
		loss      int64
		mean, p95 float64
	}{{0, 0.40, 0.50}, {50_000, math.Inf(1), math.Inf(1)}, {200_000, 0.60, math.Inf(1)}} {
		var took []float64
		never := 0
		for _, load := range []float64{0.8, 1.1} {
			t, n := steps(load, c.loss)
			took, never = append(took, t...), never+n
		}
		slices.Sort(took)
		mean, p95 := meanOf(took), took[len(took)*95/100]
		fmt.Printf("demand step at %2d %% loss: mean %.0f ms, p95 %.0f ms, max %.0f ms, %d steps, %d never served\n",
			c.loss/10_000, mean*1e3, p95*1e3, took[len(took)-1]*1e3, len(took), never)
		name := fmt.Sprintf("demand step to 99 %% of target at %d %% loss, ", c.loss/10_000)
		if !math.IsInf(c.mean, 1) {
			all = append(all, report.AtMost(name+"mean (s)", mean, c.mean))
		}
		if !math.IsInf(c.p95, 1) {
			all = append(all, report.AtMost(name+"p95 (s)", p95, c.p95))
		}
		all = append(all, report.AtMost(name+"steps never served", float64(never), 0))
	}
	return all
}

// steps raises the demand of each node in turn. It returns the seconds from each step until the
// node's share stays at 99 % of its target, and the number of steps that never got there.
func steps(load float64, loss int64) (took []float64, never int) {
	l := newLab(1+uint64(loss), loss, load)
	l.Run(8 * time.Second)
	for x := range labNodes {
		i := x * 7 % labNodes
		l.Run(time.Duration(l.r.Int64N(int64(l.Setup.Tick))))
		before := l.load[i]
		l.set(i, before+1.5)
		want := l.ideal()[i] / 100 * 99
		if d, ok := l.reached(3*time.Second, func() bool { return l.enforced(i) >= want }); ok {
			took = append(took, d.Seconds())
		} else {
			never++
		}
		l.set(i, before)
		l.Run(3 * time.Second)
	}
	return took, never
}

func meanOf(xs []float64) float64 { return floats.Sum(xs) / float64(len(xs)) }

// enforcedSums measures the mean sum of all shares, as a fraction of the budget, while demand moves
// between nodes.
func enforcedSums() []report.Claim {
	var sums []float64
	for seed := range uint64(5) { // results differ by about 0.1 % between seeds
		l := newLab(40+seed, 0, 1)
		l.Run(6 * time.Second)
		sums = append(sums, l.observe(60*time.Second, func() {
			if l.r.IntN(100) == 0 { // once per second on average
				l.set(l.r.IntN(labNodes), 0.9*[]float64{0.1, 0.5, 1, 2, 4}[l.r.IntN(5)])
			}
		})...)
	}
	all := []report.Claim{
		report.AtLeast("part of the budget enforced, demands that flip at random, mean", meanOf(sums), 0.995),
		report.AtMost("part of the budget enforced, demands that flip at random, max", slices.Max(sums), 1),
	}
	for _, load := range []float64{0.95, 1.1} {
		l := newLab(3, 0, load)
		l.Run(6 * time.Second)
		tick := 0
		sums := l.observe(40*time.Second, func() {
			if tick++; tick%20 == 0 {
				for i := range l.load {
					l.offer(i, l.load[i]*(1+0.05*l.normal()))
				}
			}
		})
		all = append(all, report.AtLeast(fmt.Sprintf("part of the budget enforced at 5 %% demand noise, load %.2f, mean", load), meanOf(sums), 0.99))
	}
	return all
}

// observe calls change and samples the sum of all shares every 10 ms, for the duration d.
func (l *lab) observe(d time.Duration, change func()) (sums []float64) {
	for end := l.Now + int64(d); l.Now < end; {
		change()
		l.Run(10 * time.Millisecond)
		sums = append(sums, l.sum())
	}
	must(l.Err())
	return sums
}

// normal returns an approximately standard normal number.
func (l *lab) normal() float64 {
	sum := -6.0
	for range 12 {
		sum += float64(l.r.Int64N(1<<30)) / (1 << 30)
	}
	return sum
}

// healing measures the time from the end of a partition, during which demand moved, until every
// node has 99 % of its ideal share.
func healing() report.Claim {
	worst := 0.0
	for seed := range uint64(2) {
		for _, side := range []int{11, 5} {
			for _, load := range []float64{0.9, 1.1} {
				worst = max(worst, healOnce(4+seed, side, load).Seconds())
			}
		}
	}
	return report.AtMost("heal of a partition to 99 % of the ideal, worst of 8 (s)", worst, 1)
}

// healOnce partitions the cluster, with side as the size of one part, and moves the demand. It
// returns the time from the end of the partition until all shares are ideal, or an hour if they
// never are.
func healOnce(seed uint64, side int, load float64) time.Duration {
	l := newLab(seed, 0, load)
	l.Run(6 * time.Second)
	var mask int64
	for i := range labNodes {
		if i*5%labNodes < side {
			mask |= 1 << i
		}
	}
	l.Net.Cut = func(from, to int) bool { return mask>>from&1 != mask>>to&1 }
	l.Run(10 * time.Second)
	for i := range labNodes {
		x := 0.75
		if mask>>i&1 == 1 {
			x = 1.5
		}
		l.set(i, l.load[i]*x)
	}
	l.Run(10*time.Second + time.Duration(l.r.Int64N(int64(l.Setup.Tick))))
	l.Net.Cut = nil
	ideal := l.ideal()
	d, ok := l.reached(4*time.Second, func() bool {
		for i, a := range ideal {
			if l.enforced(i) < a/100*99-allocator.Rate(labBase)*1000 { // the tolerance is 0.1 % of a node's base share
				return false
			}
		}
		return true
	})
	if !ok {
		return time.Hour
	}
	return d
}

// hottestCrash kills the node that has borrowed the most capacity, and measures how much of the
// budget is idle after its loans (capacity leases) have expired.
func hottestCrash() report.Claim {
	l := newLab(5, 0, 0.9)
	l.set(3, 8)
	l.Run(6 * time.Second)
	if l.enforced(3) < max(l.ideal()[3]/100*99, 3*allocator.Rate(labBase)*allocator.Unit) {
		panic("figures: the hot node has not borrowed its share")
	}
	l.Hosts[3].Kill()
	l.set(3, 0)
	l.Run(time.Duration(l.Setup.LeaseWait()) + engine.LongestRoundTrip(l.Setup.Delay)*11/20)
	must(l.Err())
	return report.AtMost("idle a term after the hottest node was last heard, in bases", (1-l.sum())*labNodes, 1.001)
}
