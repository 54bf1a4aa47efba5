package badinput

import (
	"context"
	"net"
	"os/exec"
)

// here is the Host for the local machine, without network emulation.
type here struct{}

func (here) Start(cmd *exec.Cmd) error { return cmd.Start() }

func (here) Do(f func() error) error { return f() }

func (here) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, network, address)
}
