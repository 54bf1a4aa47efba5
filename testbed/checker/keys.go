package checker

import (
	"fmt"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
)

// keysAtHand checks the fraction of key limit decisions that did not wait for another node. It
// takes the numbers of decisions and waits from the nodes' metrics, and cross-checks the number of
// decisions against the responses that clients received.
func keysAtHand(j *checker, c *scenario.Expectation) report.Claim {
	stmt := statement{"key decisions made locally", "at least " + part(c.Least)}
	var all int64
	for _, k := range j.r.Keys {
		all += k.Admitted + k.Refused
	}
	waits, decided := 0.0, 0.0
	for _, s := range j.r.Series {
		waits, decided = waits+s.Counters[evidence.KeyWaits], decided+s.Counters[evidence.KeyDecisions]
	}
	if all == 0 || decided < 0.9*float64(all) { // the last sample may be a few seconds old
		return stmt.untested("the nodes counted %s decisions for %s responses", count(int64(decided)), count(all))
	}
	atHand := 1 - waits/decided
	return stmt.verdict(atHand >= fraction(c.Least), "%s of %s", percent(atHand), count(int64(decided)))
}

// keysKept checks that no key exceeds its limit. It allows one extra request per node, because a
// node may admit a request early and deduct it from the next window, and the run ends before the
// last such deduction.
func keysKept(j *checker, _ *scenario.Expectation) []report.Claim {
	k := j.s.Keys
	limit := k.Limit * int64((j.r.Length+k.Window-1)/k.Window)
	debt := int64(len(j.r.Nodes))
	kept := statement{"no key gets more than its limit in the long run", fmt.Sprintf("at most %d and a final overdraft of %d", limit, debt)}
	fair := statement{"a key within its limit is never refused", "0 refusals"}
	var most, offered, wronged int64
	for _, key := range j.r.Keys {
		most, offered = max(most, key.Admitted), max(offered, key.Admitted+key.Refused)
		if key.Admitted+key.Refused <= k.Limit {
			wronged += key.Refused
		}
	}
	if offered < 2*limit || most < limit*9/10 {
		return one(kept.untested("a key asked for %d at most, and got %d", offered, most))
	}
	return []report.Claim{
		kept.verdict(most <= limit+debt, "%d at most, of up to %s", most, count(offered)),
		fair.verdict(wronged == 0, "%d", wronged),
	}
}
