package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/subak-io/subak/internal/config"
)

// minOpenFiles is the lowest recommended limit of open files. A node needs two file descriptors per
// request in progress, and a few hundred more for other purposes.
const minOpenFiles = 4096

// checkDataDir checks that the data directory is writable or can be created. It does not create the
// directory, because the directory must be owned by the node's user, and doctor may run as a
// different user.
func (x *examination) checkDataDir() {
	const name = "data_dir"
	dir := x.cfg.Cluster.DataDir
	if dir == "" {
		return
	}
	if faults, ok := errors.AsType[config.Faults](x.cfg.CheckDataDir()); ok {
		x.fail(name, faults[0].Fix, "%s", faults[0].What)
		return
	}
	fix := fmt.Sprintf("make %s writable for the user that runs the node (doctor ran as %s)", dir, userName())
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		above := filepath.Dir(dir)
		for above != filepath.Dir(above) {
			if _, err = os.Stat(above); !errors.Is(err, fs.ErrNotExist) {
				break
			}
			above = filepath.Dir(above)
		}
		if err := unix.Access(above, unix.W_OK|unix.X_OK); err != nil {
			x.fail(name, fix, "%s does not exist and cannot be created in %s: %v", dir, above, err)
			return
		}
		x.ok(name, "%s does not exist yet; the node will create it", dir)
	case err != nil:
		x.fail(name, fix, "%v", err)
	case !info.IsDir():
		x.fail(name, "set cluster.data_dir to a directory", "%s is not a directory", dir)
	default:
		if err := tryWrite(dir); err != nil {
			x.fail(name, fix, "%v", err)
			return
		}
		x.ok(name, "%s is writable for %s", dir, userName())
	}
}

// tryWrite writes and syncs a file, as the node does.
func tryWrite(dir string) (err error) {
	f, err := os.CreateTemp(dir, ".doctor-*")
	if err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, f.Close(), os.Remove(f.Name()))
	}()
	if _, err = f.Write(make([]byte, 4096)); err != nil {
		return err
	}
	return f.Sync()
}

func userName() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return fmt.Sprintf("user %d", os.Getuid())
}

// checkFiles checks this process's limit of open files. The node's limit may differ.
func (x *examination) checkFiles() {
	const name = "files"
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		x.warn(name, "see ulimit -n", "the limit of open files cannot be read: %v", err)
		return
	}
	// The Go runtime raises the soft limit to the hard one at start.
	if limit.Max < minOpenFiles {
		x.warn(name, fmt.Sprintf("raise it to %d or more: LimitNOFILE= in systemd, ulimit -Hn in a shell", minOpenFiles),
			"the limit of open files is %d, and each request in progress needs two", limit.Max)
		return
	}
	x.ok(name, "the limit of open files is %d", limit.Max)
}
