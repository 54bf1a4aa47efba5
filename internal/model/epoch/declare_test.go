package epoch

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

func TestTheStartOfARolloutOnlyAdds(t *testing.T) {
	const before = "api=100:a,b web=10 #user=50"
	for code, want := range map[string]string{
		before:                         before,
		"api=900:a #user=1":            before,
		"api=900:a,b new=5 web=10":     "api=100:a,b new=5 web=10 #user=50",
		"api=100:c web=10 #user=50":    "api=100:a,b,c web=10 #user=50",
		"api=100:a,b web=10 #tenant=7": "api=100:a,b web=10 #tenant=7 #user=50",
	} {
		got, added := written("").deployed(shop, before).WithAdditions(shop, written(code))
		wantLimits(t, code, got, want)
		if added != (want != before) {
			t.Errorf("%s: added %v", code, added)
		}
		wantLimits(t, code+", at the end", got.deployed(shop, code), code)
		wantLimits(t, code+", aborted", got.deployed(shop, before), before)
	}
}

func TestAnAbortedRolloutLeavesALimitOnlyIfItsSourceWasUnknown(t *testing.T) {
	for name, x := range map[string]struct {
		cluster *Document
		want    string
	}{
		"an unknown source":                  {written("api=100"), "api=100"},
		"a source that has removed it since": {written("").deployed(blog, "api=100"), ""},
	} {
		d := x.cluster
		for range 2 { // once by each replica
			d, _ = d.WithAdditions(shop, written("api=5"))
		}
		wantLimits(t, name, d.deployed(blog, "").deployed(shop, ""), x.want)
	}
}

func TestASourceChangesOnlyWhatDiffersFromItsRecordAndRemovesOnlyItsOwn(t *testing.T) {
	both := func(first Source) *Document { // the second source has had the last word on the shared limit
		return written("old=1").deployed(first, "api=100 own=10").deployed(blog, "api=200 theirs=20")
	}
	editedByOlderRelease := func(source Source) *Document {
		return written("").deployed(source, "api=100").edited(func(d *Document) { d.Budgets = written("api=300").Budgets })
	}
	removedByOlderRelease := written("").deployed(shop, "api=100").edited(func(d *Document) { d.Budgets = nil })
	for name, x := range map[string]struct {
		cluster    *Document
		source     Source
		code, want string
		ofReplica  string // the result while other replicas may have other limits; "" if it is the same
	}{
		"nothing has changed":        {both(shop), shop, "api=100 own=10", "api=200 old=1 own=10 theirs=20", ""},
		"nor in the operators' file": {both(Operators), Operators, "api=100 own=10", "api=200 old=1 own=10 theirs=20", ""},
		"a shared limit":             {both(shop), shop, "api=150 own=10", "api=150 old=1 own=10 theirs=20", ""},
		"all is removed":             {both(shop), shop, "", "api=200 old=1 theirs=20", "api=200 old=1 own=10 theirs=20"},
		"a class is added":           {both(shop), shop, "api=100 own=10:all,b", "api=200 old=1 own=10:all,b theirs=20", ""},
		"a class is replaced":        {both(shop), shop, "api=100 own=10:b", "api=200 old=1 own=10:b theirs=20", "api=200 old=1 own=10:b,all theirs=20"},
		"a shared class is replaced": {both(shop), shop, "api=100:b own=10", "api=100:b,all old=1 own=10 theirs=20", ""},
		"a program cannot be sure that a difference is its own": {editedByOlderRelease(shop), shop, "api=100", "api=300", ""},
		"a missing limit returns":                               {removedByOlderRelease, shop, "api=100", "api=100", ""},
	} {
		r := requestOf(x.source, written(x.code))
		wantLimits(t, name, x.cluster.WithChanges(r), x.want)
		if x.ofReplica == "" {
			x.ofReplica = x.want
		}
		replica := x.cluster.WithChangesOfReplica(r)
		wantLimits(t, name+", at one replica", replica, x.ofReplica)
		wantLimits(t, name+", at one replica and then at all", replica.WithChanges(r), x.want)
	}
	wantLimits(t, "the only source is the operators' file", editedByOlderRelease(Operators).deployed(Operators, "api=100"), "api=100")
}

func TestAClassStaysWhileAnySourceDeclaresIt(t *testing.T) {
	d, _ := written("").deployed(shop, "api=90:a,b").deployed(blog, "api=90:a,b").WithAdditions(shop, written("api=90:a,c"))
	d = d.deployed(blog, "api=90:a,b")
	wantLimits(t, "the rollout is aborted", d.deployed(shop, "api=90:a,b"), "api=90:a,b")
	wantLimits(t, "one source drops a class", d.deployed(shop, "api=90:a,c"), "api=90:a,c,b")
	wantLimits(t, "both drop it", d.deployed(shop, "api=90:a,c").deployed(blog, "api=90:a"), "api=90:a,c")
}

