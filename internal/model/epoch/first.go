package epoch

import (
	"errors"

	"github.com/subak-io/subak/allocator/ledger"
)

// Found creates the first epoch of a new lineage (cluster identity). The nonce distinguishes it
// from every other lineage with the same document (rule "fresh-lineage"). former is the last epoch
// of the lineage being replaced, or nil; its history is inherited, so that outdated files are still
// rejected. Found sorts d canonically.
//
// The nonce is encoded as the hash of a fictitious parent with version 0. The record therefore
// needs no field for it.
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
