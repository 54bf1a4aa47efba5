package ballot

import (
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

func TestABallotIsWellFormedOnlyIfItIsCompleteAndItsSeatsExist(t *testing.T) {
	e := &model.Epoch{Roster: []int{0, 1}, ParentRoster: []int{2}}
	e.Index()
	for name, c := range map[string]struct {
		ballot Ballot
		want   bool
	}{
		"the last seat":               {Ballot{0, 2<<2 | byte(Gone)}, true},
		"a seat after it":             {Ballot{0, 3<<2 | byte(Gone)}, false},
		"the last seat of a bitmap":   {Ballot{flagBitmap, 1 << 2}, true},
		"a bit after it":              {Ballot{flagBitmap, 1 << 3}, false},
		"a number that is cut off":    {Ballot{0, 0x80}, false},
		"a loan term that is missing": {Ballot{flagShort}, false},
	} {
		if got := c.ballot.WellFormed(e); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
		// Ledger.Foresee reads a ballot that nothing has checked yet.
		if got := c.ballot.LoanTerm(time.Second); got != time.Second {
			t.Errorf("%s: the loan term is %v", name, got)
		}
	}
	if got := (Ballot{0}).On(e, 2); got != NoVote {
		t.Errorf("the default vote on a former member is %v", got)
	}
}
