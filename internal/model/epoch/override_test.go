package epoch

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestAnOverrideLastsUntilItsLimitIsBackAtTheReplacedValue(t *testing.T) {
	file := written("api=100 web=10 #user=50")
	d := file.overridden("api=20 #user=5").overridden("api=30")
	wantLines(t, "overrides", d.Overrides(), "30/s", "5/min")
	wantLines(t, "commands", []string{d.RestoreCommand("api"), d.RestoreCommand("user"), d.RestoreCommand("web")},
		"subak limit api 100/s", "subak limit user 50/min", "")
	wantLines(t, "after one has returned", d.overridden("api=100").Overrides(), "5/min")

	inAnotherPeriod := file.edited(func(d *Document) { d.Sizes["api"] = Size{Period: time.Minute} })
	inAnotherPeriod.NoteOverrides(file)
	wantLines(t, "the same rate for a minute", inAnotherPeriod.Overrides(), "6000/min")

	added := written("api=100 new=1")
	added.NoteOverrides(file)
	wantLines(t, "a limit that had no value", added.Notes.Overridden)
}

func TestOnlyOtherValuesOfAnOverriddenLimitAreNotedAsWaiting(t *testing.T) {
	d := written("api=100 web=10").overridden("api=20").waitingFor("api=50", "api=50", "api=100", "api=20", "web=5")
	inBytes := valueOf("api=7")
	inBytes.Unit = "B/s"
	d.NoteWaiting(inBytes)
	wantLines(t, "earlier values", d.Notes.Overridden, "100/s", "50/s")
	wantLines(t, "after a further override", d.overridden("api=30").Notes.Overridden, "100/s", "50/s")
}

func TestAnOverrideYieldsOnlyToALaterRequest(t *testing.T) {
	file := written("").deployed(Operators, "api=100").overridden("api=10").waitingFor("api=50")
	program := written("").deployed(shop, "api=100").overridden("api=10").waitingFor("api=50")
	shared := written("").deployed(blog, "api=50").deployed(shop, "api=100")
	for name, x := range map[string]struct {
		cluster *Document
		source  Source
		written string
		keeps   bool
		earlier []string
	}{
		"the replaced value":           {file, Operators, "api=100", true, []string{"100/s", "50/s"}},
		"a value that was waiting":     {file, Operators, "api=50", true, []string{"50/s", "100/s"}},
		"a later value":                {file, Operators, "api=70", false, []string{"100/s", "50/s"}},
		"a program's later value":      {program, shop, "api=70", false, []string{"100/s", "50/s"}},
		"a new source's first value":   {program, blog, "api=70", true, []string{"100/s", "50/s"}},
		"one that was waiting":         {program, blog, "api=50", true, []string{"100/s", "50/s"}},
		"a source's unchanged value":   {shared.overridden("api=10").waitingFor("api=50"), blog, "api=50", true, []string{"100/s", "50/s"}},
		"the same without an override": {shared, blog, "api=50", true, nil},
		"a first value without one":    {shared, Operators, "api=70", false, nil},
		"the only file without one":    {written("").deployed(Operators, "api=100"), Operators, "api=100", false, nil},
	} {
		earlier, keeps := x.cluster.KeepsValue(x.source, valueOf(x.written))
		wantLines(t, name, earlier, x.earlier...)
		if keeps != x.keeps {
			t.Errorf("%s: the limit keeps its value: %v", name, keeps)
		}
	}
}

func TestAChangeSaysWhichOverridesItEnds(t *testing.T) {
	d := written("api=100").overridden("api=10")
	wantLines(t, "another override", EndedOverrides(d, d.overridden("api=20")))
	wantLines(t, "a pin", EndedOverrides(d, d.pinned("api=20")))
	wantLines(t, "the old file", EndedOverrides(d, written("api=100")), "budget api: undoes the 10/s that subak limit set")
	wantLines(t, "an updated file", EndedOverrides(d, written("api=10")), "budget api: the file now has the 10/s that subak limit set")
}

