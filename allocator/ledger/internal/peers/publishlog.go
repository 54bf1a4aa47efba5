package peers

import "sort"

// publishLogMax is the maximum number of entries in a publishLog. Dropping the oldest entry is
// safe: this node then cannot compute the expiry of a loan that acknowledges the dropped row, and
// so does not use that loan.
const publishLogMax = 4096

// publishLog records the lease-clock time just before each of this node's rows was sent. A borrower
// counts a loan's term from that time (rule "term-from-send").
type publishLog struct {
	entries []published // sorted by seq, and so by time
}

type published struct {
	seq uint64
	at  int64
}

// add records that row seq was published at the given time, and drops entries older than at-keep.
func (p *publishLog) add(seq uint64, at, keep int64) {
	stale := 0
	for stale < len(p.entries) && p.entries[stale].at < at-keep {
		stale++
	}
	if len(p.entries) == publishLogMax {
		stale = max(stale, publishLogMax/2)
	}
	// Compact the slice only when half of its entries are stale, so that the amortized cost per row
	// is constant.
	if stale > 0 && stale >= len(p.entries)/2 {
		p.entries = p.entries[:copy(p.entries, p.entries[stale:])]
	}
	p.entries = append(p.entries, published{seq, at})
}

// at returns the publish time of row seq, if it is still in the log.
func (p *publishLog) at(seq uint64) (int64, bool) {
	es := p.entries
	i := sort.Search(len(es), func(i int) bool { return es[i].seq >= seq })
	if i < len(es) && es[i].seq == seq {
		//mutant:term-from-send last at 1
		return es[i].at, true
	}
	return 0, false
}
