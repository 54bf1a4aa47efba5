package epoch

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// Tests write the limits of a document as words. "api=100" is a budget of 100/s with the class "all", and
// "api=100:a,b" has two classes with equal reserves. "#user=50" is a key limit of 50/min.

// written returns the document with the given limits, in canonical order.
func written(limits string) *Document {
	d := &Document{Cluster: "edge", Nodes: []Node{{"ams", 1}}, Sizes: Sizes{}}
	for _, word := range strings.Fields(limits) {
		name, value, _ := strings.Cut(word, "=")
		value, classes, hasClasses := strings.Cut(value, ":")
		units, _ := strconv.ParseInt(value, 10, 64)
		if name, isKeyLimit := strings.CutPrefix(name, "#"); isKeyLimit {
			d.KeyLimits = append(d.KeyLimits, policy.Limit{Name: name, Per: []policy.Source{{From: policy.Client}}, Default: perMinute(units)})
			continue
		}
		if !hasClasses {
			classes = "all"
		}
		b := Budget{Name: name, Unit: "/s", Burst: time.Second, Spec: allocator.Spec{Budget: allocator.Rate(units) * allocator.Unit, Weights: []int64{1}}}
		names := strings.Split(classes, ",")
		for _, class := range names {
			b.Spec.Classes = append(b.Spec.Classes, allocator.ClassSpec{Name: class, Reservation: b.Spec.Budget / allocator.Rate(len(names))})
		}
		d.Budgets = append(d.Budgets, b)
	}
	d.Canonical()
	return d
}

// wantLimits checks that d is valid, and has the given limits.
func wantLimits(t *testing.T, what string, d *Document, want string) {
	t.Helper()
	var words []string
	for _, b := range d.Budgets {
		var classes []string
		for _, c := range b.Spec.Classes {
			classes = append(classes, c.Name)
		}
		words = append(words, strings.TrimSuffix(fmt.Sprintf("%s=%d:%s", b.Name, b.Spec.Budget/allocator.Unit, strings.Join(classes, ",")), ":all"))
	}
	for _, l := range d.KeyLimits {
		words = append(words, fmt.Sprintf("#%s=%d", l.Name, l.Default.Amounts[0].Units))
	}
	if got := strings.Join(words, " "); got != want || d.Validate() != nil {
		t.Errorf("%s: got %q, want %q (error: %v)", what, got, want, d.Validate())
	}
}

// valueOf returns the value of the one limit that is given.
func valueOf(limit string) LimitValue { return written(limit).LimitValues()[0] }

var shop, blog = Program("shop"), Program("blog")

func requestOf(source Source, d *Document) Request {
	return Request{Source: source, Declared: d.Declarations(), Asked: d}
}

// deployed returns d after a source has loaded the limits, at all of its replicas.
func (d *Document) deployed(source Source, limits string) *Document {
	return d.WithChanges(requestOf(source, written(limits)))
}

// overridden returns d after `subak limit` has set the limits.
func (d *Document) overridden(limits string) *Document {
	out := d.Clone()
	for _, v := range written(limits).LimitValues() {
		if err := out.SetValue(v); err != nil {
			panic(err)
		}
	}
	out.NoteOverrides(d)
	return out
}

// waitingFor returns d with the values noted as earlier than its overrides.
func (d *Document) waitingFor(limits ...string) *Document {
	out := d.Clone()
	for _, limit := range limits {
		out.NoteWaiting(valueOf(limit))
	}
	return out
}

// pinned returns d after `subak limit --pin` has set the limits.
func (d *Document) pinned(limits string) *Document {
	pins := d.PinSet()
	for _, v := range written(limits).LimitValues() {
		pins = pins.With(v, 1)
	}
	out, err := d.WithPins(pins)
	if err != nil {
		panic(err)
	}
	return out
}

// unpinned returns d after its pins have been ended.
func (d *Document) unpinned() *Document {
	out, _ := d.WithPins(d.PinSet().Without(func(LimitValue) bool { return true })) // only a pin can fail
	return out
}

// edited returns a changed copy of d.
func (d *Document) edited(edit func(*Document)) *Document {
	out := d.Clone()
	out.KeyLimits, out.Sizes = slices.Clone(d.KeyLimits), d.Sizes.Raised(nil)
	edit(out)
	out.Canonical()
	return out
}

func wantLines[T any](t *testing.T, what string, got []T, want ...string) {
	t.Helper()
	if !slices.EqualFunc(got, want, func(x T, line string) bool { return fmt.Sprint(x) == line }) {
		t.Errorf("%s:\n got %v\nwant %q", what, got, want)
	}
}