func TestAMergeKeepsAnOverrideWithTheValueThatTheFilesWillHave(t *testing.T) {
	base := written("api=100 web=10")
	deploy := func(limits string) *Document { return written(limits + " web=10") }
	for name, x := range map[string]struct {
		one, other *Document
		want       string
		earlier    []string
	}{
		"an override":                      {base.overridden("api=20"), base, "api=20 web=10", []string{"100/s"}},
		"two overrides":                    {base.overridden("api=20").waitingFor("api=70"), base.overridden("api=30"), "api=20 web=10", []string{"100/s", "70/s"}},
		"beside a higher deploy":           {base.overridden("api=20"), deploy("api=50"), "api=20 web=10", []string{"50/s"}},
		"beside a lower deploy":            {base.overridden("api=50"), deploy("api=20"), "api=20 web=10", nil},
		"beside a deploy of its value":     {base.overridden("api=20"), deploy("api=20"), "api=20 web=10", nil},
		"beside a deploy that was waiting": {base.overridden("api=50").waitingFor("api=20"), written("api=20 web=5"), "api=50 web=5", []string{"20/s"}},
		"beside an override to that value": {base.overridden("api=50").waitingFor("api=20"), base.overridden("api=20"), "api=20 web=10", []string{"100/s"}},
		"after its own deploy":             {deploy("api=50").overridden("api=20"), base, "api=20 web=10", []string{"50/s"}},
		"of a new limit":                   {deploy("api=100 new=9").overridden("new=3"), base, "api=100 new=3 web=10", []string{"9/s"}},
	} {
		for _, got := range []*Document{Reconcile(base, x.one, x.other), Reconcile(base, x.other, x.one)} {
			wantLimits(t, name, got, x.want)
			wantLines(t, name, got.Notes.Overridden, x.earlier...)
		}
	}
	got := Reconcile(base, deploy("api=50").overridden("api=20"), deploy("api=70"))
	wantLines(t, "both have deployed", got.Notes.Overridden, "70/s")
}

func TestANewLimitGivesTheClassesTheirPartsWithoutAddingUpRoundingErrors(t *testing.T) {
	for name, parts := range map[string][]int64{"percentages": {70, 30}, "thousandths": {333, 667}, "thirds": {1, 2}} {
		withParts := func(limit allocator.Rate) []allocator.Rate {
			reserves, _ := allocator.LargestRemainder(limit, parts)
			return reserves
		}
		file := written("api=100:a,b other=7:a,b").edited(func(d *Document) { d.Budgets[0].setReserves(withParts(d.Budgets[0].Spec.Budget)) })
		tiny := file.overridden("other=3").Clone()
		if err := tiny.SetValue(LimitValue{Budget: "api", Rate: 2, Unit: "/s"}); err != nil {
			t.Fatal(err)
		}
		tiny.NoteOverrides(file)
		if got, want := tiny.overridden("api=100").Budgets[0].Reserves(), file.Budgets[0].Reserves(); !slices.Equal(got, want) {
			t.Errorf("%s: got the reserves %v, want %v", name, got, want)
		}
	}

	rounded := written("api=1:a,b").edited(func(d *Document) {
		d.Budgets[0].Spec.Budget = 277 // 1/h
		d.Budgets[0].setReserves([]allocator.Rate{194, 83})
	})
	wantLines(t, "a limit that was rounded", rounded.overridden("api=100").Budgets[0].Reserves(), "70000000", "30000000")
	moved := written("api=100:a,b").overridden("api=10").edited(func(d *Document) { d.Budgets[0].setReserves([]allocator.Rate{9 * allocator.Unit, allocator.Unit}) })
	wantLines(t, "reserves that have changed since the override", moved.overridden("api=20").Budgets[0].Reserves(), "18000000", "2000000")
}

func TestANewLimitMustLeaveRoomForTheFloors(t *testing.T) {
	d := written("api=100:a,b").edited(func(d *Document) { d.Budgets[0].Spec.Floors = [][]allocator.Rate{nil, {10 * allocator.Unit}} })
	if e, ok := errors.AsType[*FloorsError](d.SetValue(valueOf("api=19"))); !ok || e.Class != "b" {
		t.Errorf("got %v, want an error about class b", e)
	}
	wantLimits(t, "after the error", d, "api=100:a,b")
	wantLimits(t, "just enough", d.overridden("api=20"), "api=20:a,b")
}

// withTenants returns two budgets of 100/s, with limits for tenants.
func withTenants() *Document {
	return written("api=100 web=100").edited(func(d *Document) {
		daily := []Allowance{{Amount: 5, Per: calendar.Day}}
		add := func(budget, name string, units allocator.Rate, allowances []Allowance) {
			b := d.budget(budget).ForTenant(TenantOf{Name: name, Period: time.Hour, Classes: []string{"all"}}, units*allocator.Unit)
			b.Allowances = allowances
			d.Budgets = append(d.Budgets, b)
		}
		add("api", "copies", 100, daily)
		add("api", "written", 100, daily)
		add("api", "lower", 20, daily)
		add("api", "no allowance", 100, nil)
		add("web", "copies", 100, daily)
		d.Sizes[LimitOf("api", "written")] = Size{Written: true}
	})
}

