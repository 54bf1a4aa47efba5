package state

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// File is a path and its content.
type File struct {
	Path string
	Data []byte
}

// ReplaceFiles writes files durably. After a crash each has its old or its new content.
// All are written before any is renamed into place, so a full disk changes none. They are
// synced at the same time, which lets a journal commit them together.
func ReplaceFiles(files ...File) error {
	written, errs := make([]string, len(files)), make([]error, len(files))
	var writers sync.WaitGroup
	for i, f := range files {
		writers.Go(func() { written[i], errs[i] = f.writeBeside() })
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
			_ = os.Remove(written[i]) // else a later sweep does
		}
		dirs = append(dirs, filepath.Dir(f.Path))
	}
	for _, dir := range slices.Compact(dirs) {
		if err == nil {
			err = syncDir(dir)
		}
	}
	return err
}

func (f File) writeBeside() (path string, err error) {
	out, err := os.CreateTemp(filepath.Dir(f.Path), filepath.Base(f.Path)+".*")
	if err != nil {
		return "", err
	}
	_, err = out.Write(f.Data)
	return out.Name(), errors.Join(err, out.Sync(), out.Close())
}

func syncDir(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
