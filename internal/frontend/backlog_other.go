//go:build !unix

package frontend

import "net"

func hasBacklog(net.Listener) bool { return false }
