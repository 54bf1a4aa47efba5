package loanbook

import (
	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger/internal/model"
)

// lentRow is one published loan that the borrower may be using. It counts as lent until end.
type lentRow struct {
	seq                      uint64 // of this node's row that listed the loan
	borrowerInc, borrowerSeq uint64 // identify the borrower's row that was acknowledged together with the loan
	amount                   allocator.Rate
	end                      int64
}

// Outstanding returns the maximum rate that all borrowers together may be using at now. It prunes
// expired loans.
func (b *Book) Outstanding(now int64) allocator.Rate {
	if b.outKnown && now < b.outUntil {
		return b.outTotal
	}
	b.outTotal = 0
	b.outUntil = model.Forever
	b.outKnown = true
	for j := range b.out {
		if len(b.out[j]) > 0 {
			b.outTotal += b.outTo(j, now)
		}
	}
	return b.outTotal
}

// outTo deletes the expired loans to borrower j, and returns the maximum rate that j may still be
// using (see LentAt).
func (b *Book) outTo(j int, now int64) allocator.Rate {
	kept := b.out[j][:0]
	for _, e := range b.out[j] {
		if e.end > now {
			kept = append(kept, e)
			b.outUntil = min(b.outUntil, e.end)
		}
	}
	b.out[j] = kept
	return b.LentAt(now, j)
}

// LentAt returns the maximum rate that borrower j may be using at the given time. It sums, over j's
// incarnations, the largest unexpired loan to each. The largest counts rather than the newest,
// because j may still receive any of the rows that listed those loans (rules "count-in-flight" and
// "count-each-incarnation").
func (b *Book) LentAt(at int64, j int) (total allocator.Rate) {
	var inc uint64
	var maximum allocator.Rate
	for _, e := range b.out[j] { // borrowerInc never decreases along the list
		if e.end <= at {
			continue
		}
		//mutant:count-each-incarnation set false
		if e.borrowerInc != inc {
			total += maximum
			inc, maximum = e.borrowerInc, 0
		}
		maximum = max(maximum, e.amount)
	}
	return total + maximum
}

// LastEnd returns when all outstanding loans have ended (rule "fallback-waits").
func (b *Book) LastEnd() (end int64) {
	for _, rows := range b.out {
		for i := range rows {
			//mutant:fallback-waits add -2e9 at 2
			end = max(end, rows[i].end)
		}
	}
	return end
}

// renewable returns the amount outstanding to incarnation inc of borrower j. A new row can lend
// that much without raising the outstanding total.
func (b *Book) renewable(j int, inc uint64, now int64) (maximum allocator.Rate) {
	for _, e := range b.out[j] {
		if e.borrowerInc == inc && e.end > now {
			maximum = max(maximum, e.amount)
		}
	}
	return maximum
}

// Lend records loan x, which this node is about to publish in its row seq. heard is the sequence
// number of the borrower's row that the new row acknowledges. The loan counts as lent until end.
//
// An earlier entry e1 for the same incarnation is dropped when the new entry e2 has at least its
// amount, expiry and borrowerSeq. That changes no sum, because e2 dominates e1 in the maximum and
// outlasts it under every rule. It expires no earlier. An acknowledgement removes entries below a
// sequence number, and e2's is higher. A release lowers entries below a borrowerSeq, and where it
// lowers e2 it lowers e1 to no more than e2. So a constant loan needs only one entry.
func (b *Book) Lend(x Planned, seq, heard uint64, end int64) {
	e, list := lentRow{seq, x.inc, heard, x.give, end}, b.out[x.To]
	n := len(list)
	for ; n > 0; n-- {
		old := list[n-1]
		//mutant:count-in-flight set #1
		if old.borrowerInc != e.borrowerInc || old.amount > e.amount || old.end > e.end || old.borrowerSeq > e.borrowerSeq {
			break
		}
	}
	if n == len(list) {
		list = append(list, e)
	} else {
		renewed := &list[n]
		renewed.seq = e.seq
		renewed.borrowerSeq = e.borrowerSeq
		renewed.amount = e.amount
		//mutant:term-from-receipt drop
		renewed.end = e.end
	}
	b.out[x.To] = list[:n+1]
	b.outKnown = false
}

// Acknowledge records that incarnation inc of borrower j has merged this node's row seq, which ends
// the loans in earlier rows. It also applies the borrower's release c (zero for none). Loans to
// other incarnations of j are unaffected, and end only by expiring (rule "count-each-incarnation").
func (b *Book) Acknowledge(j int, inc, seq uint64, c model.Release) {
	list := b.out[j]
	if len(list) == 0 {
		return
	}
	before := maxAmount(list, inc)
	kept := list[:0]
	for _, e := range list {
		//mutant:count-each-incarnation/ack set true
		if e.borrowerInc == inc {
			if e.seq < seq {
				continue
			}
			//mutant:release set 0 at 1
			if e.borrowerSeq < c.Seq {
				e.amount = min(e.amount, c.Amount)
			}
		}
		if e.amount > 0 {
			kept = append(kept, e)
		}
	}
	//mutant:count-in-flight/ack tail
	b.out[j] = kept
	b.outKnown = false
	b.changed = b.changed || maxAmount(kept, inc) != before
}

// maxAmount returns the largest of the loans to one incarnation. The loans to different incarnations add up.
func maxAmount(list []lentRow, inc uint64) (maximum allocator.Rate) {
	for i := range list {
		if list[i].borrowerInc == inc {
			maximum = max(maximum, list[i].amount)
		}
	}
	return maximum
}
