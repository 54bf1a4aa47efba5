package mixed

import "testing"

func TestPairsCountOnlyWhileBothAreInEffect(t *testing.T) {
	var m pairCoverage
	m.note(1<<canary | 1<<quota)
	m.note(1<<quota | 1<<pause)
	if !m[canary].has(quota) || !m[pause].has(quota) || m[canary].has(pause) {
		t.Errorf("got %b", m)
	}
}

func TestSeedsThatHaveFailedPass(t *testing.T) {
	for seed, what := range map[uint64]string{
		802:   "a list restarts during a trial and loses a disk: the witness must act",
		1714:  "a canary and its only peer are fenced: the witness must act",
		8125:  "a quota grows between the merge of a recall and the next turn",
		96146: "the canary of a first limit is fenced, and the others promote the trial",
		4498:  "a node of a pair restarts from its disk between its pledge and its join",
		34005: "all restart while a trial and another change compete",
		94832: "the trial is abandoned at a node that has not activated its parent",
		326:   "a full disk blocks a change of the roster, and the peer's purse runs dry",
		1924:  "a node stops while it is added, and a member's purse runs dry",
	} {
		if v := (Runner{}).Run(seed, 0, Faults).Violation; v != nil {
			t.Errorf("seed %d (%s): %s: %s", seed, what, v.Checker, v.Detail)
		}
	}
}
