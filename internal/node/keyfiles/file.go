package keyfiles

import (
	"errors"
	"io/fs"
	"os"

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/keyfile"
)

// file is one watched file, as one version of a limit reads it.
type file struct {
	config.KeysFile
	list    *keyfile.List // the last good content
	problem string        // why the present content is not in force, or ""
	// retired is set if the node's configuration no longer has this version of the limit. The cluster
	// may still enforce it.
	retired bool

	// Each of these is nil if it is unknown, or if the file was missing.
	polled fs.FileInfo // at the last poll
	tried  fs.FileInfo // of the content that was read last, good or not
	good   fs.FileInfo // of list
}

var (
	errChanging = errors.New("it changed while it was read")
	errCutOff   = errors.New("it was rewritten in place and lacks its last keys, so it looks half written; " +
		"fix: if it is complete, end its last line with a line break, or rename a copy of it into place")
)

func stat(path string) fs.FileInfo {
	info, _ := os.Stat(path) // reading the file reports the error
	return info
}

// same reports whether a file seems unchanged. Comparing its content would mean reading tens of
// megabytes at each poll.
func same(a, b fs.FileInfo) bool {
	return a != nil && b != nil && os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

// due polls the file, and reports whether it is new and has not changed since the last poll.
func (f *file) due() bool {
	before := f.polled
	if f.polled = stat(f.Path); f.polled == nil {
		return before == nil
	}
	return same(f.polled, before) && !same(f.polled, f.tried)
}

// read replaces the list if the file is usable.
func (f *file) read() error {
	info := stat(f.Path)
	list, err := f.Read(f.list)
	f.tried = info
	if _, failed := errors.AsType[*fs.PathError](err); failed { // a permission may change while the content does not
		f.tried = nil
		return err
	}
	switch {
	case !same(info, stat(f.Path)):
		return errChanging
	case err != nil:
		return err
	case f.list != nil && os.SameFile(info, f.good) && list.LooksCutOff(f.list):
		return errCutOff
	}
	f.list, f.good = list, info
	return nil
}
