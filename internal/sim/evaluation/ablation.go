package evaluation

import (
	"fmt"

	"github.com/subak-io/subak/allocator"
)

// Ablations returns Subak's allocation rule (class-first, insurance 10 %, revocable), followed by
// variants that each change one setting.
func Ablations() []Method {
	var all []Method
	vary := func(name, title, text string, change func(*allocator.Spec)) {
		all = append(all, product(name, title, text, change, nil))
	}
	vary("product", "the product's rule", "class-first, insurance 10 %, revocable", nil)
	plain := product("not-revocable", "nothing revocable", "a location's classes do not use each other's unused part", nil, nil)
	plain.Revocable = false
	all = append(all, plain)
	vary("mode-pool-first", "mode pool-first", "a higher class may take base that a lower class needs at another location", func(s *allocator.Spec) { s.Mode = allocator.PoolFirst })
	vary("no-insurance", "no insurance", "the first class has nothing in reserve", func(s *allocator.Spec) { s.InsurancePPM = 0 })
	for _, h := range []struct {
		name string
		rule allocator.Headroom
		text string
	}{{"owner-keeps", allocator.HeadroomOwnerKeeps, "stays where it is"}, {"by-demand", allocator.HeadroomByDemand, "goes to where the demand is"}} {
		vary("headroom-"+h.name, "headroom "+h.name, "what nobody asks for "+h.text, func(s *allocator.Spec) { s.Headroom = h.rule })
	}
	for _, percent := range []int64{0, 25, 50} {
		vary(fmt.Sprintf("lend%d", percent), fmt.Sprintf("lend at most %d %%", percent), "of its reservation each class lends at most this", func(s *allocator.Spec) {
			for k := range s.Classes {
				s.Classes[k].Lend = percent * allocator.Whole / 100
			}
		})
	}
	for _, percent := range []int64{0, 10, 25, 50} {
		vary(fmt.Sprintf("borrow%d", percent), fmt.Sprintf("borrow at most %d %%", percent), "of its reservation each class borrows at most this on top", func(s *allocator.Spec) {
			for k := range s.Classes {
				s.Classes[k].Borrow = percent * allocator.Whole / 100
			}
		})
	}
	return append(all, estimates()...)
}

// estimates returns the variants of Subak's rule that allocate by a forecast of demand.
func estimates() (all []Method) {
	add := func(name, title, text string, by estimator) {
		all = append(all, product(name, title, text, nil, by))
	}
	for _, percent := range []int64{2, 5, 10} {
		ppm := percent * allocator.Whole / 100
		add(fmt.Sprintf("hysteresis%d", percent), fmt.Sprintf("hysteresis %d %%", percent), "smaller changes of demand are ignored", hysteresis(ppm, ppm))
	}
	add("hysteresis-down10", "hysteresis 10 %, downward only", "raised at once, lowered by more than a tenth only", hysteresis(0, allocator.Whole/10))
	for _, cycles := range []int{2, 4, longestWindow} {
		add(fmt.Sprintf("window%d", cycles), fmt.Sprintf("most of %d cycles", cycles), "peak-hold", window(cycles))
	}
	for _, part := range []int64{2, 4} {
		add(fmt.Sprintf("smooth%d", part), fmt.Sprintf("smoothed, 1/%d a cycle", part), "an exponential moving average", smooth(part, part))
		add(fmt.Sprintf("slow-down%d", part), fmt.Sprintf("raised at once, lowered by 1/%d", part), "asymmetric smoothing", smooth(1, part))
	}
	add("trend50", "trend, half a step on", "goes on by half of the last step", trend)
	for _, percent := range []int64{10, 20, 30} {
		ppm := percent * allocator.Whole / 100
		add(fmt.Sprintf("forecast%d", percent), fmt.Sprintf("forecast, %d %% back to usual", percent), "each cell comes back to its own mean", revertToMean(ppm, false))
		add(fmt.Sprintf("common%d", percent), fmt.Sprintf("forecast by all, %d %%", percent), "each cell comes back to its usual part of what its class asks for now", revertToMean(ppm, true))
	}
	add("margin100", "margin of its usual move", "the first class asks for what its demand usually moves by on top", margin)
	return all
}

// product returns a method that uses Subak's allocation rule. The function change edits the rule's
// settings, and the estimator by forecasts the demand. Either may be nil.
func product(name, title, text string, change func(*allocator.Spec), by estimator) Method {
	return Method{
		Name: name, Title: title, Description: text, Revocable: true, guardPPM: allocator.Whole, estimate: by,
		change: func(s *allocator.Spec) {
			classFirst(10)(s)
			if change != nil {
				change(s)
			}
		},
	}
}
