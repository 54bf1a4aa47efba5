package change_test

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/core/change"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim/simtest"
)

func TestTheOutlookPredictsWhatANodeEnforcesWhileOthersAreUnreachable(t *testing.T) {
	type outlook = change.Outlook
	b0, b1 := []string{"b0"}, []string{"b1"}
	auto := []edit{simtest.WithAuto(time.Hour)}
	for name, x := range map[string]struct {
		nodes, absent int
		first         []edit
		pending, edit edit // pending may be nil
		canary        string
		want          outlook // without Absent
	}{
		"all are reachable":             {nodes: 3, edit: simtest.WithLimit(600)},
		"a lower limit":                 {nodes: 3, absent: 1, edit: simtest.WithLimit(600), want: outlook{Lowered: b0}},
		"a higher limit":                {nodes: 3, absent: 1, edit: simtest.WithLimit(2400)},
		"a higher limit again":          {nodes: 3, absent: 1, pending: simtest.WithLimit(600), edit: simtest.WithLimit(2400)},
		"a higher limit on trial":       {nodes: 3, absent: 1, edit: simtest.WithLimit(2400), canary: "n00", want: outlook{Held: b0}},
		"a new budget":                  {nodes: 3, absent: 1, edit: simtest.WithBudget("b1"), want: outlook{Added: b1}},
		"a new budget in a minority":    {nodes: 3, absent: 2, edit: simtest.WithBudget("b1"), want: outlook{Stopped: b1, NewlyStopped: b1}},
		"a new budget in one half":      {nodes: 2, absent: 1, edit: simtest.WithBudget("b1"), want: outlook{Stopped: b1, NewlyStopped: b1}},
		"beside a new budget":           {nodes: 3, absent: 1, pending: simtest.WithBudget("b1"), edit: withLongerBurst},
		"beside one that has not begun": {nodes: 3, absent: 2, pending: simtest.WithBudget("b1"), edit: withLongerBurst, want: outlook{Stopped: b1}},
		"a raise of a new budget": {
			nodes: 3, absent: 1, pending: simtest.WithBudget("a"), edit: simtest.WithLimit(2400), want: outlook{Held: []string{"a"}},
		},
		"an allowance":               {nodes: 3, absent: 1, edit: withAllowances(calendar.Day)},
		"an allowance in a minority": {nodes: 3, absent: 2, edit: withAllowances(calendar.Day), want: outlook{Stopped: b0, NewlyStopped: b0}},
		"an allowance on trial":      {nodes: 3, absent: 1, edit: withAllowances(calendar.Day), canary: "n00", want: outlook{Stopped: b0, NewlyStopped: b0}},
		"the same allowance":         {nodes: 3, absent: 2, first: []edit{withAllowances(calendar.Day)}, edit: withLongerBurst},
		"automatic removal":          {nodes: 3, absent: 1, first: auto, edit: withLongerBurst, want: outlook{Removes: true}},
		"automatic, in a minority":   {nodes: 3, absent: 2, first: auto, edit: withLongerBurst},
		"automatic, without removal": {nodes: 3, absent: 1, first: []edit{simtest.WithAuto(0)}, edit: withLongerBurst},
	} {
		t.Run(name, func(t *testing.T) {
			c := simtest.Started(t, x.nodes, x.first...)
			h, absent := c.Hosts[0], c.Hosts[x.nodes-x.absent:]
			c.Crash(absent...)
			if x.pending != nil {
				c.Edit(h, x.pending)
				c.Run(time.Second)
			}
			got := c.Apply(h, trial(h, x.canary, x.edit)).Outlook
			for _, gone := range absent {
				x.want.Absent = append(x.want.Absent, gone.Name)
			}
			if !reflect.DeepEqual(got, x.want) {
				t.Errorf("got %+v, want %+v", got, x.want)
			}
			c.Run(time.Second)
			for i, b := range h.Core.Document().Budgets {
				ceiling, base := h.Ledger.Ceiling(h.Reading(), i), h.Core.Epoch().Budgets[i].Base[0]
				stopped, held := slices.Contains(got.Stopped, b.Name), slices.Contains(got.Held, b.Name)
				if len(b.Allowances) == 0 && (stopped != (ceiling == 0) || held != (ceiling > 0 && ceiling < base)) {
					t.Errorf("%s has a ceiling of %d and a base of %d, after the outlook %+v", b.Name, ceiling, base, got)
				}
			}
		})
	}
}

// No node can be declared dead in a roster of two, so its members resume their bases anyway.
func TestTheOutlookWarnsOfRestartsAfterAChangeOfMoreThanTwoMembers(t *testing.T) {
	for nodes, want := range map[int]bool{2: false, 3: true} {
		c := simtest.Started(t, nodes)
		h, gone := c.Hosts[0], c.Hosts[1]
		withholdEpochs(gone)
		c.Edit(h, simtest.WithWeight(0, 2))
		c.Crash(gone)
		if got := c.Edit(h, func(d *epoch.Document) { d.Budgets[0].Shadow = true }).Outlook; got.RestartsWait != want {
			t.Errorf("%d nodes: got %+v", nodes, got)
		}
	}
}

func TestABudgetThatAMajorityIsAboutToOpenIsNotReportedAsStopped(t *testing.T) {
	c := simtest.Started(t, 3)
	h := c.Hosts[0]
	c.Crash(c.Hosts[2])
	c.Edit(h, simtest.WithBudget("b1"))
	if got := c.Edit(h, withLongerBurst).Outlook; len(got.Stopped)+len(got.Held) > 0 {
		t.Errorf("got %+v", got)
	}
}
