// Package filewatch detects changes to the content of a set of files, by polling.
//
// Files are read by name and compared by content. It therefore does not matter whether a file is
// written in place, renamed into place, or reached through a swapped symlink, as in a Kubernetes
// ConfigMap. Touching a file is not a change. The caller decides when to poll. A Set is not safe
// for concurrent use.
package filewatch

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"

	"github.com/subak-io/subak/internal/base/fdlimit"
)

// bytesMax limits how much of a file is read. It exceeds the maximum size of a configuration.
const bytesMax = 16 << 20

// Set is a list of files and a digest of their content.
type Set struct {
	list  func() ([]string, error)
	known string // digest of the content that the caller has
	last  string // digest at the last poll
}

// New returns a set that treats the files' current content as known.
func New(names ...string) *Set {
	return Listed(func() ([]string, error) { return names, nil })
}

// Listed is [New] for a changing set of names. Each poll calls list.
func Listed(list func() ([]string, error)) *Set {
	s := &Set{list: list}
	s.Mark()
	return s
}

// Mark records the files' current content as known, and reports whether it differs from the
// previously known content. Call it before reading the files on your own initiative, rather than
// after Changed returned true, so that Changed does not report the same content again.
func (s *Set) Mark() (changed bool) {
	s.last = s.digest()
	changed = s.last != s.known
	s.known = s.last
	return changed
}

// Changed polls the files. It returns true once for each new content, after two consecutive polls
// have seen that content. A file that is half written, or briefly missing while an editor saves it,
// is therefore not reported.
func (s *Set) Changed() bool {
	before := s.last
	s.last = s.digest()
	if s.last != before || s.last == s.known {
		return false
	}
	s.known = s.last
	return true
}

// digest returns a hash of the content of all files, including any read errors.
func (s *Set) digest() string {
	names, err := s.list()
	if fdlimit.IsShortage(err) {
		return s.known
	}
	h := sha256.New()
	fmt.Fprintln(h, names, err)
	for _, name := range names {
		size, err := copyFile(h, name)
		if fdlimit.IsShortage(err) { // running out of descriptors does not mean that the file changed
			return s.known
		}
		fmt.Fprintln(h, size, err)
	}
	return string(h.Sum(nil))
}

func copyFile(w io.Writer, name string) (int64, error) {
	// Skip pipes, because reading one would block or consume its content.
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