func TestAnotherSourcesClassKeepsItsPartUpToAHalf(t *testing.T) {
	for theirs, want := range map[string][]allocator.Rate{"api=100:a,x,y,z": {75, 25}, "api=100:z": {50, 50}} {
		d := written("").deployed(blog, theirs)
		d.Notes.record(blog, written("api=100:z").Declarations())
		got := d.deployed(shop, "api=100:a").Budgets[0].Reserves()
		if !slices.EqualFunc(got, want, func(g, w allocator.Rate) bool { return (g+allocator.Unit/2)/allocator.Unit == w }) {
			t.Errorf("beside %s: got the reserves %v, want %v", theirs, got, want)
		}
	}
}

func TestRemovingAClassRestoresTheWrittenReservesOnlyIfTheyDifferByRounding(t *testing.T) {
	const code = "api=99:a,b,c"
	withReserves := func(units ...allocator.Rate) *Document {
		return written(code).edited(func(d *Document) {
			d.Budgets[0].setReserves([]allocator.Rate{units[0] * allocator.Unit, units[1] * allocator.Unit, units[2] * allocator.Unit})
		})
	}
	for name, theirs := range map[string]*Document{"its own": nil, "another source's": withReserves(66, 33, 0)} {
		d := written("").WithChanges(requestOf(shop, withReserves(1, 7, 91)))
		want := d.Budgets[0].Reserves()
		if theirs != nil {
			d, want = d.WithChanges(requestOf(blog, theirs)), theirs.Budgets[0].Reserves()
		}
		d, _ = d.WithAdditions(shop, written("api=7:x,y,z,a,b,c,d"))
		d, _ = d.WithAdditions(shop, written("api=7:a"))
		got := d.WithChanges(requestOf(shop, withReserves(1, 7, 91))).Budgets[0].Reserves()
		near := slices.EqualFunc(got, want, func(g, w allocator.Rate) bool { return max(g-w, w-g) < allocator.Unit/100 })
		if !near || theirs == nil && !slices.Equal(got, want) {
			t.Errorf("%s: got the reserves %v, want %v", name, got, want)
		}
	}
}

func TestABudgetStaysWhileAKeyLimitTakesItsCostsFromIt(t *testing.T) {
	charged := written("api=100 #user=50").edited(func(d *Document) { d.KeyLimits[0].CostOf = "api" })
	d := written("").WithChanges(requestOf(shop, charged))
	wantLimits(t, "both are removed", d.deployed(shop, ""), "")
	d.Notes.record(blog, written("#user=50").Declarations())
	wantLimits(t, "the key limit stays", d.deployed(shop, ""), "api=100 #user=50")
}

func TestApplyAsksForEverythingAndKeepsOnlyTheLimitsOfRunningPrograms(t *testing.T) {
	d := written("old=1").deployed(Operators, "api=100 gone=5").deployed(shop, "api=200:all,b own=10").deployed(blog, "theirs=20")
	for _, x := range []struct {
		running []Source
		want    string
	}{
		{[]Source{shop, blog}, "api=100:all,b own=10 theirs=20"},
		{[]Source{blog}, "api=100 theirs=20"},
		{nil, "api=100"},
	} {
		got := d.Applied(requestOf(Operators, written("api=100")), x.running)
		wantLimits(t, x.want, got, x.want)
		if _, ofShop := got.Notes.Deployed["budget own"]; ofShop != slices.Contains(x.running, shop) || len(got.Notes.Sources.Programs()) != len(x.running) {
			t.Errorf("with %v running, the notes are %+v", x.running, got.Notes)
		}
	}
}

func TestAFileWithSomeSectionsLeavesTheOperatorsOtherDeclarations(t *testing.T) {
	present := written("").deployed(Operators, "old=1 #old=1")
	for sections, want := range map[[2]bool][]string{
		{true, true}:   {"budget new", "key limit new"},
		{true, false}:  {"budget new", "key limit old"},
		{false, true}:  {"budget old", "key limit new"},
		{false, false}: {"budget old", "key limit old"},
	} {
		got := written("new=1 #new=1").DeclarationsOver(present, sections[0], sections[1])
		wantLines(t, "declared", slices.Sorted(maps.Keys(got)), want...)
	}
}

