package epoch

import (
	"testing"

	"github.com/subak-io/subak/allocator/ledger"
)

func TestAFoundedLineageHasItsNonceAndItsPredecessorsHistory(t *testing.T) {
	dir := ledger.NewDirectory()
	first := rootRecord(t, scaled(1001), dir)
	former, err := first.Child(Edit{Document: scaled(2001)}, dir)
	if err != nil {
		t.Fatal(err)
	}
	made, err := Found(scaled(2001), 7, former, dir)
	if err != nil {
		t.Fatal(err)
	}
	r, err := Decode(made.Epoch.ID, made.Epoch.Body, ledger.NewDirectory())
	if err != nil || r.Epoch.Root != 7 || !r.IsRoot() || r.Epoch.ID.Version != 1 || !r.HadContent(first.Content) {
		t.Fatalf("got %+v, %v", r, err)
	}
	if other, _ := Found(scaled(2001), 8, former, dir); other.Epoch.ID == r.Epoch.ID {
		t.Error("two lineages have one first epoch")
	}
}
