package epoch

import (
	"bytes"
	"slices"
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/allocator/ledger"
)

// inMode returns a document as package config makes it from a file with the given mode.
func inMode(m allocator.Mode) *Document {
	d := three()
	d.Budgets[0].Spec.Mode = m
	return d.WithSizes(Sizes{d.Budgets[0].Name: {Mode: ModeName(m)}})
}

func TestTheDefaultModeGivesTheEpochsOfEarlierReleases(t *testing.T) {
	dir := ledger.NewDirectory()
	released := rootRecord(t, three(), dir)
	for _, m := range []allocator.Mode{allocator.ClassFirst, allocator.PoolFirst} {
		if got := rootRecord(t, inMode(m), dir); !bytes.Equal(got.Epoch.Body, released.Epoch.Body) {
			t.Errorf("%s: the first epoch is %v, want %v", ModeName(m), got.Epoch.ID, released.Epoch.ID)
		}
	}
	got := child(t, released, Edit{Document: inMode(allocator.ClassFirst).WithoutDefaultModes(nil)}, dir)
	if want := child(t, released, Edit{Document: three().WithSizes(Sizes{})}, dir); got.Epoch.ID != want.Epoch.ID {
		t.Errorf("the second epoch is %v, want %v", got.Epoch.ID, want.Epoch.ID)
	}
}

func TestANodeTakesTheModeFromTheEpochAndElseFromItsFile(t *testing.T) {
	const classFirst, poolFirst, paper = allocator.ClassFirst, allocator.PoolFirst, allocator.Paper
	for _, c := range []struct {
		name       string
		epoch      *Document
		file, want allocator.Mode
	}{
		{"no extension, default file", three(), classFirst, classFirst},
		{"no extension, pool-first in the file", three(), poolFirst, poolFirst},
		{"no extension, paper in the file", three(), paper, classFirst},
		{"an extension without modes, default file", sizedThree(Size{Largest: 5}), classFirst, classFirst},
		{"an extension without modes, pool-first in the file", sizedThree(Size{Largest: 5}), poolFirst, poolFirst},
		{"class-first overrides the file", inMode(classFirst), poolFirst, classFirst},
		{"pool-first overrides the file", inMode(poolFirst), classFirst, poolFirst},
		{"paper overrides the file", inMode(paper), poolFirst, paper},
		{"the mode of a later release", sizedThree(Size{Mode: "other"}), poolFirst, classFirst},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := ledger.NewDirectory()
			sent := child(t, rootRecord(t, three(), dir), Edit{Document: c.epoch}, dir).Epoch
			r, err := Decode(sent.ID, sent.Body, dir)
			if err != nil {
				t.Fatal(err)
			}
			b := &r.Doc.Budgets[slices.IndexFunc(r.Doc.Budgets, func(b Budget) bool { return b.Name == three().Budgets[0].Name })]
			if got := b.SpecWith(FileOf(inMode(c.file)).SizeOf(r.Doc, b)).Mode; got != c.want {
				t.Errorf("got %s, want %s", ModeName(got), ModeName(c.want))
			}
		})
	}
}

// Earlier releases reject such a body, and all nodes must accept the same epochs.
func TestARecordWithTheNumberOfClassFirstIsRefused(t *testing.T) {
	c := &content{Format: format, Version: 1, Document: *three()}
	c.Document.Canonical()
	c.Document.Budgets[0].Spec.Mode = allocator.ClassFirst
	body, hash, err := c.pack()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Decode(ledger.EpochID{Version: 1, Hash: hash}, body, ledger.NewDirectory()); err == nil {
		t.Error("the body was accepted")
	}
}
