package atomicfile

import (
	"crypto/rand"
	"errors"
	"io"
	"os"
	"syscall"
)

// reserveStep is the unit in which a reserve grows, so that it rarely has to.
const reserveStep = 64 << 10

// blockBytes is the usual unit in which file systems allocate.
const blockBytes = 4 << 10

// ReplaceWithReserve is [Replace] for small files that must be replaceable on a full disk. While
// there is space, it keeps the file at the path reserve at four times the size of the files or more.
// When there is none, it shortens the reserve by what the new files need, and afterwards takes back
// what the old ones have freed. So another program that fills the disk has only a moment to take
// that space.
func ReplaceWithReserve(reserve string, files ...File) error {
	var need int64
	for _, f := range files {
		need += (int64(len(f.Data))/blockBytes + 1) * blockBytes
	}
	err := Replace(files...)
	for isFull(err) && shorten(reserve, need) {
		err = Replace(files...)
	}
	extend(reserve, (4*need/reserveStep+1)*reserveStep)
	return err
}

func isFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// shorten frees up to n bytes of a file, and reports whether it has freed any.
func shorten(path string, n int64) bool {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	// A journaling file system reuses the blocks only after it has committed their release.
	return err == nil && info.Size() > 0 && f.Truncate(max(info.Size()-n, 0)) == nil && f.Sync() == nil
}

// extend makes a file as long as the disk allows, up to size. It writes random bytes, because a file
// system that compresses would allocate nothing for zeros. Errors are ignored: the next call tries
// again.
func extend(path string, size int64) {
	if info, err := os.Stat(path); err == nil {
		size -= info.Size()
	}
	if size <= 0 {
		return
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return
	}
	defer f.Close()
	_, _ = io.CopyBuffer(struct{ io.Writer }{f}, io.LimitReader(rand.Reader, size), make([]byte, blockBytes))
}
