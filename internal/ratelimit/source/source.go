// Package source loads the configuration of envoyproxy/ratelimit from a directory (source.go) or an
// xDS server (xds.go), and watches it for changes. The result is a tree.Tree, for
// ratelimit.Service.Load.
//
// As in the original service, every file in the directory and its subdirectories is read,
// regardless of its extension. Symbolic links to files are followed. A link to a directory is
// followed only if it is the configured path itself, or part of a Kubernetes volume.
package source

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/base/fdlimit"
	"github.com/subak-io/subak/internal/base/filewatch"
	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// Dir specifies the configuration files to load.
type Dir struct {
	Path           string // a directory, or one file
	Merge          bool   // several files may have the same domain
	IgnoreDotFiles bool   // skip files and directories whose names begin with a dot
	// Beside also loads the files and directories next to Path that are named like Path plus a dot
	// and a suffix, such as config.yaml or config.d next to config. Path itself may then be
	// missing.
	Beside bool
}

const (
	// Limits on the number of entries and the total size of the configuration directory, which is
	// read on every poll. They also stop the traversal early if the path is wrong, such as /.
	entriesMax = 10_000
	bytesMax   = 32 << 20

	// pollInterval is the time between two polls. A change is applied once two consecutive polls
	// have seen it.
	pollInterval = 500 * time.Millisecond
	// readsMax is the maximum number of attempts to read a directory that changes during the read.
	readsMax = 5
)

var errUnstable = errors.New("the files keep changing while they are read")

// LoadDir loads a consistent snapshot of the files. An empty directory gives a tree without
// domains. The error has one line per problem.
func LoadDir(c Dir) (*tree.Tree, error) {
	t, _, err := load(c)
	return t, err
}

// LoadAllDirs is like [LoadDir], but loads all of paths into one tree, and ignores c.Path.
func LoadAllDirs(c Dir, paths []string) (*tree.Tree, error) {
	var all []tree.Source
	for _, c.Path = range paths {
		sources, _, err := c.readStable()
		if err != nil {
			return nil, err
		}
		all = append(all, sources...)
	}
	return build(all, c.Merge)
}

// FollowDir calls update with the result of [LoadDir], immediately and after each change, until ctx
// is canceled. After an error, the caller should keep its previous tree.
func FollowDir(ctx context.Context, c Dir, update func(*tree.Tree, error)) {
	t, files, err := load(c)
	update(t, err)
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		// Transient errors are retried even if the files have not changed.
		if files.Changed() || errors.Is(err, errUnstable) || fdlimit.IsShortage(err) {
			t, files, err = load(c)
			update(t, err)
		}
	}
}

func load(c Dir) (*tree.Tree, *filewatch.Set, error) {
	sources, files, err := c.readStable()
	if err != nil {
		return nil, files, err
	}
	t, err := build(sources, c.Merge)
	return t, files, err
}

// readStable reads the files, and also returns a watcher that has recorded their content. It
// retries if the files change during the read, which could otherwise mix two versions or miss a
// file.
func (c Dir) readStable() ([]tree.Source, *filewatch.Set, error) {
	files := filewatch.Listed(c.list)
	for range readsMax {
		sources, err := c.read()
		if !files.Mark() {
			return sources, files, err
		}
	}
	return nil, files, fmt.Errorf("%s: %w", c.Path, errUnstable)
}

func (c Dir) read() ([]tree.Source, error) {
	names, err := c.list()
	if err != nil {
		return nil, err
	}
	sources := make([]tree.Source, len(names))
	for i, name := range names {
		text, err := textfile.ReadFile(name, tree.MaxBytes)
		if err != nil {
			return nil, err
		}
		sources[i] = tree.Source{Name: name, Text: text}
	}
	return sources, nil
}

// badFilesMax limits the invalid files reported, in case the directory holds something other than
// configuration.
const badFilesMax = 10

func build(sources []tree.Source, merge bool) (*tree.Tree, error) {
	var files []tree.File
	var errs []error
	for _, src := range sources {
		if f, err := tree.Parse(src); err == nil {
			files = append(files, f)
		} else if errs = append(errs, err); len(errs) == badFilesMax {
			break
		}
	}
	t, err := tree.New(files, merge)
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, err
	}
	return t, nil
}

// list returns the names of the files, sorted within each directory.
func (c Dir) list() ([]string, error) {
	l := lister{Dir: c}
	info, err := os.Stat(c.Path)
	switch {
	case err != nil:
	case info.Mode().IsRegular():
		l.names = []string{c.Path}
	case info.IsDir():
		err = l.add(c.Path, "")
	default:
		err = fmt.Errorf("%s is neither a directory nor a plain file", c.Path)
	}
	missing := info == nil && errors.Is(err, fs.ErrNotExist)
	if c.Beside && (err == nil || missing) {
		// Look for files such as config.yaml in the parent directory. If the parent cannot be
		// listed, continue with the configuration directory alone.
		parent := filepath.Dir(c.Path)
		if failed := l.add(parent, filepath.Base(c.Path)+"."); failed != nil && !isUnlistable(failed, parent) {
			return nil, failed
		}
	}
	switch {
	case !missing:
		return l.names, err
	case len(l.names) > 0:
		return l.names, nil
	}
	return nil, fmt.Errorf("%w; fix: put the files there, or correct the path, which is RUNTIME_ROOT/RUNTIME_SUBDIRECTORY/config "+
		"by default, or an Envoy frontend's ratelimit.dir; a config.yaml in its place counts only with RUNTIME_WATCH_ROOT=true", err)
}

// isUnlistable reports whether err means that dir itself is missing, or that permission to list it
// is denied.
func isUnlistable(err error, dir string) bool {
	failed, ok := errors.AsType[*fs.PathError](err)
	if !ok || failed.Path != dir {
		return false
	}
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
}

type lister struct {
	Dir
	names   []string
	entries int
	bytes   int64
}

// add adds the entries of dir whose names start with prefix.
func (l *lister) add(dir, prefix string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	// Kubernetes stores a volume's files in a directory named ..DATE, links ..data to it, and links
	// each top-level name through ..data. Only the top-level names are read, so that no file is
	// loaded twice.
	isVolume := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == "..data" })
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), prefix) {
			continue
		}
		if l.entries++; l.entries > entriesMax || l.bytes > bytesMax {
			break
		}
		if strings.HasPrefix(e.Name(), "..") || l.IgnoreDotFiles && strings.HasPrefix(e.Name(), ".") {
			continue
		}
		if err := l.addEntry(filepath.Join(dir, e.Name()), e, isVolume); err != nil {
			return err
		}
	}
	if l.entries > entriesMax || l.bytes > bytesMax {
		return fmt.Errorf("%s has more than %d files or %d MiB; fix: check that it is the right directory", l.Path, entriesMax, bytesMax>>20)
	}
	return nil
}

func (l *lister) addEntry(name string, e fs.DirEntry, inVolume bool) error {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist): // just removed, or a dangling link to a key that was deleted from a ConfigMap
		return nil
	case err != nil:
		return err
	case info.Mode().IsRegular():
		l.names, l.bytes = append(l.names, name), l.bytes+info.Size()
	case e.IsDir() || info.IsDir() && inVolume:
		return l.add(name, "")
	}
	return nil
}
