package epoch

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/model/api"
)

// A pin is a value that only `subak limit` changes. Pins form a layer above the rest of a document, which has their
// values in force. Reloads, rollouts and merges work on [Document.Unpinned], exactly as if there were no pins, and
// the pins are then put on their result. So no deploy competes with a pin. pin_end.go merges the pins of two sides.

const (
	// pinsMax bounds the pins of a document, including those whose limits have been removed.
	pinsMax = 4096
	// endedPinsMax bounds Notes.EndedPins and Notes.OutdatedPins. The oldest are dropped first.
	endedPinsMax = 64
)

// Pin is one pinned value.
type Pin struct {
	// Value has no Reserves, because the classes keep the parts that were deployed.
	Value LimitValue `json:"value"`
	// Millis is when the pin was set, in Unix time by that node's clock. It identifies the pin, and is compared with a [PinEnd].
	Millis int64 `json:"millis"`
	// Deployed is the value without the pin. It is zero while the limit does not exist.
	Deployed LimitValue `json:"deployed,omitzero"`
	// TenantPeriod is the deployed period of the tenants that copy a budget's limit.
	TenantPeriod time.Duration `json:"tenant_period_ns,omitempty"`
}

// InForce reports whether the pinned limit exists.
func (p Pin) InForce() bool { return p.Deployed.Name() != "" }

// UnpinCommand returns the command that ends the pin.
func (p Pin) UnpinCommand() string { return "subak limit " + shellWord(p.Value.Name()) + " --unpin" }

// PinCommand returns the command that sets the pin.
func (p Pin) PinCommand() string { return commandsSetting([]LimitValue{p.Value}, " --pin")[0] }

func (p Pin) id() uint64 { return digestOf(p.Value, p.Millis) }

func comparePins(a, b Pin) int { return a.Value.compareLimit(b.Value) }

// pinOf returns the pin of a limit, if there is one.
func (d *Document) pinOf(limit LimitValue) (Pin, bool) { return d.PinSet().pinOf(limit) }

// SamePins reports whether both documents have the same pins, whichever values are deployed.
func (d *Document) SamePins(o *Document) bool {
	return slices.EqualFunc(d.Pins, o.Pins, func(a, b Pin) bool { return a.id() == b.id() })
}

// Unpinned returns the configuration as it would be without pins. The result may be d itself.
func (d *Document) Unpinned() *Document {
	if len(d.Pins) == 0 {
		return d
	}
	out := d.Clone()
	out.Pins = nil
	for _, p := range d.Pins {
		switch {
		case p.Deployed.Budget != "":
			out.setRate(p.Deployed, p.TenantPeriod)
		case p.Deployed.KeyLimit != "":
			out.setAmount(p.Deployed)
		}
	}
	return out
}

// PinSet is a set of pins apart from any limits. It is never modified in place.
type PinSet struct {
	pins []Pin
	// The other fields are those of [Notes].
	ended, outdated, doubted []uint64
	ends                     []PinEnd
}

// PinSet returns d's pins.
func (d *Document) PinSet() PinSet { return d.Notes.withPins(d.Pins) }

func (n *Notes) withPins(pins []Pin) PinSet {
	return PinSet{pins: pins, ended: n.EndedPins, outdated: n.OutdatedPins, doubted: n.DoubtedPins, ends: n.PinEnds}
}

// sameNotes reports whether the sets differ at most in their pins.
func (s PinSet) sameNotes(o PinSet) bool {
	sameIDs := slices.Equal(s.ended, o.ended) && slices.Equal(s.outdated, o.outdated) && slices.Equal(s.doubted, o.doubted)
	return sameIDs && reflect.DeepEqual(s.ends, o.ends)
}

func (s PinSet) pinOf(limit LimitValue) (Pin, bool) {
	if i := slices.IndexFunc(s.pins, func(p Pin) bool { return p.Value.sameLimit(limit) }); i >= 0 {
		return s.pins[i], true
	}
	return Pin{}, false
}

func (s PinSet) has(p Pin) bool {
	own, pinned := s.pinOf(p.Value)
	return pinned && own.id() == p.id()
}

func (s PinSet) doubts(p Pin) bool { return slices.Contains(s.doubted, p.id()) }

// pinsAt reports whether s pins v's limit at that value, in whichever period it is written.
func (s PinSet) pinsAt(v LimitValue) bool {
	p, pinned := s.pinOf(v)
	return pinned && p.Value.Equivalent(v)
}

