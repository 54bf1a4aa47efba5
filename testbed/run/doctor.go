//go:build linux

package run

import (
	"bytes"
	"context"
	"os/exec"
	"strings"
	"time"
)

// doctorWait is the timeout for one run of subak doctor.
const doctorWait = 20 * time.Second

// doctor runs subak doctor on each node's host.
func (d *activeFault) doctor(ctx context.Context) error {
	return each(d.nodes, func(_, i int) error {
		ctx, cancel := context.WithTimeout(ctx, doctorWait)
		defer cancel()
		var said bytes.Buffer
		cmd := exec.CommandContext(ctx, d.opt.Binaries.Subak, "doctor", "--config", d.cluster.Nodes[i].File)
		cmd.Stdout, cmd.Stderr = &said, &said
		if err := d.host(i).Start(cmd); err != nil {
			return err
		}
		verdict := "ok"
		if err := cmd.Wait(); err != nil {
			verdict = err.Error() + ": " + strings.Join(strings.Fields(said.String()), " ")
		}
		d.record.event(d.Name, i, "doctor", "%s", verdict)
		return nil
	})
}
