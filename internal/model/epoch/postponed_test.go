package epoch

import (
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

func TestAPostponedChangeKeepsTheCellsOfOldAndNewNodes(t *testing.T) {
	plain := scaled(50)
	plain.Canonical()
	class := plain.budget("origin").Spec.Classes[0].Name
	present := plain.withCells(plain.Nodes, []Cell{{"origin", class, "sin", false, allocator.Unit}})
	nodes := slices.Concat(plain.Without(func(name string) bool { return name == "sin" }).Nodes, []Node{{"gru", 2}})
	wanted := plain.withCells(nodes, []Cell{{"origin", class, "gru", true, 5 * allocator.Unit}})

	dir := ledger.NewDirectory()
	e := child(t, rootRecord(t, present, dir), Edit{Document: wanted.PostponingNodes(present, map[string]uint64{"sin": 7})}, dir).Epoch
	got, err := Decode(e.ID, e.Body, dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, pair := range []struct {
		doc     *Document
		content uint64
	}{{present, got.Content}, {wanted, got.WantedContent}} {
		if want, _ := ContentOf(pair.doc); pair.content != want {
			t.Errorf("in force: %v; wanted: %v", Diff(present, got.Doc), Diff(wanted, got.Wanted))
		}
	}
	if len(got.Forced()) != 0 || got.Dead()["sin"] != 7 {
		t.Errorf("forced %v, dead %v", got.Forced(), got.Dead())
	}
}

func TestAnInvalidPostponedChangeIsRefused(t *testing.T) {
	dir := ledger.NewDirectory()
	for _, nodes := range [][]Node{nil, {{"ams", 0}}, {{"ams", 1}, {"ams", 1}}} {
		d := three()
		d.Notes.Postponed = &Postponed{Nodes: nodes}
		if _, err := rootRecord(t, three(), dir).Child(Edit{Document: d}, dir); err == nil {
			t.Errorf("the nodes %v were accepted", nodes)
		}
	}
}
