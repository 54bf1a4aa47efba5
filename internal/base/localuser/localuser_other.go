//go:build !linux && !darwin

package localuser

import (
	"errors"
	"io/fs"
	"net/netip"
)

func unixUser(int) (uint32, error) { return 0, errors.ErrUnsupported }

func tcpUser(_, _ netip.AddrPort) (uint32, error) { return 0, errors.ErrUnsupported }

func ownerOf(fs.FileInfo) (uid, gid uint32, ok bool) { return 0, 0, false }
