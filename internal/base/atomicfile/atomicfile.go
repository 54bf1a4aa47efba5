// Package atomicfile replaces files atomically, so that a reader sees either the old or the new
// content. Each file is written under a temporary name in the same directory, and then renamed. The
// functions differ in file permissions and in durability after a machine crash.
//
// All functions are safe for concurrent use on different paths.
package atomicfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// File is a path and its content.
type File struct {
	Path string
	Data []byte
}

// Replace durably replaces files, with mode 0600. All files are written before any is renamed, so a
// full disk changes none. They are synced concurrently, which lets a journaling file system commit
// them together. A crash may leave temporary files named PATH.DIGITS.
func Replace(files ...File) error {
	written, errs := make([]string, len(files)), make([]error, len(files))
	var writers sync.WaitGroup
	for i, f := range files {
		writers.Go(func() {
			written[i], errs[i] = writeTemp(f.Path+".*", 0o600, Bytes(f.Data))
		})
	}
	writers.Wait()
	var err error
	if i := slices.IndexFunc(errs, func(e error) bool { return e != nil }); i >= 0 {
		err = errs[i]
	}
	var dirs []string
	for i, f := range files {
		if err == nil {
			err = os.Rename(written[i], f.Path)
		}
		if err != nil && written[i] != "" {
			_ = os.Remove(written[i]) // best effort: a later cleanup removes leftovers
		}
		dirs = append(dirs, filepath.Dir(f.Path))
	}
	for _, dir := range slices.Compact(dirs) {
		if err == nil {
			err = SyncDir(dir)
		}
	}
	return err
}

// Stream is [Replace] for one file that is too large to be kept in memory.
func Stream(path string, write func(io.Writer) error) error {
	return StreamTo(path, func(w io.Writer) (string, error) { return path, write(w) })
}

// StreamTo is like [Stream] for a file whose name depends on its content. write returns the final
// path, which must be in the same directory as path.
func StreamTo(path string, write func(io.Writer) (string, error)) error {
	written, err := writeTemp(path+".*", 0o600, func(w io.Writer) (err error) {
		path, err = write(w)
		return err
	})
	if err == nil {
		err = os.Rename(written, path)
	}
	if err == nil {
		return SyncDir(filepath.Dir(path))
	}
	if written != "" {
		_ = os.Remove(written) // best effort: a later cleanup removes leftovers
	}
	return err
}

// SyncDir makes the renames and removals in a directory durable.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Publish atomically writes a world-readable file. The temporary file is hidden, so that programs
// that read the entire directory skip it. After a machine crash the file may have its old content.
func Publish(path string, write func(io.Writer) error) error {
	written, err := writeTemp(filepath.Join(filepath.Dir(path), ".subak-*"), 0o644, write)
	if err == nil {
		err = os.Rename(written, path)
	}
	if err == nil {
		return nil
	}
	if written != "" {
		_ = os.Remove(written)
	}
	if cause, ok := errors.AsType[*os.PathError](err); ok && strings.HasPrefix(filepath.Base(cause.Path), ".subak-") {
		err = cause.Err // hide the temporary file's name, which means nothing to a user
	}
	return fmt.Errorf("write %s: %w", path, err)
}

// Rewrite atomically replaces a file that another program reads. It follows links, and keeps the file's mode and owner.
// A new file is world-readable.
func Rewrite(path string, data []byte) error {
	old, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return Publish(path, Bytes(data))
	}
	if err != nil {
		return err
	}
	if !old.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return err
	}
	written, err := writeTemp(filepath.Join(filepath.Dir(path), ".subak-*"), old.Mode().Perm(), Bytes(data))
	if err == nil {
		err = copyOwner(written, old)
	}
	if err == nil {
		err = os.Rename(written, path)
	}
	if err != nil {
		_ = os.Remove(written)
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// ReplaceUnsynced replaces a file without fsync. The file survives a process crash, but a machine
// crash may tear it. Only one process may write the path.
func ReplaceUnsynced(f File) error {
	if err := os.WriteFile(f.Path+".new", f.Data, 0o600); err != nil {
		return err
	}
	return os.Rename(f.Path+".new", f.Path)
}

// Bytes returns a write function for [Publish] that writes data.
func Bytes(data []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	}
}

// writeTemp writes and syncs a temporary file. If the file was created, its path is returned even
// with an error.
func writeTemp(pattern string, mode os.FileMode, write func(io.Writer) error) (path string, err error) {
	out, err := os.CreateTemp(filepath.Dir(pattern), filepath.Base(pattern))
	if err != nil {
		return "", err
	}
	if err = write(out); err == nil && mode != 0o600 { // skip the chmod if possible, because some volumes reject it
		err = out.Chmod(mode)
	}
	if err == nil {
		err = out.Sync()
	}
	return out.Name(), errors.Join(err, out.Close())
}
