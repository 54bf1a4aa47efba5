package ledger

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
)

// The table in the docs must list every millisecond at which a share changes.
func TestTheWorkedExampleOfTheDocs(t *testing.T) {
	start := func(self NodeID) *fixture {
		return newFixture(t, func(cfg *Config) {
			cfg.Self, cfg.Bootstrap = self, true
			cfg.Term = 3 * time.Second
			cfg.EpsPPM = 10_000
			cfg.Guard = 25 * time.Millisecond
		}, map[NodeID]allocator.Rate{a: 50, b: 50})
	}
	lender, borrower := start(a), start(b)
	borrower.merge(lender.publish())
	var row *Row
	var got []string
	var last string
	for at := range int64(5000) {
		lender.now, borrower.now = at*ms, (at+77_000)*ms // the clocks disagree
		switch at {
		case 0:
			row = borrower.publish()
		case 100:
			lender.merge(row)
			lender.settle(20, 80)
			row = lender.publish()
		case 200:
			borrower.merge(row)
		}
		x, y := lender.enforced()/unit, borrower.enforced()/unit
		if shares := fmt.Sprintf("| %d | %d | %d ", x, y, x+y); shares != last {
			got, last = append(got, fmt.Sprintf("| %d %s", at, shares)), shares
		}
	}
	page, err := os.ReadFile("../../docs/internals/protocol.md")
	if err != nil {
		t.Fatal(err)
	}
	if want := regexp.MustCompile(`(?m)^(\| \d+ ){4}`).FindAllString(string(page), -1); !slices.Equal(got, want) {
		t.Errorf("the ledgers give\n%q\ndocs/internals/protocol.md says\n%q", got, want)
	}
}
