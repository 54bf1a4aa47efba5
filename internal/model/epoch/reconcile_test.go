package epoch

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestRuleLowerStays_WhicheverChangeWins(t *testing.T) {
	type edit func(*Document)
	limit := func(units int64) edit {
		return func(d *Document) { d.budget("origin").Spec = scaled(units).Budgets[0].Spec }
	}
	allowance := func(amount int64) edit {
		return func(d *Document) { d.budget("origin").Allowances = []Allowance{{amount, calendar.Month}} }
	}
	keyLimit := func(units int64) edit {
		return func(d *Document) {
			d.KeyLimits = []policy.Limit{{Name: "user", Default: policy.Allowed{Amounts: []policy.Amount{{Units: units, Period: time.Minute}}}}}
		}
	}
	burst := func(d *Document) { d.budget("origin").Burst = 2 * time.Second }
	block := func(d *Document) {
		d.Budgets = append(d.Budgets, d.budget("origin").ForTenant(TenantOf{Name: "acme"}, allocator.Unit))
	}
	remove := func(d *Document) { d.Budgets = d.Budgets[:1] }
	forget := func(d *Document) { *d = *d.Without(func(name string) bool { return name == "sin" }) }
	restore := func(d *Document) { // without the values, which would show the order
		d.NoteReplacing(scaled(50), scaled(10))
		d.Notes.Values = nil
	}
	made := func(edits ...edit) *Document {
		d := scaled(50)
		for _, e := range slices.Concat([]edit{keyLimit(60)}, edits) {
			e(d)
			d.Canonical()
		}
		return d
	}
	for name, tc := range map[string]struct {
		lost, winner edit
		want         []edit
		dropped      string
	}{
		"a lowered limit against another setting": {limit(10), burst, []edit{limit(10)}, "burst 1s -> 2s"},
		"another setting against a lowered limit": {burst, limit(10), []edit{limit(10)}, "burst 1s -> 2s"},
		"another setting against a raised limit":  {burst, limit(80), []edit{limit(80)}, "burst 1s -> 2s"},
		"a lowered limit against a raised one":    {limit(10), limit(80), []edit{limit(10)}, "limit 50/s -> 80/s"},
		"a raised limit against another setting":  {limit(80), burst, []edit{limit(80)}, "burst 1s -> 2s"},
		"a lowered limit against its removal":     {limit(10), remove, []edit{limit(10)}, "origin: removed"},
		"a lowered limit against forget":          {limit(10), forget, []edit{limit(10), forget}, ""},
		"forget against a lowered limit":          {forget, limit(10), []edit{limit(10), forget}, ""},
		"a lowered limit against an allowance":    {limit(10), allowance(5), []edit{limit(10), allowance(5)}, ""},
		"an allowance against a lowered limit":    {allowance(5), limit(10), []edit{limit(10), allowance(5)}, ""},
		"a tenant's limit against a setting":      {block, burst, []edit{block, burst}, ""},
		"a lowered key limit against a setting":   {keyLimit(6), burst, []edit{keyLimit(6), burst}, ""},
		"a raised key limit against a setting":    {keyLimit(600), burst, []edit{keyLimit(600), burst}, ""},
		"a lowered limit against its restoration": {limit(10), restore, []edit{limit(10)}, "origin: limit 10/s -> 50/s"},
		"a restored limit against a lowered one":  {restore, limit(10), []edit{limit(10)}, "origin: limit 10/s -> 50/s"},
		"a restored limit against a raised one":   {restore, limit(80), nil, "limit 50/s -> 80/s"},
		"a setting against a key limit":           {burst, keyLimit(6), []edit{burst, keyLimit(6)}, ""},
		"a removal against a key limit":           {remove, keyLimit(6), []edit{remove, keyLimit(6)}, ""},
		"two raised key limits":                   {keyLimit(100), keyLimit(600), []edit{keyLimit(100)}, "600"},
		"the same change twice":                   {limit(10), limit(10), []edit{limit(10)}, ""},
	} {
		got := Reconcile(made(), made(tc.lost), made(tc.winner))
		if differs := Diff(made(tc.want...), got); len(differs) > 0 {
			// make suite NAME=mutants recognizes this form.
			t.Errorf(`checker "reconciled" objects at a peak of 0 ppm: %s: the result differs in %v`, name, differs)
		}
		if dropped := strings.Join(got.Notes.Dropped, "; "); !strings.Contains(dropped, tc.dropped) || tc.dropped == "" && dropped != "" {
			t.Errorf("%s: dropped %q, want %q", name, dropped, tc.dropped)
		}
		if again := Reconcile(made(), made(tc.lost), got); len(Diff(got, again)) > 0 || !slices.Equal(again.Notes.Dropped, got.Notes.Dropped) {
			t.Errorf("%s: reconciling again changes %v, %q", name, Diff(got, again), again.Notes.Dropped)
		}
	}
}

