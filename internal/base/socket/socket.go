// Package socket creates unix socket listeners for the admin interface and Envoy services, and
// reduces the system call overhead of connections.
package socket

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"
)

// socket is a unix listener that removes its path when it closes, once.
type socket struct {
	*net.UnixListener
	path  string
	once  sync.Once
	inode os.FileInfo
}

// Addr returns the socket's final path, not the temporary path at which it was bound.
func (s *socket) Addr() net.Addr { return &net.UnixAddr{Name: s.path, Net: "unix"} }

// Close closes the listener, then removes the path unless another process has
// put its own socket there meanwhile.
func (s *socket) Close() error {
	err := s.UnixListener.Close()
	s.once.Do(func() {
		if now, statErr := os.Lstat(s.path); statErr == nil && os.SameFile(now, s.inode) {
			_ = os.Remove(s.path) // ignore the error, since the listener is closed either way
		}
	})
	return err
}

// pathMax is the longest path that a socket can be bound to on every system.
const pathMax = 103

// Listen binds a unix socket that only the owner and group may use. It creates the socket in a
// private directory, sets its mode and renames it into place. Other users can therefore never
// connect, and a stale socket from a crash is replaced.
func Listen(ctx context.Context, path string) (net.Listener, error) {
	if err := refuseTaken(ctx, path); err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(filepath.Dir(path), ".") // short, because the path of a socket has about 100 bytes at most
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	private := filepath.Join(dir, "s")
	// If the temporary path is too long for a socket, bind at the final path instead. Only the
	// umask then protects the socket until the chmod.
	if len(private) > pathMax && len(private) > len(path) {
		private = path
		_ = os.Remove(path) // a stale socket would make the bind fail
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: private, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	inode, err := os.Lstat(private)
	if err = errors.Join(err, os.Chmod(private, 0o660), os.Rename(private, path)); err != nil {
		l.Close()
		return nil, err
	}
	return &socket{UnixListener: l, path: path, inode: inode}, nil
}

// refuseTaken fails if path must not be overwritten: it is in use, or is not a socket.
func refuseTaken(ctx context.Context, path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return errors.New("the path exists and is not a socket: move it away or choose another path")
	}
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "unix", path)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil // a stale socket from a crashed process
	}
	if err == nil {
		conn.Close()
	}
	return fmt.Errorf("%w: another process is listening there: stop it or choose another path", syscall.EADDRINUSE)
}