// A tenant with only allowances has a copy of its budget's limit.
func TestOnlyATenantsCopyFollowsANewLimit(t *testing.T) {
	d := withTenants()
	for _, units := range []string{"api=20", "api=100", "api=50"} { // the first two equal a tenant's own limit
		d = d.overridden(units)
	}
	for name, want := range map[string]allocator.Rate{
		LimitOf("api", "copies"): 50, LimitOf("api", "written"): 100, LimitOf("api", "lower"): 20, LimitOf("api", "no allowance"): 100, LimitOf("web", "copies"): 100,
	} {
		if b := d.budget(name); b.Spec.Budget != want*allocator.Unit || d.Validate() != nil {
			t.Errorf("tenant %q of %s has %d, want %d/s", b.Tenant.Name, b.Tenant.Budget, b.Spec.Budget, want)
		}
	}
	wantLines(t, "differences after the override has ended", Diff(withTenants(), d.overridden("api=100").edited(func(d *Document) {
		d.budget(LimitOf("api", "copies")).Tenant.Period = time.Hour
	})))
}

func TestEndingAllPinsRestoresTheDeployedConfiguration(t *testing.T) {
	file := withTenants().edited(func(d *Document) { d.KeyLimits = written("#user=50").KeyLimits })
	d := file.overridden("api=70").pinned("absent=1 api=10 web=20 #user=5")
	if d.budget("api").Spec.Budget != 10*allocator.Unit || d.KeyLimits[0].Default.Amounts[0].Units != 5 || d.Validate() != nil {
		t.Errorf("the pins are not in force: %v (%v)", d.LimitValues(), d.Validate())
	}
	var deployed []string
	for _, p := range d.DescribePins() {
		deployed = append(deployed, p.Name+" "+p.Deployed)
	}
	wantLines(t, "deployed values", deployed, "absent ", "api 100/s", "web 100/s", "user 50/min")
	wantLines(t, "differences", Diff(file.pinned("api=10").unpinned(), file))
	wantLines(t, "values", d.unpinned().LimitValues(), "100/s", "100/s", "50/min")
	if again := withPins(t, d, d.PinSet().With(valueOf("api=10"), 99)); !again.SamePins(d) || d.SameSettings(d.unpinned()) {
		t.Error("the same pin counts as a change, or the end of the pins as none")
	}
}

