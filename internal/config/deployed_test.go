package config_test

import (
	"maps"
	"testing"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
)

func codeWith(t *testing.T, limits string) *epoch.Document {
	t.Helper()
	c, err := config.Parse("code", []byte("cluster: {name: shop}\nnodes: [{name: a}, {name: b}]\ngossip: {seeds: ['127.0.0.1:1']}\n"+limits))
	if err != nil {
		t.Fatal(err)
	}
	doc := c.Document()
	doc.Canonical()
	return doc
}

const richCode = `
budgets: [{name: api, limit: 600/min, adapt: {}, allowances: [1000/day], tenants: {fair: true, named: [{name: ann, limit: 1/s}]}}]
key_limits: [{name: user, per: {tenant: true}, limit: 5/min}]`

// With other digests, an upgrade of the library would count as a change of the code, and undo operators' changes.
func TestTheDigestsOfDeployedLimitsAreStable(t *testing.T) {
	if got := codeWith(t, richCode).Digests().Sum(); got != 0x155642d2afe43399 {
		t.Errorf("the sum is %#x", got)
	}
}

func TestEveryRolloutIsValidAndEndsWithItsCode(t *testing.T) {
	releases := []string{
		richCode,
		"budgets: [{name: api, limit: 10/s}]",
		"budgets: [{name: api, limit: 600/min}]",
		"budgets: [{name: api, limit: 10/s, adapt: {}}]",
		"budgets: [{name: api, limit: 10/s, cells: [{node: a, class: default, floor: 9/s}]}]",
		"budgets: [{name: api, limit: 10/s, cells: [{node: a, class: default, cap: 9/s}]}]",
		"budgets: [{name: api, limit: 90/s, tenants: {each: 60/min}, classes: [{name: top, reserve: 30%}, {name: default, reserve: 70%}]}]",
		"budgets: [{name: mail, limit: 1MB/s}]\nkey_limits: [{name: size, per: {tenant: true}, limit: 5MB/min}]",
		"key_limits: [{name: user, limit: 9/min}]",
	}
	for _, from := range releases {
		for _, to := range releases {
			old, next := codeWith(t, from), codeWith(t, to)
			old.Notes.Deployed = old.Digests()
			during, _ := old.WithAdditions(next)
			if err := during.Validate(); err != nil {
				t.Errorf("from %s to %s: %v", from, to, err)
			}
			for _, code := range []*epoch.Document{old, next} {
				if again, added := during.WithAdditions(code); added || !maps.Equal(again.Notes.Deployed, during.Notes.Deployed) {
					t.Errorf("from %s to %s: a restart makes another change", from, to)
				}
				if left := epoch.Diff(during.AfterRollout(code, code.Digests()), code); len(left) > 0 {
					t.Errorf("from %s to %s: not applied: %v", from, to, left)
				}
			}
		}
	}
}

func TestARolloutWithoutARecordUndoesNoChange(t *testing.T) {
	const (
		first   = "budgets: [{name: api, limit: 10/s}, {name: old, limit: 1/s}]"
		applied = "budgets: [{name: api, limit: 5/s}]"
		next    = "budgets: [{name: api, limit: 20/s}, {name: new, limit: 1/s}]"
	)
	for name, c := range map[string]struct{ cluster, code, want string }{
		"no change, new code":  {first, next, next},
		"a change, first code": {applied, first, applied},
		"a change, new code":   {applied, next, "budgets: [{name: api, limit: 5/s}, {name: new, limit: 1/s}]"},
	} {
		dir := ledger.NewDirectory()
		r, err := epoch.Found(codeWith(t, first), 1, nil, dir)
		if err == nil {
			r, err = r.Child(epoch.Edit{Document: codeWith(t, c.cluster)}, dir)
		}
		if err != nil {
			t.Fatal(err)
		}
		doc, code := r.Doc.Clone(), codeWith(t, c.code)
		doc.Notes.Deployed = r.AssumeDeployed(code)
		doc, _ = doc.WithAdditions(code)
		if wrong := epoch.Diff(codeWith(t, c.want), doc.AfterRollout(code, code.Digests())); len(wrong) > 0 {
			t.Errorf("%s: %v", name, wrong)
		}
	}
}

func TestAnOperatorsChangeOutlastsOtherCode(t *testing.T) {
	const (
		api     = "budgets: [{name: api, limit: 10/s}]"
		lowered = "budgets: [{name: api, limit: 5/s, cells: [{node: a, class: default, cap: 4/s}]}]"
		split   = "budgets: [{name: api, limit: 8/s, classes: [{name: default, reserve: 75%}, {name: low, reserve: 25%}]}]"
		classes = "budgets: [{name: api, limit: 10/s, tenants: {fair: true}, classes: [{name: top, reserve: 25%}, {name: default, reserve: 75%}]}]"
		login   = api + "\nkey_limits: [{name: login, limit: 5/min}]"
		login2  = api + "\nkey_limits: [{name: login, limit: 2/min}]"
		mail    = "budgets: [{name: api, limit: 10/s}, {name: mail, limit: 9/s}]"
		mail2   = "budgets: [{name: api, limit: 10/s}, {name: mail, limit: 2/s}]"
	)
	// One replica runs the other code for a while. An operator applies a file before or during that time.
	for name, c := range map[string]struct{ before, other, during string }{
		"another program's budget":    {api, mail, mail2},
		"another program's key limit": {api, login, login2},
		"a limit before a new class":  {lowered, classes, ""},
		"reserves before a new class": {split, classes, ""},
		"a limit after a new class":   {api, classes, lowered},
		"the same addition":           {login, login, ""},
		"a different addition":        {login2, login, ""},
	} {
		code, want := codeWith(t, api), codeWith(t, c.before)
		want.Notes.Deployed = code.Digests()
		doc, _ := want.WithAdditions(codeWith(t, c.other))
		if c.during != "" {
			want = codeWith(t, c.during)
			want.Notes.Deployed = doc.Notes.Deployed
			doc = want
		}
		doc = doc.AfterRollout(code, code.Digests())
		if wrong, err := epoch.Diff(want, doc), doc.Validate(); len(wrong) > 0 || err != nil {
			t.Errorf("%s: %v, %v", name, wrong, err)
		}
	}
}
