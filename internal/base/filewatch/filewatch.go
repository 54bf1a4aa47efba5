// Package filewatch detects when the content behind some file names has changed.
//
// Files are read by name and compared by content. So it makes no difference
// whether one is written in place, renamed into place, or reached through a link
// that is swapped, as in a Kubernetes ConfigMap; and a file that is only touched has
// not changed. The caller decides when to look. A Set is for one goroutine.
package filewatch

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"

	"github.com/subak-io/subak/internal/base/fdlimit"
)

// bytesMax bounds what is read of a file; it is more than a configuration may have.
const bytesMax = 16 << 20

// Set is a list of files and a digest of their content.
type Set struct {
	list  func() ([]string, error)
	known string // digest of the content that the caller has
	last  string // digest at the last look
}

// New returns a set whose present content counts as known.
func New(names ...string) *Set {
	return Listed(func() ([]string, error) { return names, nil })
}

// Listed is [New] for names that come and go. Each look calls list.
func Listed(list func() ([]string, error)) *Set {
	s := &Set{list: list}
	s.Mark()
	return s
}

// Mark makes the present content the known one. Call it before reading the files
// for another reason than Changed. It reports whether another content was known.
func (s *Set) Mark() (changed bool) {
	s.last = s.digest()
	changed, s.known = s.last != s.known, s.last
	return changed
}

// Changed looks at the files. It reports true once for each new content, at the
// second look in a row that finds it: a file that is being written, or is gone for
// a moment while an editor saves it, is not reported.
func (s *Set) Changed() bool {
	before := s.last
	s.last = s.digest()
	if s.last != before || s.last == s.known {
		return false
	}
	s.known = s.last
	return true
}

// digest stands for the content of all files, and for why any cannot be read.
func (s *Set) digest() string {
	names, err := s.list()
	if fdlimit.IsShortage(err) {
		return s.known
	}
	h := sha256.New()
	fmt.Fprintln(h, names, err)
	for _, name := range names {
		size, err := copyFile(h, name)
		if fdlimit.IsShortage(err) { // that says nothing about the file
			return s.known
		}
		fmt.Fprintln(h, size, err)
	}
	return string(h.Sum(nil))
}

func copyFile(w io.Writer, name string) (int64, error) {
	// To read a pipe would block, or take its content away.
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return 0, err
	}
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return io.Copy(w, io.LimitReader(f, bytesMax))
}