func TestAPinIsRefusedByALimitOfAnotherKind(t *testing.T) {
	pins := written("api=100 #user=50").pinned("api=10 #user=5").PinSet()
	for name, edit := range map[string]func(*Document){
		"another unit":   func(d *Document) { d.Budgets[0].Unit = "B/s" },
		"another period": func(d *Document) { d.KeyLimits[0].Default = allowing(50, time.Hour) },
	} {
		if _, err := written("api=100 #user=50").edited(edit).WithPins(pins); !errors.Is(asPinError(err).Cause, errOtherKind) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func asPinError(err error) *PinError {
	if e, ok := errors.AsType[*PinError](err); ok {
		return e
	}
	return &PinError{}
}

func TestAMergeReportsOnlyThePinsThatItDrops(t *testing.T) {
	base := written("api=100 web=10")
	inBytes := base.edited(func(d *Document) { d.Budgets[0].Unit = "B/s" })
	for name, x := range map[string]struct {
		one, other *Document
		want       string
		dropped    []string
	}{
		"of two limits":       {base.pinned("api=20"), base.pinned("web=2"), "api=20 web=2", nil},
		"the same pin":        {base.pinned("api=20"), base.pinned("api=20"), "api=20 web=10", nil},
		"two values":          {base.pinned("api=20"), base.pinned("api=30"), "api=20 web=10", []string{"budget api: pinned at 30/s"}},
		"an ended pin":        {base.pinned("api=20"), base.pinned("api=20").unpinned(), "api=100 web=10", nil},
		"beside another unit": {base.pinned("api=20"), inBytes, "api=20 web=10", nil},
	} {
		for _, sides := range [][2]*Document{{x.one, x.other}, {x.other, x.one}} {
			got := Reconcile(base, sides[0], sides[1])
			wantLimits(t, name, got, x.want)
			ofPins := slices.DeleteFunc(got.Notes.Dropped, func(line string) bool { return x.other == inBytes && line != "budget api: pinned at 20/s" })
			wantLines(t, name, ofPins, x.dropped...)
			for _, side := range sides { // a node of that side may be the last to learn of the merge
				wantLimits(t, name+", merged again", got.WithMergedPins(got, side), x.want)
			}
			if x.dropped != nil {
				wantLimits(t, name+", ended and merged again", base.WithMergedPins(got.unpinned(), x.other), "api=100 web=10")
			}
		}
	}
}

func TestAPinThatFitsNeitherSideEnds(t *testing.T) {
	hourly := written("#user=50").edited(func(d *Document) { d.KeyLimits[0].Default = allowing(50, time.Hour) })
	lower := allowing(5, time.Hour).Amounts[0]
	one := written("#user=50").pinned("#user=5")
	other := withPins(t, hourly, PinSet{}.With(LimitValue{KeyLimit: "user", Amount: lower}, 1))
	if got := one.WithMergedPins(one, other); len(got.Pins) != 1 || got.Validate() != nil {
		t.Errorf("got the pins %v (%v), want one of the two", got.Pins, got.Validate())
	}
}

func TestTheDifferencesOfPinsIncludeTheValuesBelowThem(t *testing.T) {
	d := written("api=100").pinned("api=10")
	wantLines(t, "a new pin", diffPins(written("api=100"), d), "budget api: pinned at 10/s")
	wantLines(t, "another value", diffPins(d, d.pinned("api=20")), "budget api: pinned at 10/s -> 20/s")
	wantLines(t, "its end", diffPins(d, d.unpinned()), "budget api: unpinned (was 10/s)")
	wantLines(t, "a deploy", diffPins(d, withPins(t, written("api=50"), d.PinSet())), "budget api: limit without the pin 100/s -> 50/s")
	absent := withPins(t, written(""), d.PinSet())
	wantLines(t, "the limit is removed and added", slices.Concat(diffPins(d, absent), diffPins(absent, d)))
}

func TestMalformedPinsWithoutALimitAreRefused(t *testing.T) {
	perHour := policy.Amount{Units: 1, Period: time.Hour}
	tooMany := make([]Pin, pinsMax+1)
	for i := range tooMany {
		tooMany[i].Value.Budget = fmt.Sprintf("b%04d", i)
	}
	for name, pins := range map[string][]Pin{
		"too many":                      tooMany,
		"both kinds":                    {{Value: LimitValue{Budget: "a", KeyLimit: "a"}}},
		"a name that is not UTF-8":      {{Value: LimitValue{Budget: "\xff"}}},
		"a period that the limit lacks": {{Value: LimitValue{KeyLimit: "user", Amount: perHour}}},
	} {
		if written("#user=50").edited(func(d *Document) { d.Pins = pins }).Validate() == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestADeployStaysOnlyAgainstUndoneCommands(t *testing.T) {
	withTenant := func(rate int) *Document {
		d := written(fmt.Sprintf("api=%d api/t=%[1]d", rate))
		d.Budgets[1].Tenant, d.Budgets[1].Allowances = &TenantOf{Budget: "api"}, []Allowance{{Amount: 5000}}
		return d
	}
	inShadow := func(d *Document) *Document { return d.edited(func(d *Document) { d.Budgets[0].Shadow = true }) }
	// undone runs a command and restores 30/s, after the deploys.
	undone := func(base *Document, command string, deploys ...*Document) *Document {
		d := base
		replace := func(next *Document) {
			next.NoteReplacing(base, d)
			d = next
		}
		for _, deployed := range deploys {
			replace(deployed)
		}
		replace(d.overridden(command))
		replace(d.overridden("api=30"))
		return d
	}
	commanded := func(commands ...string) *Document {
		d := written("api=30")
		for _, command := range commands {
			next := d.overridden(command)
			next.NoteReplacing(written("api=30"), d)
			d = next
		}
		return d
	}
	ownLimit := func(rate, tenant int) *Document {
		d := withTenant(rate)
		d.Budgets[1].Spec = withTenant(tenant).Budgets[1].Spec
		return d
	}
	plain, shadow := written("api=30"), inShadow(written("api=30"))
	for name, tc := range map[string]struct{ base, one, other, want *Document }{
		"a command with the deployed value": {plain, undone(plain, "api=10"), written("api=10"), written("api=10")},
		"a lower command":                   {plain, undone(plain, "api=10"), written("api=60"), written("api=60")},
		"a tenant's copy of the limit":      {withTenant(30), undone(withTenant(30), "api=60"), withTenant(60), withTenant(60)},
		"a tenant's own limit":              {withTenant(30), undone(withTenant(30), "api=60"), ownLimit(60, 45), ownLimit(60, 30)},
		"three commands":                    {plain, commanded("api=20", "api=10", "api=30"), written("api=10"), written("api=10")},
		"a command in force":                {plain, commanded("api=20", "api=10"), written("api=60"), written("api=10")},
		"a command on the other side":       {plain, undone(plain, "api=10"), commanded("api=10"), plain},
		"a reverted deploy":                 {plain, undone(plain, "api=20", written("api=10"), written("api=30")), written("api=10"), plain},
		"the end of a shadow mode":          {shadow, undone(shadow, "api=10", written("api=30")), inShadow(written("api=60")), plain},
	} {
		for _, got := range []*Document{Reconcile(tc.base, tc.one, tc.other), Reconcile(tc.base, tc.other, tc.one)} {
			if differs := Diff(tc.want, got); len(differs) > 0 {
				t.Errorf("%s: the result differs in %v", name, differs)
			}
		}
	}
}