// HasUndoubted reports whether s has a pin of v that is not in doubt.
func (s PinSet) HasUndoubted(v LimitValue) bool {
	p, pinned := s.pinOf(v)
	return pinned && p.Value.Equal(v) && !s.doubts(p)
}

// Without returns s with the pins of the selected values ended. Unlike [PinSet.Unpinning], it ends no pin of another side.
func (s PinSet) Without(selected func(LimitValue) bool) PinSet {
	out := s
	out.pins, out.doubted = nil, nil
	for _, p := range s.pins {
		if selected(p.Value) {
			out.ended = withEnded(out.ended, p.id())
			continue
		}
		out.pins = append(out.pins, p)
		if s.doubts(p) {
			out.doubted = append(out.doubted, p.id())
		}
	}
	return out
}

// With returns s with a pin of v, which replaces a pin of the same limit with another value.
func (s PinSet) With(v LimitValue, millis int64) PinSet {
	if slices.ContainsFunc(s.pins, func(p Pin) bool { return p.Value.Equal(v) }) {
		return s
	}
	v.Reserves = nil
	s, p := s.Without(v.sameLimit), Pin{Value: v, Millis: millis}
	for slices.Contains(s.ended, p.id()) {
		p.Millis++
	}
	s.pins = append(s.pins, p)
	slices.SortFunc(s.pins, comparePins)
	return s
}

// withEnded returns a new list with the IDs that ended lacks, or ended itself if there are none.
func withEnded(ended []uint64, ids ...uint64) []uint64 {
	for _, id := range ids {
		if !slices.Contains(ended, id) {
			ended = append(slices.Clip(ended), id)
		}
	}
	return ended[max(len(ended)-endedPinsMax, 0):]
}

// PinError means that a limit has been changed so that it cannot take its pinned value.
type PinError struct {
	Pin   Pin
	Cause error
}

func (e *PinError) Error() string {
	return fmt.Sprintf("%s is pinned at %v, but %v", e.Pin.Value.Subject(), e.Pin.Value, e.Cause)
}

var errOtherKind = errors.New("this change gives it another unit, or no amount for that period")

// WithPins returns d with the pins of s instead of its own. Its error is a [PinError]. The result may be d itself.
func (d *Document) WithPins(s PinSet) (*Document, error) {
	out := d.Unpinned()
	if len(s.pins) == 0 && s.sameNotes(out.PinSet()) {
		return out, nil
	}
	out = out.Clone()
	out.Canonical()
	out.Notes.EndedPins, out.Notes.OutdatedPins = s.ended, s.outdated
	out.Notes.DoubtedPins, out.Notes.PinEnds = s.doubted, s.ends
	for _, p := range s.pins {
		if err := out.put(Pin{Value: p.Value, Millis: p.Millis}); err != nil {
			return nil, &PinError{p, err}
		}
	}
	return out, nil
}

// put appends a pin, and puts its value in force if d has its limit.
func (d *Document) put(p Pin) error {
	if !d.hasSubjectOf(p.Value) {
		d.Pins = append(d.Pins, p)
		return nil
	}
	if v, ok := d.ValueOf(p.Value); !ok || v.Unit != p.Value.Unit {
		return errOtherKind
	}
	if err := d.endOverride(p.Value); err != nil {
		return err
	}
	p.Deployed, _ = d.ValueOf(p.Value)
	if b := d.budget(p.Value.Budget); b != nil {
		if i := slices.IndexFunc(d.Budgets, func(t Budget) bool { return d.copiesLimit(&t, b) }); i >= 0 {
			p.TenantPeriod = d.Budgets[i].Tenant.Period
		}
	}
	d.Pins = append(d.Pins, p)
	return d.SetValue(p.Value)
}

func (d *Document) hasSubjectOf(v LimitValue) bool {
	return d.budget(v.Budget) != nil || d.keyLimit(v.KeyLimit) != nil
}

// endOverride restores the value that a plain `subak limit` has replaced, so that the end of a pin does not bring
// that override back.
func (d *Document) endOverride(limit LimitValue) error {
	deployed, ok := FindLimit(d.Notes.Overridden, limit)
	if !ok {
		return nil
	}
	err := d.SetValue(deployed)
	d.Notes.Overridden = replaceSelected(d.Notes.Overridden, nil, limit.sameLimit)
	return err
}

