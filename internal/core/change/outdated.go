package change

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/internal/model/epoch"
)

// An epoch's content differs from the file that caused it if a limit is overridden, if the file lists a
// forgotten node, or if its change of nodes is postponed. The history of contents alone would then not
// show that such a file is outdated. Nor would it for a program's file, because a rollout applies only its limits.

// hadFile reports whether the file behind a change has been applied before. doc is the result of the change,
// and content is its hash.
func (c *Tracker) hadFile(ch *Change, doc *epoch.Document, content uint64) bool {
	cur := c.lineage.cur
	had := func(file uint64) bool { return cur.HadContent(file) || slices.Contains(cur.Doc.Notes.Files, file) }
	if ch.Declared != 0 && had(ch.Declared) {
		return true
	}
	stored, err := epoch.ContentOf(doc.WithoutZeroTakeover())
	if err != nil || !had(cmp.Or(ch.File, content)) && !had(cmp.Or(ch.StoredFile, stored)) {
		return false
	}
	// The newest file is applied a second time to add a forgotten node that runs again.
	forgotten := c.forgotten()
	rest, err := epoch.ContentOf(doc.WithUnsetTakeoverOf(c.Wanted()).Without(func(name string) bool { return slices.Contains(forgotten, name) }))
	return err != nil || rest != cur.WantedContent
}

// noteFile records the file behind a change in doc, unless the history will show it. It also records the
// declarations of programs that the change replaces.
func (c *Tracker) noteFile(ch *Change, doc *epoch.Document, content uint64) {
	before := c.Document().Notes
	doc.Notes.Files = before.Files
	for _, program := range before.Sources.Programs() {
		if declared := before.Sources[program]; !declared.Equal(doc.Notes.Sources[program]) {
			doc.Notes.AddFile(declared.HashAt(program))
		}
	}
	if file := cmp.Or(ch.File, content); file != content || doc.Notes.Postponed != nil {
		doc.Notes.AddFile(file)
	}
}
