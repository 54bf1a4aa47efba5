package share

import (
	"encoding/binary"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/varint"
	"github.com/subak-io/subak/internal/base/wide"
)

// A slow budget earns next to nothing while a request waits, so the wait succeeds only if peers have stored tokens. Their
// demand does not show that. But their tokens change so slowly that they can state them in their rows.
//
// These stocks follow the first byte of the extension field ledger.TagBuckets. A budget has
// its index as a varint, and then a varint for each class. A budget whose buckets are all full is left out.

const (
	// partVersion is that first byte. A reader ignores its value.
	partVersion = 2
	// stockParts is the resolution of a stock: it counts in this many parts of the largest request.
	stockParts = 8
	stockMax   = 1<<14 - 1 // two bytes
	// stocksMax is the most bytes that a row has for stocks. Further budgets estimate them, as fast ones do.
	//
	// So with more than about 20 slow budgets in use, a request may wait a second in vain.
	stocksMax = 64
)

// stock is the tokens of a slow budget that all live peers together could grant.
type stock struct {
	classes []int64 // micro-units
	peers   int     // how many peers have stated theirs
}

func (b *Budget) stockUnit() int64 { return b.LargestCost() * (int64(allocator.Unit) / stockParts) }

func (x *Exchange) statesStock(b *Budget) bool {
	return b.Pace().Slow() && !b.Pace().Kind.HoldsPeriod() && x.sizing.exchanges(b)
}

// AppendPart appends to a row's extension field whether this node keeps its buckets, and if so its stocks.
func (x *Exchange) AppendPart(now int64, dst []byte) []byte {
	if x.sizing.byRate {
		return dst
	}
	dst = append(dst, partVersion)
	end := len(dst) + stocksMax
	for _, b := range x.set.awake {
		if !x.statesStock(b) || len(dst)+2*(1+b.Classes()) > end || b.full(now) {
			continue
		}
		dst = binary.AppendUvarint(dst, uint64(b.Index))
		for k := range b.Classes() {
			spare := b.Limiter.Savings().Grantable(now, k) - b.Need(k).Waiting
			dst = binary.AppendUvarint(dst, uint64(min(max(spare/b.stockUnit(), 0), stockMax)))
		}
	}
	return dst
}

func (b *Budget) full(now int64) bool {
	for k := range b.Classes() {
		if tokens, size := b.Limiter.Savings().Level(now, k); tokens < size || size == 0 {
			return false
		}
	}
	return true
}

// readStocks tells the meters of the slow budgets what their peers have stored.
func (x *Exchange) readStocks(now int64) {
	peers := -1
	for _, b := range x.set.awake {
		b.Stored = nil
		if !x.statesStock(b) {
			continue
		}
		if peers < 0 {
			peers = x.sumStocks(now)
		}
		if b.shared.stock.peers == peers {
			b.Stored = b.shared.stock.classes
		}
	}
}

// sumStocks adds up the stocks in the rows of the live peers that exchange tokens, and returns the number of those peers.
func (x *Exchange) sumStocks(now int64) (peers int) {
	for _, b := range x.set.awake {
		clear(b.shared.stock.classes)
		b.shared.stock.peers = 0
	}
	for _, m := range x.node.Epoch.Roster {
		row, part := x.node.PeerPart(m.ID, ledger.TagBuckets)
		if len(part) == 0 || m.ID == x.node.ID || !x.node.Ledger.Live(now, m.ID) {
			continue
		}
		peers++
		if row.Epoch == x.node.Epoch.ID {
			x.addStocks(part[1:])
		}
	}
	return peers
}

func (x *Exchange) addStocks(part []byte) {
	for r := (varint.Reader{Rest: part}); len(r.Rest) > 0; {
		b := x.set.budgets[r.Uint(uint64(len(x.set.budgets)-1))]
		for k := range b.Classes() {
			b.shared.stock.classes[k] += wide.MulDiv(int64(r.Uint(stockMax)), b.stockUnit(), 1, 1<<50)
		}
		if r.Failed {
			x.node.CountDrop("savings-malformed")
			return
		}
		b.shared.stock.peers++
	}
}
