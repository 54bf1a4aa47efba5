//go:build !unix

package frontend

import "net"

func hasQueue(net.Listener) bool { return false }
