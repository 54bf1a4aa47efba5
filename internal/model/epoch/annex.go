package epoch

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// An annex carries what released versions would refuse as an unknown field. It is a second
// DEFLATE stream of JSON after the record's. They stop reading at the end of the first, but store
// and forward the whole body.
//
// The hash of the annex is the last entry of the record's history, where they take it for the
// content of an ancestor. So the id covers the annex too. The first epoch of a list has no
// history, and so no annex: its id is the same in every version.
type extension struct {
	Sizes Sizes `json:"sizes"`
}

// seal returns the annex of a record, or nil if it needs none, and adds its hash to the history.
func (c *content) seal() (plain []byte, err error) {
	if c.Document.Sizes == nil {
		return nil, nil
	}
	if plain, err = json.Marshal(extension{c.Document.Sizes}); err != nil {
		return nil, fmt.Errorf("epoch: encode: %w", err)
	}
	c.History, c.sealed = append(slices.Clip(c.History[:min(len(c.History), HistoryMax-1)]), hashOf(plain)), true
	return plain, nil
}

// readExtension reads what follows the record in a body. It skips unknown fields, so that a later
// version can add some.
func (c *content) readExtension(rest *bytes.Reader) error {
	if rest.Len() == 0 {
		return nil
	}
	plain, err := inflate(rest)
	if err != nil {
		return err
	}
	if len(c.History) < 2 || c.History[len(c.History)-1] != hashOf(plain) {
		return errors.New("epoch: the annex is not the one that the record names")
	}
	var a extension
	if err := json.Unmarshal(plain, &a); err != nil {
		return fmt.Errorf("epoch: decode the annex: %w", err)
	}
	c.Document, c.sealed = *c.Document.WithSizes(a.Sizes), true
	return nil
}

// ancestors returns the history without the hash of the annex.
func (c *content) ancestors() []uint64 {
	if c.sealed {
		return c.History[:len(c.History)-1]
	}
	return c.History
}
