package changes

import (
	"testing"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
)

func codeWith(t *testing.T, budgets string) *epoch.Document {
	t.Helper()
	c, err := config.Parse("code", []byte("cluster: {name: shop}\nnodes: [{name: a}, {name: b}]\ngossip: {seeds: ['127.0.0.1:1']}\nbudgets: "+budgets))
	if err != nil {
		t.Fatal(err)
	}
	return newLoadedFile(c).doc
}

func TestTheReplicaThatHasSeenADroppedRecordRestoresIt(t *testing.T) {
	code, dir := codeWith(t, "[{name: api, limit: 5/s}, {name: mail, limit: 1/s}]"), ledger.NewDirectory()
	r, err := epoch.Found(codeWith(t, "[{name: api, limit: 10/s}]"), 1, nil, dir)
	if err != nil {
		t.Fatal(err)
	}
	var first, second rolloutPlan
	apply := func(doc *epoch.Document) {
		if r, err = r.Child(epoch.Edit{Document: doc}, dir); err != nil {
			t.Fatal(err)
		}
		first.update(r, r.Wanted, code)
	}
	first.update(r, r.Wanted, code)
	apply(first.next)
	byOlderRelease := r.Doc.Clone()
	byOlderRelease.Notes.Deployed = nil
	apply(byOlderRelease)

	for _, p := range []*rolloutPlan{&second, &first} {
		p.update(r, r.Wanted, code)
		if p.early && !p.guessed {
			apply(p.next)
		}
	}
	second.update(r, r.Wanted, code)
	if left := epoch.Diff(second.next.AfterRollout(code, second.inCode), code); len(left) > 0 {
		t.Errorf("not applied: %v", left)
	}
}

func TestAClassThatAnOperatorRemovedReturnsOnlyWithAChangeOfItsBudget(t *testing.T) {
	const classes = ", classes: [{name: default, reserve: 50%}, {name: low, reserve: 50%}]}]"
	old, next := codeWith(t, "[{name: api, limit: 10/s"+classes), codeWith(t, "[{name: api, limit: 20/s"+classes)
	present := codeWith(t, "[{name: api, limit: 10/s}]")
	present.Notes.Deployed = old.Digests()
	for code, want := range map[*epoch.Document]int{old: 1, next: 2} {
		var p rolloutPlan
		p.update(nil, present, code)
		if got := len(p.next.Budgets[0].Spec.Classes); got != want || p.early != (code == next) {
			t.Errorf("%d classes, want %d; applied at once: %v", got, want, p.early)
		}
	}
}
