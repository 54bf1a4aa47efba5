package config

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"github.com/subak-io/subak/internal/model/state"
)

// This file formats operating system errors like configuration errors: field, cause and fix.

// FieldError is a startup error in the format of configuration errors: field, cause and
// fix.
func FieldError(field string, err error, fix string) error {
	return fmt.Errorf("%s: %w; fix: %s", field, err, fix)
}

// ListenError adds a fix to an error from binding an address, and returns other errors
// unchanged.
func ListenError(field string, err error) error {
	if fix := ListenFix(err); fix != "" {
		return FieldError(field, err, fix)
	}
	return err
}

// ListenFix returns the fix for an error from binding an address, or "". It also matches
// by text, because memberlist does not wrap errors.
func ListenFix(err error) string {
	if err == nil {
		return ""
	}
	is := func(e syscall.Errno) bool { return errors.Is(err, e) || strings.Contains(err.Error(), e.Error()) }
	switch {
	case is(syscall.EADDRINUSE):
		return "stop the process that listens there, or choose another port"
	case is(syscall.EADDRNOTAVAIL):
		return "use an address of this machine, or 0.0.0.0 or [::] for all of them"
	case is(syscall.EACCES):
		return "use a port above 1023 or a path that this user can write, or give the process permission"
	case is(syscall.ENOENT):
		return "make the directory of the socket"
	}
	return ""
}

// TLSError explains why a frontend's TLS files could not be used.
func TLSError(field string, err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return FieldError(field, err, "use files that exist and that this user may read")
	}
	return FieldError(field, err, "use PEM files: a certificate with its chain, and the matching key")
}

// DataDirError explains why the data directory could not be used.
func DataDirError(err error) error {
	const field = dataDirField
	switch {
	case errors.Is(err, state.ErrLocked):
		return FieldError(field, err, "stop the other process of this node; each node needs its own directory")
	case errors.Is(err, state.ErrForeign):
		return FieldError(field, err, "use this node's directory, or a new one; this one may hold another node's counts and bills")
	case errors.Is(err, state.ErrFormat):
		return FieldError(field, err, "start the version that wrote it, or a later one; or use a new directory, and keep this one")
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return FieldError(field, err, "free the disk of this directory")
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS), errors.Is(err, syscall.ENOTDIR), errors.Is(err, fs.ErrNotExist):
		return FieldError(field, err, "use a directory that this user can create and write, or give this one to the user (chown; in Kubernetes, storage that supports fsGroup)")
	}
	return FieldError(field, err, "replace the disk, or use another directory; without saved state the node gets its base back from its peers")
}
