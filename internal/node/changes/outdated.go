package changes

import (
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/protocol"
)

// IsOutdated reports whether a row, which may be nil, comes from a node that could not read an epoch with pins.
func IsOutdated(row *ledger.Row) bool {
	_, flags := parseSourceField(row)
	return row != nil && flags&protocol.ReadsPins == 0
}
