package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/subak-io/subak/internal/admin/snippet"
	"github.com/subak-io/subak/internal/base/atomicfile"
)

// readInto reads the file that --into names, if it names one. A generated file may be missing.
func readInto(f *snippet.File, generated bool) (err error) {
	if f.Path == "" {
		return nil
	}
	if f.Path, err = filepath.Abs(f.Path); err != nil {
		return err
	}
	text, err := os.ReadFile(f.Path)
	if generated && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("--into: %w", err)
	}
	f.Text = string(text)
	return nil
}

// replaceGenerated writes a cache's file, so that the cache never finds a part of it.
func (p *program) replaceGenerated(path string, s snippet.Snippet) error {
	if err := atomicfile.Rewrite(path, []byte(s.Text)); err != nil {
		return fmt.Errorf("--into: %w", err)
	}
	return p.printSnippet(snippet.Snippet{Text: "wrote " + path + "\n", Warnings: s.Warnings})
}

// saveInto backs up the file to FILE.bak and then overwrites it in place, which preserves its
// owner, its mode and links to it.
func (p *program) saveInto(f snippet.File, s snippet.Snippet) error {
	done := f.Path + " is up to date\n"
	if s.Text != f.Text {
		backup := f.Path + ".bak"
		if err := atomicfile.Replace(atomicfile.File{Path: backup, Data: []byte(f.Text)}); err != nil {
			return fmt.Errorf("--into: keep a copy of the file: %w", err)
		}
		if err := os.WriteFile(f.Path, []byte(s.Text), 0o600); err != nil {
			return fmt.Errorf("--into: %w; the old text is in %s", err, backup)
		}
		done = fmt.Sprintf("wrote %s, and kept the old text in %s; now reload HAProxy\n", f.Path, backup)
	}
	return p.printSnippet(snippet.Snippet{Text: done, Warnings: s.Warnings})
}
