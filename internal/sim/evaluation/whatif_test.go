package evaluation

import (
	"strings"
	"testing"

	"github.com/subak-io/subak/allocator"
)

const file = `nodes:
  - {name: ams, weight: 1}
  - {name: fra, weight: 2}
  - {name: sin, weight: 1}
budgets:
  - name: origin
    limit: 400/s
    classes:
      - {name: high, reserve: 60%}
      - {name: low, reserve: 40%}
    cells:
      - {node: fra, class: high, cap: 100/s}
`

func budget(t *testing.T) *WhatIfBudget {
	t.Helper()
	b, err := ReadBudget("my.yaml", []byte(file), "")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestWhatIfChangesTheBudgetAndLeavesTheOldOneAlone(t *testing.T) {
	b := budget(t)
	n, err := b.With(&WhatIfChange{Limit: "800/s", Reserve: map[string]string{"high": "75%", "low": "25%"}, Weights: map[string]string{"sin": "7"}})
	if err != nil {
		t.Fatal(err)
	}
	s := n.Spec()
	if s.Budget != 800*allocator.Unit || s.Classes[0].Reservation != 600*allocator.Unit || len(s.Weights) != 3 || s.Weights[2] != 7 {
		t.Errorf("changed to %+v", s)
	}
	if old := b.Spec(); old.Budget != 400*allocator.Unit || len(old.Weights) != 3 || old.Weights[2] != 1 || old.Caps[0][1] != 100*allocator.Unit || old.Classes[0].Reservation != 240*allocator.Unit {
		t.Errorf("the old budget became %+v", old)
	}
}

func TestAChangeThatMakesNoSenseNamesItsFlagAndAFix(t *testing.T) {
	for _, c := range []struct {
		change WhatIfChange
		says   string
	}{
		{WhatIfChange{Limit: "many"}, "--set-limit: "},
		{WhatIfChange{Reserve: map[string]string{"mid": "1%"}}, `--set-reserve: no class "mid"; fix: `},
		{WhatIfChange{Reserve: map[string]string{"high": "x"}}, "--set-reserve high: "},
		{WhatIfChange{Reserve: map[string]string{"high": "70%"}}, "add up to 110%; fix: change them by -10%"},
		{WhatIfChange{Weights: map[string]string{"ams": "0"}}, "--set-weight ams=0: no weight; fix: write a whole number"},
		{WhatIfChange{Weights: map[string]string{"amz": "1"}}, `no node "amz"; fix: did you mean ams?`},
	} {
		if _, err := budget(t).With(&c.change); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%+v: %v, want %q", c.change, err, c.says)
		}
	}
}

func TestAFileWithoutTheBudgetSaysWhichThereAre(t *testing.T) {
	two := file + strings.Replace(file[strings.Index(file, "  - name: origin"):], "origin", "egress", 1)
	for _, c := range []struct{ text, name, says string }{
		{two, "", "it has 2 budgets; fix: name one by --budget-name: origin, egress"},
		{two, "orign", `no budget "orign"; fix: one of origin, egress`},
		{"nodes: []\n", "", "fix: "},
		{"", "", "my.yaml"},
	} {
		if _, err := ReadBudget("my.yaml", []byte(c.text), c.name); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%v, want %q", err, c.says)
		}
	}
	if b, err := ReadBudget("my.yaml", []byte(two), "egress"); err != nil || b.Limit() != "400/s" {
		t.Errorf("egress: %v", err)
	}
}
