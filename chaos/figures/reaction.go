package main

import (
	"fmt"
	"slices"
	"time"

	"gonum.org/v1/gonum/floats"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/sim/engine"
)

// reactions measures how fast a node's share follows a sudden rise in its demand. Each node in turn
// raises its demand by 1.5 times its base share. The measurement is made at a total load of 0.8 and
// of 1.1 times the budget.
func reactions() []figure {
	var all []figure
	never := 0
	for _, c := range []struct {
		loss                int64
		meanGoal, p95Goal   threshold
		meanBound, p95Bound float64
	}{
		{loss: 0, meanGoal: atMost(400), p95Goal: atMost(500), meanBound: 455, p95Bound: 630},
		{loss: 50_000, meanBound: 480, p95Bound: 770},
		{loss: 200_000, meanGoal: atMost(600), meanBound: 640, p95Bound: 1210},
	} {
		var took []float64
		for _, load := range []float64{0.8, 1.1} {
			t, n := steps(load, c.loss)
			took, never = append(took, t...), never+n
		}
		slices.Sort(took)
		name := fmt.Sprintf("Reaction time at %d %% packet loss, ", c.loss/10_000)
		all = append(all,
			figure{name + "mean", "%.0f ms", meanOf(took), c.meanGoal, atMost(c.meanBound)},
			figure{name + "p95", "%.0f ms", took[len(took)*95/100], c.p95Goal, atMost(c.p95Bound)})
	}
	return append(all, figure{"Jumps in demand that are not served within 3 s", "%.0f", float64(never), atMost(0), atMost(0)})
}

// steps raises the demand of each node in turn. It returns the milliseconds from each step until the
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
			took = append(took, 1000*d.Seconds())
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
func enforcedSums() []figure {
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
	all := []figure{
		{"Fraction of the budget available to nodes while demand switches at random, mean", "%.4f", meanOf(sums), atLeast(0.995), atLeast(0.988)},
		{"That fraction, maximum", "%.4f", slices.Max(sums), atMost(1), atMost(1)},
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
		name := fmt.Sprintf("That fraction with 5 %% noise in a demand of %.2f times the limit, mean", load)
		all = append(all, figure{name, "%.4f", meanOf(sums), atLeast(0.99), atLeast(0.985)})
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
func healing() figure {
	worst := 0.0
	for seed := range uint64(2) {
		for _, side := range []int{11, 5} {
			for _, load := range []float64{0.9, 1.1} {
				worst = max(worst, healOnce(4+seed, side, load).Seconds())
			}
		}
	}
	return figure{"Time from the end of a partition to 99 % of the ideal shares, worst of 8", "%.2f s", worst, atMost(1), atMost(1.3)}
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
func hottestCrash() figure {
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
	idle := (1 - l.sum()) * labNodes
	return figure{"Idle capacity one loan term after the largest borrower crashes, as a multiple of its base", "%.3f", idle, atMost(1.001), atMost(3.8)}
}
