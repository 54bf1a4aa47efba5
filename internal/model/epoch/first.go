package epoch

import (
	"errors"

	"github.com/subak-io/subak/allocator/ledger"
)

// Found makes the first epoch of a lineage that is named by a nonce, so that it differs from
// every other lineage with the same document (rule "fresh-lineage"). former is the epoch of
// the lineage that it replaces, or nil; its earlier contents are still refused as old files.
// Found sorts d canonically.
//
// The nonce is written as the hash of a parent of version 0 that never existed. So the record
// needs no new field, and every release reads it.
func Found(d *Document, nonce uint64, former *Record, dir *ledger.Directory) (*Record, error) {
	if nonce == 0 {
		return nil, errors.New("epoch: the nonce of a lineage cannot be 0")
	}
	own, err := ContentOf(d)
	if err != nil {
		return nil, err
	}
	c := &content{Version: 1, Parent: name{Hash: nonce}, Root: nonce, ParentRoster: d.NodeNames(), History: []uint64{own}}
	if former != nil && len(former.History) > 0 {
		c.History = former.History
	}
	return assemble(c, d, dir)
}
