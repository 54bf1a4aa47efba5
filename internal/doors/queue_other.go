//go:build !unix

package doors

import "net"

func hasQueue(net.Listener) bool { return false }