func TestASourceWithoutARecordDeclaresThoseOfItsLimitsThatExist(t *testing.T) {
	const cluster, own = "a=1 b=2 c=3 d=4", "a=1 b=9 c=3 new=5"
	recorded := func(source Source) *Document { return written(cluster).deployed(source, "a=1").deployed(blog, "b=2") }
	for name, x := range map[string]struct {
		cluster *Document
		source  Source
		want    []string
	}{
		"a program":                 {written(cluster), shop, []string{"budget a", "budget b", "budget c"}},
		"a program beside another":  {written(cluster).deployed(blog, "b=2"), shop, []string{"budget a", "budget b", "budget c"}},
		"a recorded program":        {recorded(shop), shop, []string{"budget a"}},
		"the file":                  {written(cluster), Operators, []string{"budget a", "budget b", "budget c"}},
		"the file, once recorded":   {recorded(Operators), Operators, []string{"budget a", "budget c"}},
		"a program without a limit": {written("d=4"), shop, nil},
	} {
		got := x.cluster.WithSource(x.source, written(own))
		declared, isRecorded := got.Notes.Sources[x.source]
		wantLines(t, name, slices.Sorted(maps.Keys(declared)), x.want...)
		if !isRecorded || !got.SameSettings(x.cluster) || got.WithSource(x.source, written(own)) != got {
			t.Errorf("%s: the record is missing, changes a limit, or is not final", name)
		}
	}
}

// Nothing shows whether a program's limits are older than the cluster's, whereas a file is reloaded on purpose.
func TestOnlyAFilesValuesCountAsARequestAfterItsFirstRecord(t *testing.T) {
	for source, want := range map[Source]string{Operators: "api=9", shop: "api=2"} {
		d := written("").deployed(blog, "api=2").WithSource(source, written("api=9"))
		wantLimits(t, string(source), d.deployed(source, "api=9"), want)
	}
}

func TestASourcesValuesAreEarlierThanAnOverrideOnlyIfNobodyCouldNoteThat(t *testing.T) {
	ofV070 := written("").deployed(shop, "api=100").overridden("api=10")
	ofV070.Notes.Sources = nil
	fileWithoutIt := written("api=100").deployed(Operators, "").deployed(blog, "other=1").overridden("api=10")
	for name, x := range map[string]struct {
		cluster *Document
		source  Source
		earlier bool
	}{
		"a file joins programs":   {written("").deployed(shop, "api=100").overridden("api=10"), Operators, true},
		"a file without programs": {written("api=100").overridden("api=10"), Operators, false},
		"a recorded file":         {fileWithoutIt, Operators, false},
		"a program of v0.7.0":     {ofV070, shop, true},
		"a second program":        {written("").deployed(blog, "api=100").overridden("api=10"), shop, false},
	} {
		if got := x.cluster.WithSource(x.source, written("api=50")); got.IsUnknownToOverride(valueOf("api=50")) == x.earlier {
			t.Errorf("%s: the earlier values are %v", name, got.Notes.Overridden)
		}
	}
}

func TestASourceAddsItsPeriodOnlyToAnUnownedBudgetThatHasItsLimitAndNoSize(t *testing.T) {
	own := written("api=100").edited(func(d *Document) { d.Sizes["api"] = Size{Period: time.Minute} })
	for name, x := range map[string]struct {
		cluster *Document
		want    time.Duration
	}{
		"the first epoch":  {written("api=100").WithSizes(nil), time.Minute},
		"an unowned one":   {written("api=100").deployed(blog, "other=1"), time.Minute},
		"another limit":    {written("api=7").deployed(blog, "other=1"), 0},
		"another source's": {written("").deployed(blog, "api=100"), 0},
		"without sources":  {written("api=100"), 0},
		"a size":           {written("api=100").deployed(blog, "other=1").edited(func(d *Document) { d.Sizes["api"] = Size{Period: time.Hour} }), time.Hour},
	} {
		if got := x.cluster.WithSource(shop, own).Sizes["api"].Period; got != x.want {
			t.Errorf("%s: a period of %v, want %v", name, got, x.want)
		}
	}
}

func TestTheRecordOfV070SurvivesARollbackAndAnUpgrade(t *testing.T) {
	const code = "api=100:a,b edited=3 gone=2"
	d, _ := written("old=1 pending=4").deployed(shop, code).WithAdditions(shop, written("pending=4"))
	d = d.edited(func(d *Document) { // as `subak apply` of v0.7.0 leaves it
		d.Notes.Sources = nil
		d.budget("edited").Shadow = true
		d.budget("api").Spec.Budget *= 2
		d.budget("api").setReserves([]allocator.Rate{100 * allocator.Unit, 100 * allocator.Unit})
	})
	for next, want := range map[string]string{
		"api=100:a,b":       "api=200:a,b edited=3 old=1 pending=4",
		"api=50:a edited=9": "api=50:a edited=9 old=1 pending=4",
		"api=100:a,b old=7": "api=200:a,b edited=3 old=7 pending=4",
	} {
		wantLimits(t, next, d.WithSource(shop, written(next)).deployed(shop, next), want)
	}
	if _, deployed := d.Notes.Deployed["budget pending"]; deployed {
		t.Error("a limit that was only announced counts as deployed")
	}
}

