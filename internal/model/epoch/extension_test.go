package epoch

import (
	"bytes"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
)

func sizedThree(s Size) *Document {
	d := three()
	return d.WithSizes(Sizes{d.Budgets[0].Name: s})
}

// split returns the part of a body that released versions read, and the extension.
func split(t *testing.T, body []byte) (record, extension []byte) {
	rest := bytes.NewReader(body[1:])
	if _, err := inflate(rest); err != nil {
		t.Fatal(err)
	}
	return slices.Clip(body[:len(body)-rest.Len()]), body[len(body)-rest.Len():]
}

func TestSizesDoNotChangeTheFirstEpochOfAList(t *testing.T) {
	dir := ledger.NewDirectory()
	plain, sized := rootRecord(t, three(), dir), rootRecord(t, sizedThree(Size{Period: time.Minute}), dir)
	if plain.Epoch.ID != sized.Epoch.ID || !bytes.Equal(plain.Epoch.Body, sized.Epoch.Body) {
		t.Errorf("%v with sizes, %v without", sized.Epoch.ID, plain.Epoch.ID)
	}
}

func TestSizesComeBackFromTheBodyAndArePartOfTheIDOnly(t *testing.T) {
	dir := ledger.NewDirectory()
	root, ids := rootRecord(t, three(), dir), map[ledger.EpochID]bool{}
	for _, d := range []*Document{three(), sizedThree(Size{}), sizedThree(Size{Period: time.Minute}), sizedThree(Size{Typical: 9}), sizedThree(Size{Largest: 9})} {
		founded, err := Found(d.Clone(), 7, nil, dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range []*Record{child(t, root, Edit{Document: d}, dir), founded} {
			got, err := Decode(r.Epoch.ID, r.Epoch.Body, ledger.NewDirectory())
			if err != nil {
				t.Fatal(err)
			}
			if !maps.Equal(got.Doc.Sizes, d.Sizes) || (got.Doc.Sizes == nil) != (d.Sizes == nil) || ids[r.Epoch.ID] {
				t.Errorf("%#v came back as %#v, or %v is taken", d.Sizes, got.Doc.Sizes, r.Epoch.ID)
			}
			ids[r.Epoch.ID] = true
			if got.Content != root.Content || !slices.Equal(got.History, []uint64{root.Content}) {
				t.Errorf("content %x and history %x, want %x for both", got.Content, got.History, root.Content)
			}
		}
	}
}

func TestAFullHistoryKeepsTheExtensionHash(t *testing.T) {
	dir := ledger.NewDirectory()
	r := rootRecord(t, three(), dir)
	for i := range int64(HistoryMax + 2) {
		r = child(t, r, Edit{Document: scaled(100 + i).WithSizes(Sizes{})}, dir)
	}
	if got, err := Decode(r.Epoch.ID, r.Epoch.Body, dir); err != nil || len(got.History) != HistoryMax-1 {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestAnExtensionWithTheWrongHashIsRefused(t *testing.T) {
	dir := ledger.NewDirectory()
	root := rootRecord(t, three(), dir)
	minute := child(t, root, Edit{Document: sizedThree(Size{Period: time.Minute})}, dir)
	_, other := split(t, child(t, root, Edit{Document: sizedThree(Size{Period: time.Hour})}, dir).Epoch.Body)
	for _, r := range []*Record{root, minute} {
		record, _ := split(t, r.Epoch.Body)
		for _, extension := range [][]byte{other, other[:len(other)/2], {0xff}} {
			if _, err := Decode(r.Epoch.ID, append(record, extension...), dir); err == nil {
				t.Errorf("%v was read with the extension %x", r.Epoch.ID, extension)
			}
		}
	}
	for _, s := range []Size{{Period: -1}, {Typical: -1}, {Largest: 1 << 62}} {
		if _, err := root.Child(Edit{Document: sizedThree(s)}, dir); err == nil {
			t.Errorf("an epoch with %+v was made", s)
		}
	}
}

func TestAReloadLowersOnlyTheCostsThatItsFileHadNamed(t *testing.T) {
	inForce := Sizes{"a": {Period: time.Minute, Typical: 50, Largest: 10}}
	for _, c := range []struct{ former, file, want Size }{
		{Size{Largest: 10}, Size{Largest: 2}, Size{Typical: 50, Largest: 2}},
		{Size{Typical: 50, Largest: 3}, Size{Largest: 2}, Size{Largest: 10}},
		{Size{}, Size{Period: time.Hour, Largest: 20}, Size{Period: time.Hour, Typical: 50, Largest: 20}},
	} {
		if got := (Sizes{"a": c.file}).Reloaded(Sizes{"a": c.former}, inForce)["a"]; got != c.want {
			t.Errorf("from %+v to %+v: got %+v, want %+v", c.former, c.file, got, c.want)
		}
	}
}