func TestWhatTheWinnerHasTakenBackStaysTakenBack(t *testing.T) {
	base := scaled(50)
	base.Canonical()
	base.budget("origin").Allowances = []Allowance{{1000, calendar.Month}}
	pending := base.Without(func(name string) bool { return name == "sin" })
	pending.budget("origin").Allowances = []Allowance{{5000, calendar.Month}}
	winner := base.Clone()
	winner.NoteReplacing(base, pending)
	if differs := Diff(base, Reconcile(base, pending, winner)); len(differs) > 0 {
		t.Errorf("the result differs in %v", differs)
	}
}

func TestRuleLaterValueStays_WhicheverChangeWins(t *testing.T) {
	made := func(units int64) *Document {
		d := scaled(units)
		d.KeyLimits = []policy.Limit{{Name: "user", Default: policy.Allowed{Amounts: []policy.Amount{{Units: units, Period: time.Minute}}}}}
		d.Canonical()
		return d
	}
	after := func(values ...int64) *Document {
		d := made(50)
		for _, units := range values {
			next := made(units)
			next.NoteReplacing(made(50), d)
			d = next
		}
		return d
	}
	for name, tc := range map[string]struct {
		one, other *Document
		want       int64
		alarm      bool
	}{
		"one side has moved on":               {after(25, 10, 50), after(10), 50, false},
		"it never had the other's value":      {after(25, 50), after(10), 10, true},
		"it had the value before they parted": {after(10, 50, 80), after(10, 50, 10), 10, true},
		"each has had the other's value":      {after(10, 25), after(25, 10), 10, true},
	} {
		for _, got := range []*Document{Reconcile(made(50), tc.one, tc.other), Reconcile(made(50), tc.other, tc.one)} {
			if differs := Diff(made(tc.want), got); len(differs) > 0 || tc.alarm != (len(got.Notes.Dropped) > 0) {
				t.Errorf(`checker "reconciled" objects at a peak of 0 ppm: %s: the result differs in %v, and has dropped %q`, name, differs, got.Notes.Dropped)
			}
		}
	}
}

func TestAnEpochConsidersOnlyWhatItsAuthorHadSeen(t *testing.T) {
	dir := ledger.NewDirectory()
	active := rootRecord(t, scaled(50), dir)
	for _, earlier := range []int64{10, 50} {
		active = child(t, active, Edit{Document: scaled(earlier)}, dir)
	}
	lowered := child(t, active, Edit{Document: scaled(10)}, dir)
	after := func(r *Record, units int64, replaces ...*Record) *Record {
		return child(t, active, Edit{Document: scaled(units), Above: r.Epoch.ID.Version, Replaces: replaces}, dir)
	}
	if after(lowered, 60).Considers(lowered) {
		t.Error("a rival considers a change, because an earlier one had the same content")
	}
	later := active
	for range 3 { // as when the members have removed the node that made the change
		later = child(t, later, Edit{Document: scaled(50)}, dir)
	}
	if later.Considers(lowered) || !later.ReachesBackTo(active) {
		t.Error("a descendant of the parent considers a change, because an earlier one had the same content")
	}
	if !child(t, child(t, lowered, Edit{Document: scaled(20)}, dir), Edit{Document: scaled(30)}, dir).Considers(lowered) {
		t.Error("an epoch does not consider its ancestor")
	}
	resized := child(t, active, Edit{Document: scaled(50).WithSizes(Sizes{"origin": {Largest: 5}})}, dir)
	if after(resized, 60).Considers(resized) {
		t.Error("a rival considers a change that has only sizes")
	}
	replacement := after(lowered, 60, lowered)
	if !replacement.Considers(lowered) || !after(replacement, 70, replacement).Considers(lowered) {
		t.Error("a change does not consider one that it has replaced")
	}
}

