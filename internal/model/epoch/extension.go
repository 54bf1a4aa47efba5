package epoch

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// extension holds the fields that are excluded from the content hash. It is encoded as a second
// DEFLATE stream of JSON after the record's stream.
//
// The extension's hash is the last entry of the record's history, so the epoch ID covers the
// extension. The first epoch of a cluster with listed nodes has no history and thus no extension.
type extension struct {
	Sizes Sizes `json:"sizes"`
	Notes Notes `json:"notes,omitzero"`
}

// Notes are what the cluster records about earlier changes. They pass from epoch to epoch, but a stored
// epoch may lack any of them. The lists are never modified in place, and are nil if they are empty.
type Notes struct {
	// Dropped describes, in sorted order, the parts of accepted changes that lost against a concurrent
	// change. An operator clears it by applying a file.
	Dropped []string `json:"dropped,omitempty"`
	// Amended names, in sorted order, the settings that the replaced changes since the active epoch have changed.
	// A setting that has returned to its value in the active epoch is visible nowhere else (see settings.go).
	Amended []string `json:"amended,omitempty"`
	// Forgotten lists the nodes that an operator has declared dead and has not added again, oldest first.
	Forgotten []string `json:"forgotten,omitempty"`
	// Retired is like Forgotten, for the nodes that were removed after a handover. A file may add them again.
	Retired []string `json:"retired,omitempty"`
	// Values has the values, oldest first, of each limit that has had several since the active epoch (see values.go).
	Values map[string][]string `json:"values,omitempty"`
	// OnlyCommanded has, in sorted order, the limits of Values whose deployed value has stayed the same throughout.
	OnlyCommanded []string `json:"only_commanded,omitempty"`
	// Postponed is the change of nodes that waits until it can finish, or nil.
	Postponed *Postponed `json:"postponed,omitempty"`
	// Overridden has the earlier values of the limits that `subak limit` has set (see override.go).
	Overridden []LimitValue `json:"overridden,omitempty"`
	// EndedPins identifies the latest pins that were ended or replaced, oldest first, so that no merge restores them.
	EndedPins []uint64 `json:"ended_pins,omitempty"`
	// PinEnds has the latest commands that have ended a pin, oldest first (see pin_end.go).
	PinEnds []PinEnd `json:"pin_ends,omitempty"`
	// OutdatedPins identifies the latest pins that a merge has ended for one of those commands, so that each is reported once.
	OutdatedPins []uint64 `json:"outdated_pins,omitempty"`
	// DoubtedPins identifies the present pins that may have been set before such a command.
	DoubtedPins []uint64 `json:"doubted_pins,omitempty"`
	// Files has the content hashes of reloaded files that resulted in another content, and the hashes of declarations that
	// programs have replaced, newest first.
	Files []uint64 `json:"files,omitempty"`
	// Sources records who has declared each limit (see sources.go).
	Sources Sources `json:"sources,omitempty"`
	// Agreement records the operators' file (see agreement.go). It is nil until the members have agreed on one.
	Agreement *Agreement `json:"agreement,omitempty"`
	// Countings has the ways in which key limits have counted before their present one.
	Countings []policy.FormerCounting `json:"countings,omitempty"`
	// Deployed summarizes the limits of a cluster's only program (see deployed.go).
	Deployed map[string]uint64 `json:"deployed,omitempty"`
}

// seal encodes the record's extension and appends its hash to the history. It returns nil if no
// extension is needed.
func (c *content) seal() (plain []byte, err error) {
	notes := c.Document.Notes
	if c.Document.Sizes == nil && reflect.ValueOf(notes).IsZero() {
		return nil, nil
	}
	if plain, err = json.Marshal(extension{c.Document.Sizes, notes}); err != nil {
		return nil, fmt.Errorf("epoch: encode: %w", err)
	}
	c.History, c.sealed = append(slices.Clip(c.History[:min(len(c.History), HistoryMax-1)]), hashOf(plain)), true
	return plain, nil
}

// readExtension decodes the extension that follows the record in a body. It ignores unknown fields,
// so adding one needs no new format.
func (c *content) readExtension(rest *bytes.Reader) error {
	if rest.Len() == 0 {
		return nil
	}
	plain, err := inflate(rest)
	if err != nil {
		return err
	}
	if len(c.History) < 2 || c.History[len(c.History)-1] != hashOf(plain) {
		return errors.New("epoch: the extension does not match the hash in the record")
	}
	var a extension
	if err := json.Unmarshal(plain, &a); err != nil {
		return fmt.Errorf("epoch: decode the extension: %w", err)
	}
	c.Document, c.sealed = *c.Document.WithSizes(a.Sizes), true
	c.Document.Notes, c.Document.Journal = a.Notes, readJournal(rest)
	return nil
}

// ancestors returns the history without the extension's hash.
func (c *content) ancestors() []uint64 {
	if c.sealed {
		return c.History[:len(c.History)-1]
	}
	return c.History
}
