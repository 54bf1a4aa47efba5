package audit

import (
	"math"
	"math/rand/v2"
)

// Survey reports how often a tenant gains by declaring a false cost under one form of dominant
// resource fairness (DRF).
type Survey struct {
	Scheme     string `json:"scheme"`
	Cases      int    `json:"cases"`      // number of random sets of tenants
	Lies       int    `json:"lies"`       // false costs tried in each case
	Profitable int    `json:"profitable"` // cases in which at least one false cost gains
}

// task is the amount of each of two resources that one task needs. The constant supply is the total
// of each resource.
type task [2]int64

const supply = 1_000_000

func (t task) dominant() int64 { return max(t[0], t[1]) }

// drfRule returns the number of tasks that a form of DRF allocates to the first tenant. These rules
// use floating point, because the exact fractions of package drf are too slow for a survey's
// million evaluations. A test checks that they agree with package drf.
type drfRule func([]task) float64

// divisibleRule gives all tenants the same dominant share. That equals DRF if every task needs both
// resources.
func divisibleRule(tasks []task) float64 {
	var use [2]float64
	for _, t := range tasks {
		for r := range use {
			use[r] += float64(t[r]) / float64(t.dominant())
		}
	}
	return supply / max(use[0], use[1]) / float64(tasks[0].dominant())
}

// wholeTaskRule returns a rule that allocates one task at a time. Each task goes to the tenant
// whose dominant share would be lowest if it received a further number of tasks, given by ahead.
func wholeTaskRule(ahead int64) drfRule {
	return func(tasks []task) float64 {
		var got [textbookTenants]int64
		for left := (task{supply, supply}); ; {
			next, lowest := -1, int64(math.MaxInt64)
			for i, t := range tasks {
				if share := (got[i] + ahead) * t.dominant(); share < lowest && t[0] <= left[0] && t[1] <= left[1] {
					next, lowest = i, share
				}
			}
			if next < 0 {
				return float64(got[0])
			}
			got[next]++
			left = task{left[0] - tasks[next][0], left[1] - tasks[next][1]}
		}
	}
}

// percentOf returns a random task whose need for each resource is between low and high percent of
// that of t.
func percentOf(r *rand.Rand, t task, low, high int64) task {
	for i := range t {
		t[i] = (low*t[i] + r.Int64N((high-low)*t[i])) / 100
	}
	return t
}

func randomCase(r *rand.Rand) []task {
	tasks := make([]task, 2+r.IntN(3))
	for i := range tasks {
		tasks[i] = percentOf(r, task{supply, supply}, 5, 35)
	}
	return tasks
}

// RunSurveys runs a [Survey] for each form of DRF. In each case, one of two to four tenants
// declares 40 to 200 % of its true costs.
func RunSurveys(seed uint64) (all []Survey) {
	const cases, rounding = 2000, 1e-9
	for _, form := range []struct {
		name    string
		give    drfRule
		lies    int
		minGain float64 // smallest gain that counts, in real tasks
	}{
		{"DRF, divisible", divisibleRule, 60, rounding},
		{"DRF, whole tasks", wholeTaskRule(0), 200, 1 - rounding},
		{"SequentialMinMax", wholeTaskRule(1), 200, 1 - rounding},
	} {
		r, s := rand.New(rand.NewPCG(seed, 0)), Survey{Scheme: form.name, Cases: cases, Lies: form.lies}
		for range cases {
			tasks := randomCase(r)
			truth, honest := tasks[0], form.give(tasks)
			for range form.lies {
				lie := percentOf(r, truth, 40, 200)
				tasks[0] = lie
				worth := min(float64(lie[0])/float64(truth[0]), float64(lie[1])/float64(truth[1]))
				if form.give(tasks)*worth >= honest+form.minGain {
					s.Profitable++
					break
				}
			}
		}
		all = append(all, s)
	}
	return all
}