func TestNotesComeBackFromTheBodyAndAreNoContent(t *testing.T) {
	dir := ledger.NewDirectory()
	first, d := rootRecord(t, three(), dir), three()
	d.Notes = Notes{Dropped: []string{"a change"}, Forgotten: []string{"gru"}}
	e := child(t, first, Edit{Document: d}, dir).Epoch
	got, err := Decode(e.ID, e.Body, dir)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(got.Doc.Notes.Dropped, d.Notes.Dropped) || !slices.Equal(got.Doc.Notes.Forgotten, d.Notes.Forgotten) || !got.Same(first) {
		t.Errorf("notes %+v, the same content: %v", got.Doc.Notes, got.Same(first))
	}
}

func TestALimitThatOneSideHasRemovedReturnsOnlyIfTheOtherNeedsIt(t *testing.T) {
	base := written("api=100 web=10 #user=50")
	// again returns base after a pending change has been taken back.
	again := func(pending *Document) *Document {
		d := base.Clone()
		d.NoteReplacing(base, pending)
		return d
	}
	for name, x := range map[string]struct {
		lost *Document
		want string
	}{
		"untouched":               {base, "web=10"},
		"removed and added again": {again(written("web=10")), "api=100 web=10 #user=50"},
		"raised and set back":     {again(written("api=200 web=10 #user=90")), "web=10"},
		"a setting and back":      {again(base.edited(func(d *Document) { d.Budgets[0].Revocable, d.KeyLimits[0].Sliding = true, true })), "web=10"},
		"a new allowance":         {base.edited(func(d *Document) { d.Budgets[0].Allowances = []Allowance{{Amount: 1, Per: "day"}} }), "api=100 web=10"},
	} {
		wantLimits(t, name, Reconcile(base, x.lost, written("web=10")), x.want)
	}
	wantLimits(t, "removed by the lost side, and changed by the winner", Reconcile(base, written("#user=50"), written("api=50 web=10 #user=50")), "api=50 #user=50")
}

func TestAMergeTakesTheSettingsThatOnlyTheLostSideHasChanged(t *testing.T) {
	withAllowance := func(d *Document, amount int64) *Document {
		return d.edited(func(d *Document) { d.Budgets[0].Allowances = []Allowance{{Amount: amount, Per: "day"}} })
	}
	base := withAllowance(written("api=100 #user=50"), 5)
	lost := withAllowance(base, 9).edited(func(d *Document) { d.KeyLimits[0].Shadow = true })
	got := Reconcile(base, lost, withAllowance(written("api=50 #user=50"), 5))
	wantLimits(t, "limits", got, "api=50 #user=50")
	if got.Budgets[0].Allowances[0].Amount != 9 || !got.KeyLimits[0].Shadow || len(got.Notes.Dropped) > 0 {
		t.Errorf("got %+v and %+v, with the dropped changes %q", got.Budgets[0].Allowances, got.KeyLimits[0], got.Notes.Dropped)
	}
}

func TestAMergeReportsADroppedSettingButNoValueThatASideHasMovedOnFrom(t *testing.T) {
	base := written("api=100")
	lowered := written("api=10").edited(func(d *Document) { d.Budgets[0].Revocable = true })
	lifted := written("api=50")
	lifted.NoteReplacing(base, written("api=10"))
	got := Reconcile(base, lowered, lifted)
	wantLimits(t, "limits", got, "api=50")
	wantLines(t, "dropped", got.Notes.Dropped, "budget api: revocable no -> yes")
}
