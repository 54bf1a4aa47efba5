package ballot

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

func TestABallotReadsBackAndIsShort(t *testing.T) {
	ep := &model.Epoch{}
	for id := range 32 {
		ep.Roster = append(ep.Roster, id)
	}
	ep.Index()
	rapid.Check(t, func(t *rapid.T) {
		kinds := []Vote{Alive, Gone, Left, NoVote}[:rapid.IntRange(1, 4).Draw(t, "kinds")]
		votes := rapid.SliceOfN(rapid.SampledFrom(kinds), 32, 32).Draw(t, "votes")
		n := rapid.IntRange(1, FullTerm).Draw(t, "loan term")
		var list []Exception
		for seat, v := range votes {
			if v != Alive {
				list = append(list, Exception{seat, v})
			}
		}
		got := New(Busy, n, list)
		for id, v := range votes {
			if got.On(ep, id) != v || !got.WellFormed(ep) || got.LoanTerm(FullTerm) != time.Duration(n) {
				t.Fatalf("%x does not read back at seat %d", got, id)
			}
		}
		if len(kinds) <= 2 && len(got) > 6 {
			t.Errorf("%d bytes", len(got))
		}
	})
}
