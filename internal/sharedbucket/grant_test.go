package sharedbucket_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sharedbucket"
)

// drain admits requests until the node's bucket is empty, and returns their tokens.
func (w *cluster) drain(n *node) (spent int64) {
	for n.limiter.Decide(w.now, 0, 1).OK {
		spent += unit
	}
	return spent
}

// interceptGrant empties the first node's bucket, and runs the cluster until the second has sent it
// tokens. It returns that grant, which is not delivered.
func (w *cluster) interceptGrant() (grant sharedbucket.Message) {
	w.t.Helper()
	w.deliver = func(_, _ *node, n sharedbucket.Message) []int64 {
		if n.Kind == sharedbucket.Grant {
			grant = n
			return nil
		}
		return []int64{step}
	}
	asker := w.nodes[0]
	w.drain(asker)
	asker.waiting = 300 * unit
	for end := w.now + int64(time.Second); grant.Tokens == 0; w.run(time.Duration(step), nil) {
		if w.now > end {
			w.t.Fatal("no tokens were granted")
		}
	}
	asker.waiting = 0
	return grant
}

// The control loop reads the clock for a grant, and the process is paused. When it resumes, requests
// run before the control loop does.
func TestRuleGrantExpires_APausedNodeDepositsNothingAfterItsRequestsHaveResumed(t *testing.T) {
	for name, rate := range map[string]int64{"with its base": base, "with little of its rate": base / 100} {
		t.Run(name, func(t *testing.T) {
			w := newBurstCluster(t, 0, 2)
			asker, donor := w.nodes[0], w.nodes[1]
			grant := w.interceptGrant()
			reading := w.now
			w.setRate(asker, rate)
			w.setRate(donor, 2*base-rate)
			asker.stalled = w.now + int64(time.Hour)
			w.run(2*time.Minute, nil)

			spent := w.drain(asker)
			asker.account.Receive(reading, donor.name, &grant, w.sender(asker))
			spent += w.drain(asker) + w.drain(donor)
			if spent > 2*base {
				w.reportViolation("admitted at once", spent, 2*base)
			}
		})
	}
}

func TestANodeThatIsPausedBrieflyKeepsItsGrant(t *testing.T) {
	w := newBurstCluster(t, 0, 2)
	asker, donor := w.nodes[0], w.nodes[1]
	grant := w.interceptGrant()
	reading := w.now
	asker.stalled = w.now + int64(time.Hour)
	w.run(200*time.Millisecond, nil)

	w.drain(asker)
	asker.account.Receive(reading, donor.name, &grant, w.sender(asker))
	w.wantTokens("admitted from the grant", w.drain(asker), grant.Tokens)
}

func TestRuleGrantExact_AGrantMovesTokensAndCreatesNone(t *testing.T) {
	w := newBurstCluster(t, 0, 2)
	asker, donor := w.nodes[0], w.nodes[1]
	grant := w.interceptGrant()
	// The donor's bucket was full, and cannot refill while the grant is outstanding.
	left, _ := w.level(donor)
	w.wantTokens("the grant", grant.Tokens, base-left)

	w.drain(asker)
	before, _ := w.level(asker)
	asker.account.Receive(w.now, donor.name, &grant, w.sender(asker))
	after, _ := w.level(asker)
	w.wantTokens("the deposit", after-before, grant.Tokens)
}
