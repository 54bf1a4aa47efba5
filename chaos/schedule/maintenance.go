package schedule

import "github.com/subak-io/subak/internal/sim"

// maintenance stops the first node of s gracefully, perhaps during a change. While it is away, the others
// make changes, restart or remove it. It then returns to some of them, often by a quick restart.
func maintenance(ad *adversary, s []uint8) {
	x := s[0]
	if ad.crashLosesQuorum(x) {
		return
	}
	others := ad.everybody() &^ (1 << x)
	ad.meetForATerm(sim.Pick(&ad.rng, ad.everybody(), ad.everybody()&^(1<<s[1])))
	ad.do(Action{Kind: Leave, Node: x})
	ad.meet(sim.Pick(&ad.rng, ad.everybody(), ad.everybody()&^(1<<s[1])), 4)
	if ad.rng.Chance(80) {
		ad.do(Action{Kind: Crash, Node: x})
	}
	for range 1 + ad.rng.IntN(4) {
		n := s[1+ad.rng.IntN(len(s)-1)]
		switch ad.rng.IntN(7) {
		case 0, 1, 2:
			ad.do(Action{Kind: Edit, Node: n, Ref: Amend | OnTop | sim.Pick[int32](&ad.rng, 0, 0, Budgets, Roster), Arg: ad.detail()})
		case 3, 4:
			ad.restartNow(n)
		case 5:
			ad.do(Action{Kind: Edit, Node: n, Ref: OnTop | ForceOut | DropForced, Arg: ad.detail()})
		case 6:
			ad.restartNow(x)
			ad.meetForATerm(1<<x | ad.some())
		}
		ad.meetForATerm(sim.Pick(&ad.rng, others, others, others&ad.some()))
	}
	ad.restartNow(x)
	ad.meetForATerm(1<<x | ad.some())
}
