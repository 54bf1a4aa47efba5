package localuser

import (
	"context"
	"errors"
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"
	"time"
)

// ServerCanRead reports whether the other end of a dialed TCP connection belongs to a user who can read the
// secret in a file anyway: root, the user of this process, or one to whom the file was given. file may be empty.
//
// A connection has no user until the server has accepted it, so ServerCanRead waits for that until ctx ends.
func ServerCanRead(ctx context.Context, c net.Conn, file string) bool {
	if _, ok := c.(*net.TCPConn); !ok {
		return false
	}
	for pause := time.Millisecond; ; pause = min(2*pause, 100*time.Millisecond) {
		if uid, err := userOf(c); !errors.Is(err, errNoSocket) {
			return err == nil && canRead(uid, file)
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(pause):
		}
	}
}

func canRead(uid uint32, file string) bool {
	if uid == 0 || int(uid) == os.Geteuid() {
		return true
	}
	info, err := os.Stat(file)
	if err != nil {
		return false
	}
	owner, group, ok := ownerOf(info)
	if !ok {
		return false
	}
	// A file that all may read was not given to its group. Its directory may be what protects it.
	const groupReads, allRead = 0o040, 0o004
	isForGroup := info.Mode()&(groupReads|allRead) == groupReads
	return uid == owner || isForGroup && isMember(uid, group)
}

func isMember(uid, group uint32) bool {
	u, err := user.LookupId(strconv.FormatUint(uint64(uid), 10))
	if err != nil {
		return false
	}
	groups, _ := u.GroupIds() // an error leaves none
	return slices.Contains(groups, strconv.FormatUint(uint64(group), 10))
}
