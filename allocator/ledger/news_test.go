package ledger

import "testing"

func TestTheReturnOfALoanIsNewsBesideALargerLoanToAnEarlierIncarnation(t *testing.T) {
	f := three(t)
	f.meet()
	f.lendToB(6)
	f.merge(f.row(b, incB+1, 1, f.seq(), f.epoch))
	f.settle(2, 12, 10)
	f.publish()
	f.lendToB(0)
	f.wantEnforced(2)
	f.l.News(0)
	f.merge(f.row(b, incB+1, 2, f.seq(), f.epoch))
	f.wantEnforced(4)
	if !f.l.News(0) {
		t.Error("the share has risen without news")
	}
}