func TestOnlyRecordsThatOtherNodesNeedAreWorthAnEpoch(t *testing.T) {
	file, program := written("").deployed(Operators, "api=100:a"), written("").deployed(shop, "api=100:a")
	announced, _ := program.WithAdditions(shop, written("api=100:b"))
	with := func(edit func(*Declaration)) *Document {
		d, declared := program.Clone(), program.Notes.Sources[shop]["budget api"]
		edit(&declared)
		d.Notes.record(shop, Declarations{"budget api": declared})
		return d
	}
	for name, x := range map[string]struct {
		a, b *Document
		same bool
	}{
		"the file's record": {written("api=100:a"), file, true},
		"the same program":  {program, program.deployed(shop, "api=100:a"), true},
		"a new program":     {file, program, false},
		"its settings":      {program, with(func(x *Declaration) { x.Version++ }), false},
		"its values":        {program, with(func(x *Declaration) { x.Values = nil }), false},
		"its classes":       {program, announced, false},
		"an override":       {file, file.overridden("api=10"), false},
		"an ended pin":      {file, file.pinned("api=10").unpinned(), false},
	} {
		if got := x.a.Notes.SameRecords(&x.b.Notes); got != x.same {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestAKeyLimitIsForeignIfOnlyOtherProgramsDeclareIt(t *testing.T) {
	d := written("#unowned=1").deployed(Operators, "#file=1").deployed(shop, "#former=1").deployed(blog, "#added=1 #file=1 #former=1 #theirs=1")
	wantLines(t, "foreign", d.ForeignKeyLimits(shop, []policy.Limit{{Name: "added"}}), "theirs")
}

// The declaration that stays decides whether the source's next reload counts as a request.
func TestAMergeKeepsTheDeclarationThatFitsItsResult(t *testing.T) {
	base := written("").deployed(shop, "api=100 web=10").deployed(blog, "other=1 web=10")
	revocable := func(limits string) Request {
		return requestOf(shop, written(limits).edited(func(d *Document) { d.Budgets[0].Revocable = true }))
	}
	for name, x := range map[string]struct {
		lost, winner *Document
		from         func(lost, winner *Document) *Document
	}{
		"only the lost side has deployed":   {base.deployed(shop, "api=50 web=10"), base, first},
		"only the winner has":               {base, base.deployed(shop, "api=50 web=10"), second},
		"the lost side's value is lower":    {base.deployed(shop, "api=20 web=10"), base.deployed(shop, "api=50 web=10"), first},
		"the winner's value is lower":       {base.deployed(shop, "api=50 web=10"), base.deployed(shop, "api=20 web=10"), second},
		"the lost side has other settings":  {base.WithChanges(revocable("api=100 web=10")), base, first},
		"both have the value":               {base.WithChanges(revocable("api=50 web=10")), base.deployed(shop, "api=50 web=10"), second},
		"the lost side has dropped a limit": {base.deployed(shop, "api=100"), base, first},
		"another source's value has won":    {base.deployed(shop, "api=100 web=8"), base.deployed(blog, "other=1 web=5"), first},
		"only the winner has requests":      {base, base.deployed(shop, "api=100 web=5").deployed(blog, "other=1 web=7"), second},
		"the source is new":                 {base.deployed(Operators, "new=1"), base, first},
	} {
		got, want := Reconcile(base, x.lost, x.winner).Notes.Sources, x.from(x.lost, x.winner).Notes.Sources
		if !got[shop].Equal(want[shop]) || !got[Operators].Equal(want[Operators]) {
			t.Errorf("%s:\n got %v\nwant %v", name, got, want)
		}
	}
	ofOlderRelease := base.edited(func(d *Document) { d.Notes = Notes{} })
	if got := Reconcile(base, base.deployed(shop, "api=50"), ofOlderRelease).Notes.Sources; len(got) > 0 {
		t.Errorf("after a winner without sources: got %v, want each source to record itself again", got)
	}
}

func first(a, _ *Document) *Document  { return a }
func second(_, b *Document) *Document { return b }

func TestAFilesFirstRecordHasTheValueThatAnOverrideHasReplaced(t *testing.T) {
	d := written("api=100").deployed(blog, "other=1").overridden("api=10").WithSource(Operators, written("api=100"))
	if got, want := d.Notes.Sources[Operators], written("api=100").Declarations(); !got.Equal(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
