//go:build !linux && !darwin

package localuser

import (
	"errors"
	"net/netip"
)

func unixUser(int) (uint32, error) { return 0, errors.ErrUnsupported }

func tcpUser(_, _ netip.AddrPort) (uint32, error) { return 0, errors.ErrUnsupported }
