package epoch

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/model/api"
)

func TestTheJournalTravelsWithAnEpochButNotInItsID(t *testing.T) {
	dir := ledger.NewDirectory()
	root := rootRecord(t, withBudgets(1, 50), dir)
	made := func(by Author) *Record {
		d := withBudgets(1, 80)
		d.Journal = d.Journal.With(by, withBudgets(1, 50), d)
		return child(t, root, Edit{Document: d}, dir)
	}
	first, second := made(Author{Millis: 1, Node: "ams", By: "subak apply"}), made(Author{Millis: 2, Node: "sin", By: "subak apply"})
	if first.Epoch.ID != second.Epoch.ID {
		t.Error("the same change at two nodes gives two epochs")
	}
	got, err := Decode(first.Epoch.ID, first.Epoch.Body, dir)
	if err != nil || len(got.Doc.Journal) != 1 || !reflect.DeepEqual(got.Doc.Journal, first.Doc.Journal) {
		t.Fatalf("the decoded journal is %v (%v)", got, err)
	}
	damaged := slices.Clone(first.Epoch.Body)
	damaged[len(damaged)-10]++
	if got, err := Decode(first.Epoch.ID, damaged, dir); err != nil || got.Doc.Journal != nil {
		t.Errorf("a damaged journal gives %v (%v), want the epoch without it", got, err)
	}
}

func TestAnEntrySaysHowToUndoItsChange(t *testing.T) {
	old, by := withBudgets(1, 40), Author{Rollback: api.Remedy{Advice: "roll back"}}
	mistyped := old.Clone()
	mistyped.Budgets[0].Spec.Budget, mistyped.Sizes = 40*allocator.Unit/60, Sizes{"b0000": {Period: time.Minute}}
	if e := (Journal{}).With(by, old, mistyped)[0]; !slices.Equal(e.Undo, []string{"roll back"}) {
		t.Errorf("a limit with other parts for its classes gives %+v", e)
	}
	for k := range mistyped.Budgets[0].Spec.Classes {
		mistyped.Budgets[0].Spec.Classes[k].Reservation /= 60
	}
	e := Journal{}.With(by, old, mistyped)[0]
	if !slices.Equal(e.Changes, []string{"budget b0000: limit 40/s -> 40/min"}) || !slices.Equal(e.Undo, []string{"subak limit b0000 40/s"}) {
		t.Errorf("a mistyped limit gives %+v", e)
	}
	mistyped.Budgets[0].Revocable = !mistyped.Budgets[0].Revocable
	if e := (Journal{}).With(by, old, mistyped)[0]; !slices.Equal(e.Undo, []string{"roll back"}) {
		t.Errorf("a change of another setting gives %+v", e)
	}
	if j := (Journal{}).With(by, old, old.WithSizes(mistyped.Sizes)); len(j) != 1 {
		t.Errorf("the same rate for another period gives %+v", j)
	}
	if j := (Journal{}).With(by, old, old); len(j) > 0 {
		t.Errorf("no change gives %+v", j)
	}
}

func TestAnEntrysCommandsRestoreTheFormerValuesAndPins(t *testing.T) {
	const rollBack = "roll back"
	file := written("api=100 web=10 #user=50")
	pinned := file.pinned("api=20")
	twoPeriods := file.edited(func(d *Document) {
		d.KeyLimits[0].Default.Amounts = append(perMinute(50).Amounts, allowing(900, time.Hour).Amounts...)
	})
	hourly := LimitValue{KeyLimit: "user", Amount: allowing(90, time.Hour).Amounts[0]}
	onePinned := twoPeriods.pinned("#user=5")
	for name, x := range map[string]struct {
		old, fresh *Document
		want       []string
	}{
		"two limits":                       {file, written("api=20 web=10 #user=5"), []string{"subak limit api 100/s", "subak limit user 50/min"}},
		"a limit and a removal":            {file, written("api=20 #user=50"), []string{rollBack}},
		"another unit":                     {file, file.edited(func(d *Document) { d.Budgets[0].Unit = "B/s" }), []string{rollBack}},
		"a key limit with a budget's name": {written("api=1 web=1 #api=50"), written("api=1 web=2 #api=5"), []string{rollBack}},
		"too many limits":                  {withBudgets(journalLinesMax+1, 50), withBudgets(journalLinesMax+1, 80), []string{rollBack}},
		"a new pin":                        {file, pinned, []string{"subak limit api --unpin"}},
		"a pin of the same value":          {file, file.pinned("api=100"), []string{"subak limit api --unpin"}},
		"another pin":                      {pinned, pinned.pinned("api=30"), []string{"subak limit api 20/s --pin"}},
		"the end of a pin":                 {pinned, pinned.unpinned(), []string{"subak limit api 20/s --pin"}},
		"a pin of an override":             {file.overridden("api=70"), file.overridden("api=70").pinned("api=20"), []string{"subak limit api 70/s"}},
		"a pin and a removal":              {file, written("api=100 #user=50").pinned("api=20"), []string{"subak limit api --unpin"}},
		"a second period's pin":            {onePinned, withPins(t, onePinned, onePinned.PinSet().With(hourly, 1)), []string{"subak limit user 900/hour"}},
	} {
		j := Journal{}.With(Author{Rollback: api.Remedy{Advice: rollBack}}, x.old, x.fresh)
		wantLines(t, name, j[0].Undo, x.want...)
		if len(j[0].Changes) > journalLinesMax+1 {
			t.Errorf("%s: %d lines", name, len(j[0].Changes))
		}
	}
	j := Journal{}.With(Author{UndoPins: true}, file, written("api=20 web=10 #user=50"))
	wantLines(t, "a source that may request the value again", j[0].Undo, "subak limit api 100/s --pin")
	wantLines(t, "the changes of a pin", Journal{}.With(Author{}, file, pinned)[0].Changes, "budget api: limit 100/s -> 20/s", "budget api: pinned at 20/s")
}

func TestAMergedJournalHasEachChangeOnceAndMarksThoseOfTheLostSide(t *testing.T) {
	entry := func(millis int64, by, change string) Entry {
		return Entry{Author: Author{Millis: millis, By: by}, Changes: []string{change}}
	}
	winner, lost := written("api=1"), written("api=1")
	winner.Journal = Journal{entry(3, "a", "x")}
	lost.Journal = Journal{entry(5, "a", "x"), entry(4, "b", "x"), entry(2, "a", "y")}
	var got []string
	for _, e := range Reconcile(written("api=1"), lost, winner).Journal {
		got = append(got, fmt.Sprint(e.Millis, e.Concurrent))
	}
	wantLines(t, "entries", got, "4 true", "3 false", "2 true")
}

func TestAJournalLosesItsOldestEntriesRatherThanExceedItsBounds(t *testing.T) {
	j := Journal{{Changes: []string{"new"}}, {Changes: []string{strings.Repeat("x", journalBytesMax)}}}
	if got := readJournal(bytes.NewReader(j.appendTo(nil))); len(got) != 1 {
		t.Errorf("%d entries are read, want the newest", len(got))
	}
	if got := len(j[:1].appendTo(make([]byte, BodyMax-1))); got > BodyMax {
		t.Errorf("a body of %d bytes", got)
	}
}
