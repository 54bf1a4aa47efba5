package badinput

import (
	"context"
	"net"
	"os/exec"
)

// localHost is the rig.Host for the local machine, without network emulation.
type localHost struct{}

func (localHost) Start(cmd *exec.Cmd) error { return cmd.Start() }

func (localHost) Do(f func() error) error { return f() }

func (localHost) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, network, address)
}
