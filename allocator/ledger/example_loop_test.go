package ledger_test

import (
	"fmt"
	"log"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// Nodes A and B share 100/s, with a base of 50 each and targets of 20 and 80. A lends 30 to B. After
// one second the network fails, and the loan expires: first at B, then at A.
func Example() {
	const unit, budget = allocator.Unit, 0
	names := ledger.NewDirectory()
	epoch := &ledger.Epoch{
		ID: ledger.EpochID{Version: 1, Hash: 1}, Root: 1,
		Roster:  []ledger.Member{{ID: names.Intern("A"), Weight: 1}, {ID: names.Intern("B"), Weight: 1}},
		Budgets: []ledger.BudgetBase{{Name: "api", Classes: 1, Base: []allocator.Rate{50 * unit, 50 * unit}}},
	}
	var nodes [2]*ledger.Ledger
	for i, member := range epoch.Roster {
		var err error
		nodes[i], err = ledger.New(ledger.Config{
			Self: member.ID, Inc: 1, Directory: names, Bootstrap: true,
			Term: 3 * time.Second, Live: 3 * time.Second, EpsPPM: 10_000, Guard: 25 * time.Millisecond,
		}, epoch, 0)
		if err != nil {
			log.Fatal(err)
		}
	}

	// A real node computes the targets in each cycle, with package allocator, from Ledger.View.
	targets := []allocator.Rate{20 * unit, 80 * unit}
	var inFlight [2]*ledger.Row // by recipient
	var shares, printed [2]allocator.Rate
	for elapsed := time.Duration(0); elapsed < 5*time.Second; elapsed += 200 * time.Millisecond {
		now, arrived := int64(elapsed), inFlight
		for i, l := range nodes {
			if arrived[i] != nil && elapsed <= time.Second {
				l.Merge(now, arrived[i])
			}
			l.Control(now)
			l.Settle(now, budget, targets)
			row := l.Publish(now, 0)
			shares[i] = l.Steps(now, budget, nil)[0].Rate // lower the rate limiter first,
			inFlight[1-i] = row                           // and only then send the row
		}
		if shares != printed {
			fmt.Printf("%v: A %d, B %d\n", elapsed, shares[0]/unit, shares[1]/unit)
			printed = shares
		}
	}
	// Output:
	// 0s: A 50, B 50
	// 400ms: A 20, B 50
	// 600ms: A 20, B 80
	// 3.6s: A 20, B 50
	// 4.2s: A 50, B 50
}
