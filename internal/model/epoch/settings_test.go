package epoch

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func perMinute(units int64) policy.Allowed {
	return policy.Allowed{Amounts: []policy.Amount{{Units: units, Period: time.Minute}}}
}

// withBudgets returns a document with n budgets of the given limit, and a key limit.
func withBudgets(n int, units int64) *Document {
	d := scaled(units)
	model := *d.budget("origin")
	d.Budgets = nil
	for i := range n {
		model.Name = fmt.Sprintf("b%04d", i)
		d.Budgets = append(d.Budgets, model)
	}
	d.KeyLimits, d.Sizes = []policy.Limit{{Name: "user", Per: []policy.Source{{From: policy.Client}}, Default: perMinute(units)}}, Sizes{}
	d = d.Clone()
	d.Canonical()
	return d
}

func TestARevertStaysAtAThousandBudgets(t *testing.T) {
	dir := ledger.NewDirectory()
	active := withBudgets(1000, 50)
	active = active.WithSource(Operators, active)
	bad, reverted := withBudgets(1000, 500), active.Clone()
	bad.KeyLimits = nil
	reverted.NoteReplacing(active, bad)
	r := child(t, rootRecord(t, active.Clone(), dir), Edit{Document: reverted}, dir)
	t.Logf("the epoch takes %d of %d bytes", len(r.Epoch.Body), BodyMax)
	for _, got := range []*Document{Reconcile(active, bad, reverted), Reconcile(active, reverted, bad)} {
		if differs := Diff(active, got); len(differs) > 0 {
			t.Errorf("%d differences, such as %v", len(differs), differs[0])
		}
	}
}

// Stored epochs have these strings.
func TestTheStoredFormOfAmendedSettingsIsStable(t *testing.T) {
	active, pending, next := withBudgets(1, 50), withBudgets(1, 10), withBudgets(1, 80)
	pending.Budgets[0].Allowances, pending.Budgets[0].Shadow = []Allowance{{5, calendar.Day}}, true
	next.NoteReplacing(active, pending.Without(func(name string) bool { return name == "sin" }))
	const want = `{"amended":["budget b0000: allowances","budget b0000: limit","budget b0000: reserves","budget b0000: settings",` +
		`"key limit user: limit","node list: settings"],"values":{"budget b0000":["10/s in shadow","80/s"],"key limit user":["10/min","80/min"]}}`
	if got, _ := json.Marshal(next.Notes); string(got) != want {
		t.Errorf("the notes are %s", got)
	}
	older := Document{Notes: Notes{Amended: []string{"budget a: class high: reservation", "budget a: burst", "node sin: removed"}}}
	if got := older.amended(); !got[setting{"budget a", reservesPart}] || !got[setting{"budget a", otherPart}] || !got[setting{nodesSubject, otherPart}] {
		t.Errorf("the notes of an older release give %v", got)
	}
}

// eachField calls visit with a function that changes one field of v, for every field that can be reached.
func eachField(v reflect.Value, path string, visit func(path string, change func())) {
	if v.Type() == reflect.TypeFor[netip.Prefix]() {
		visit(path, func() { v.Set(reflect.ValueOf(netip.MustParsePrefix("10.0.0.0/8"))) })
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			eachField(v.Field(i), path+"."+v.Type().Field(i).Name, visit)
		}
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		eachField(v.Elem(), path, visit)
	case reflect.Slice:
		if strings.HasSuffix(path, ".Except.Except") { // an exception has none
			return
		}
		if v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		eachField(v.Index(0), path, visit)
	case reflect.Map:
		visit(path, func() {
			v.Set(reflect.MakeMap(v.Type()))
			v.SetMapIndex(reflect.ValueOf("x").Convert(v.Type().Key()), reflect.New(v.Type().Elem()).Elem())
		})
	case reflect.Bool:
		visit(path, func() { v.SetBool(!v.Bool()) })
	case reflect.String:
		if strings.HasSuffix(path, ".Model") { // only a listener's rule has one
			return
		}
		visit(path, func() { v.SetString(v.String() + PoolFirst) }) // the only text that is a valid mode
	default:
		visit(path, func() {
			switch {
			case v.Type() == reflect.TypeFor[time.Duration]():
				v.SetInt(v.Int() + int64(time.Minute))
			case v.CanInt():
				v.SetInt(v.Int() + 1)
			default:
				v.SetUint(v.Uint() + 1)
			}
		})
	}
}

// A field that the plan omits would change unannounced, and a reload would take the file for unedited.
func TestEveryFieldOfALimitIsMergedAndShown(t *testing.T) {
	// These identify a limit or follow from other fields, so they never change alone.
	derived := []string{"Budget.Spec.Weights", "Budget.Tenant.Budget", "Budget.Tenant.Name"}
	build := func(changed string) (d *Document, paths []string) {
		d = withBudgets(1, 50)
		b, size := &d.Budgets[0], Size{Period: time.Minute, Largest: 5}
		b.Tenants = []Tenants{{Class: b.Spec.Classes[0].Name}}
		b.Spec.Floors = [][]allocator.Rate{slices.Repeat([]allocator.Rate{1}, len(d.Nodes))}
		b.Spec.Caps = [][]allocator.Rate{slices.Repeat([]allocator.Rate{9}, len(d.Nodes))}
		for name, root := range map[string]any{"Budget": b, "Size": &size, "KeyLimit": &d.KeyLimits[0]} {
			eachField(reflect.ValueOf(root), name, func(path string, change func()) {
				paths = append(paths, path)
				if path == changed {
					change()
				}
			})
		}
		d.Sizes = Sizes{b.Name: size}
		return d, paths
	}
	base, paths := build("")
	for _, path := range paths {
		changed, _ := build(path)
		if !slices.Contains(derived, path) && (base.SameSettings(changed) || len(Diff(base, changed)) == 0) {
			t.Errorf("%s: the merge sees a change: %v; the plan shows %v", path, !base.SameSettings(changed), Diff(base, changed))
		}
	}
}