// WithMergedPins returns d with the pins of the sides that neither has ended. If the other side has changed a limit so
// that it cannot take its pin, the limit stays as the pin's side has it. If that is impossible too, the pin ends.
func (d *Document) WithMergedPins(winner, lost *Document) *Document {
	pins, restored := winner.PinSet().merged(lost.PinSet()), map[string]bool{}
	for {
		out, err := d.WithPins(pins)
		misfit, failed := errors.AsType[*PinError](err)
		if !failed {
			return out
		}
		value, side := misfit.Pin.Value, lost
		if winner.PinSet().has(misfit.Pin) {
			side = winner
		}
		taken := d.Unpinned().taking(side.Unpinned(), func(subject string) bool { return subject == value.Subject() })
		if restored[value.Subject()] || taken.Validate() != nil {
			pins = pins.Without(value.sameLimit)
		} else {
			d, restored[value.Subject()] = taken, true
		}
	}
}

// droppedPins describes the pins of the sides that a merge, whose result is d, has not kept although nobody ended them.
func (d *Document) droppedPins(winner, lost *Document) (dropped []Difference) {
	ended := slices.Concat(winner.Notes.EndedPins, lost.Notes.EndedPins, d.Notes.OutdatedPins)
	for _, p := range slices.Concat(winner.Pins, lost.Pins) {
		if kept, _ := d.pinOf(p.Value); !kept.Value.Equivalent(p.Value) && !slices.Contains(ended, p.id()) {
			dropped = append(dropped, Difference{Subject: p.Value.Subject(), What: whatPinned, After: p.Value.String()})
		}
	}
	return dropped
}

const whatPinned = "pinned at"

func diffPins(old, fresh *Document) (out []Difference) {
	for _, p := range old.Pins {
		if _, stays := fresh.pinOf(p.Value); !stays {
			out = append(out, Difference{Subject: p.Value.Subject(), What: "unpinned", Before: p.Value.String()})
		}
	}
	for _, p := range fresh.Pins {
		c := comparison{subject: p.Value.Subject(), out: out}
		was, pinned := old.pinOf(p.Value)
		if pinned {
			c.note(whatPinned, was.Value.String(), p.Value.String())
		} else {
			c.note(whatPinned, "", p.Value.String())
		}
		if was.InForce() && p.InForce() {
			c.note("limit without the pin", was.Deployed.String(), p.Deployed.String())
		}
		out = c.out
	}
	for i := range out {
		out[i].ofPin = true
	}
	return out
}

// validatePins checks what Unpinned relies on.
func (d *Document) validatePins() error {
	if len(d.Pins) > pinsMax {
		return fmt.Errorf("epoch: %d pins, at most %d are allowed", len(d.Pins), pinsMax)
	}
	if len(d.Pins) == 0 {
		return nil
	}
	values := d.LimitValues()
	for i, p := range d.Pins {
		v := p.Value
		inForce, exists := FindLimit(values, v)
		namesOneLimit := (v.Budget == "") != (v.KeyLimit == "") && goodName(v.Name())
		inOrder := i == 0 || comparePins(d.Pins[i-1], p) < 0
		switch {
		case !namesOneLimit || !inOrder:
			return fmt.Errorf("epoch: pin %d names no limit, or is a duplicate or out of order", i)
		case exists != p.InForce() || exists != d.hasSubjectOf(v),
			exists && !p.describes(inForce):
			return fmt.Errorf("epoch: the pin of %s does not match that limit", v.Subject())
		}
	}
	return nil
}

// describes reports whether a limit's value in force is the pinned one, and whether the deployed value
// can take its place.
func (p Pin) describes(inForce LimitValue) bool {
	return inForce.Equivalent(p.Value) && p.Deployed.sameLimit(p.Value) && len(p.Deployed.Reserves) == len(inForce.Reserves)
}

// DescribePins returns the pins for the status.
func (d *Document) DescribePins() (pins []api.Pin) {
	for _, p := range d.Pins {
		limit, _ := limitOf(p.Value.Subject())
		x := api.Pin{Kind: limit.Kind, Name: limit.Name, Value: p.Value.String(), Time: time.UnixMilli(p.Millis).UTC(), Unpin: p.UnpinCommand()}
		if p.InForce() {
			x.Deployed = p.Deployed.String()
		}
		pins = append(pins, x)
	}
	return pins
}
