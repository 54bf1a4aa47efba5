package config_test

import (
	"cmp"
	"encoding/json"
	"maps"
	"strings"
	"testing"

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

var shop, worker = epoch.Program("shop"), epoch.Program("worker") //nolint:gochecknoglobals // constants

// started returns d after the first replica of a program has started with this code.
func started(d *epoch.Document, program epoch.Source, code *epoch.Document) *epoch.Document {
	out, _ := d.WithSource(program, code).WithAdditions(program, code)
	return out
}

// loaded returns d after a source's rollout has ended, or after the operators' file has been reloaded.
func loaded(t *testing.T, d *epoch.Document, source epoch.Source, code *epoch.Document) *epoch.Document {
	t.Helper()
	d = d.WithSource(source, code)
	if source.IsProgram() {
		d = started(d, source, code)
	}
	request, err := config.RequestOf(source, code, d)
	if err != nil {
		t.Fatal(err)
	}
	return d.WithChanges(request)
}

func applied(d, file *epoch.Document, running ...epoch.Source) *epoch.Document {
	return d.Applied(epoch.Request{Source: epoch.Operators, Declared: file.Declarations(), Asked: file}, running)
}

func wantLimits(t *testing.T, name string, got *epoch.Document, want string) {
	t.Helper()
	if wrong, err := epoch.Diff(codeWith(t, want), got), got.Validate(); len(wrong) > 0 || err != nil {
		t.Errorf("%s: %v, %v", name, wrong, err)
	}
}

// With other hashes, an upgrade would count as a change of the code, and undo operators' changes.
func TestTheStoredFormOfSourcesIsStable(t *testing.T) {
	code := codeWith(t, richCode)
	notes, _ := json.Marshal(code.WithSource(shop, code).WithSource(epoch.Operators, codeWith(t, "key_limits: [{name: other, limit: 5/min}]")).Notes)
	const want = `{"sources":{"file":{},"program shop":{"budget api":{"version":3697601451793277984,"values":[2568036833],"classes":["default"]},` +
		`"key limit user":{"version":3614997536522277751,"values":[3773638242]}}},` +
		`"deployed":{"budget api":3697601451793277984,"budget api/default":0,"key limit user":3614997536522277751}}`
	if string(notes) != want {
		t.Errorf("the notes are %s", notes)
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
		"budgets: [{name: api, limit: 90/s, tenants: {each: 60/min per node}, classes: [{name: top, reserve: 30%}, {name: default, reserve: 70%}]}]",
		"budgets: [{name: mail, limit: 1MB/s}]\nkey_limits: [{name: size, per: {tenant: true}, limit: 5MB/min}]",
		"key_limits: [{name: user, limit: 9/min}]",
	}
	for _, from := range releases {
		for _, to := range releases {
			old, next := codeWith(t, from), codeWith(t, to)
			during := started(old.WithSource(shop, old), shop, next)
			if err := during.Validate(); err != nil {
				t.Errorf("from %s to %s: %v", from, to, err)
			}
			for _, code := range []*epoch.Document{old, next} {
				if again, added := during.WithAdditions(shop, code); added || !again.Notes.SameRecords(&during.Notes) {
					t.Errorf("from %s to %s: a restart makes another change", from, to)
				}
				if left := epoch.Diff(loaded(t, during, shop, code), code); len(left) > 0 {
					t.Errorf("from %s to %s: not applied: %v", from, to, left)
				}
			}
		}
	}
}

func TestASourceChangesAndRemovesOnlyWhatItHasDeclared(t *testing.T) {
	const (
		api    = "{name: api, limit: 10/s}"
		raised = "{name: api, limit: 20/s}"
		bursty = "{name: api, limit: 10/s, burst: 2s}"
		mail   = "{name: mail, limit: 1/s}"
		jobs   = "{name: jobs, limit: 60/min}"
	)
	budgets := func(all ...string) string { return "budgets: [" + strings.Join(all, ", ") + "]" }
	for _, other := range []epoch.Source{worker, epoch.Operators} {
		d := codeWith(t, budgets(api, mail))
		d = loaded(t, d, shop, d)
		d = loaded(t, d.WithSource(other, codeWith(t, budgets(api))), other, codeWith(t, budgets(api, jobs)))
		wantLimits(t, "a second source", d, budgets(api, mail, jobs))
		d = loaded(t, d, shop, codeWith(t, budgets(raised, mail)))
		d = loaded(t, d, other, codeWith(t, budgets(api, jobs)))
		wantLimits(t, "unchanged limits", d, budgets(raised, mail, jobs))
		d = loaded(t, d, other, codeWith(t, budgets(bursty)))
		wantLimits(t, "another setting, and a removal", d, budgets("{name: api, limit: 20/s, burst: 2s}", mail))
		d = loaded(t, d, shop, codeWith(t, budgets(mail)))
		wantLimits(t, "the removal of a shared limit", d, budgets("{name: api, limit: 20/s, burst: 2s}", mail))
		wantLimits(t, "its removal by both", loaded(t, d, other, codeWith(t, budgets(jobs))), budgets(mail, jobs))
	}
}

func TestALimitOfUnknownSourceStaysUntilSubakApply(t *testing.T) {
	const all, file = "budgets: [{name: api, limit: 10/s}, {name: mail, limit: 1/s}]", "budgets: [{name: api, limit: 10/s}]"
	for _, source := range []epoch.Source{shop, epoch.Operators} {
		d := loaded(t, codeWith(t, all), source, codeWith(t, file))
		wantLimits(t, string(source), d, all)
		wantLimits(t, "subak apply", applied(d, codeWith(t, file), shop), file)
	}
}

func TestSubakApplyKeepsTheLimitsOfRunningPrograms(t *testing.T) {
	const file, code = "budgets: [{name: api, limit: 10/s}]", "budgets: [{name: api, limit: 20/s}, {name: mail, limit: 1/s}]"
	d := codeWith(t, file)
	d = loaded(t, d.WithSource(epoch.Operators, d).WithSource(shop, d), shop, codeWith(t, code))
	wantLimits(t, "running", applied(d, codeWith(t, file), shop), "budgets: [{name: api, limit: 10/s}, {name: mail, limit: 1/s}]")
	d = applied(d, codeWith(t, file))
	wantLimits(t, "stopped", d, file)
	wantLimits(t, "returned", loaded(t, d, shop, codeWith(t, code)), "budgets: [{name: api, limit: 10/s}, {name: mail, limit: 1/s}]")
}

func TestOnlyALaterRequestEndsAnOverride(t *testing.T) {
	api := func(rate string) *epoch.Document { return codeWith(t, "budgets: [{name: api, limit: "+rate+"}]") }
	for _, source := range []epoch.Source{shop, epoch.Operators} {
		before := loaded(t, api("50/s"), source, api("50/s"))
		d, _, err := config.WithLimit(before, "api", []string{"10/s"})
		if err != nil {
			t.Fatal(err)
		}
		d.NoteOverrides(before)
		d.NoteWaiting(api("80/s").LimitValues()...)
		wantLimits(t, "a later value", loaded(t, d, source, api("70/s")), "budgets: [{name: api, limit: 70/s}]")
		wantLimits(t, "a first declaration", loaded(t, d.WithSource(worker, &epoch.Document{}), worker, api("70/s")), "budgets: [{name: api, limit: 10/s}]")
		d = loaded(t, d, source, api("80/s"))
		wantLimits(t, "a waiting value", d, "budgets: [{name: api, limit: 10/s}]")
		wantLimits(t, "its rollback", loaded(t, d, source, api("50/s")), "budgets: [{name: api, limit: 10/s}]")
	}
}

func TestTheRecordOfTheLastReleaseSurvivesAnUpgrade(t *testing.T) {
	code := codeWith(t, "budgets: [{name: api, limit: 10/s}, {name: mail, limit: 1/s}, {name: old, limit: 1/s}]")
	d := codeWith(t, "budgets: [{name: api, limit: 5/s}, {name: mail, limit: 1/s}, {name: old, limit: 1/s}]") // by subak apply
	d.Notes.Deployed = code.WithSource(shop, code).Notes.Deployed
	next := codeWith(t, "budgets: [{name: api, limit: 10/s}, {name: mail, limit: 2/s}]")
	d = loaded(t, d, shop, next)
	wantLimits(t, "an upgrade with new limits", d, "budgets: [{name: api, limit: 5/s}, {name: mail, limit: 2/s}]")
	if want := next.WithSource(shop, next).Notes.Deployed; !maps.Equal(d.Notes.Deployed, want) {
		t.Errorf("a rollback would find %v, want %v", d.Notes.Deployed, want)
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
		code := codeWith(t, api)
		d := applied(code.WithSource(shop, code), codeWith(t, c.before), shop)
		d = started(d, shop, codeWith(t, c.other))
		if c.during != "" {
			d = applied(d, codeWith(t, c.during), shop)
		}
		got := loaded(t, d, shop, code)
		wantLimits(t, name, got, cmp.Or(c.during, c.before))
	}
}
