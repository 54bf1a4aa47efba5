//go:build linux

package run

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
	"github.com/subak-io/subak/internal/sim/origin"
)

// stream opens an endless response at each node, which delays the node's drain.
func (d *activeFault) stream(ctx context.Context) error {
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		ended <- each(d.nodes, func(_, i int) error {
			at := d.record.now()
			status, n, err := load.Endless(inner, d.host(i).DialContext, "http://"+d.at(i, proxyPort)+"/"+d.Class+origin.EndlessSuffix)
			if inner.Err() != nil {
				return nil // we closed it because the fault ended
			}
			d.record.event(d.Name, i, "exit", "broke after %s, status %d, %d bytes: %v", (d.record.now() - at).Round(time.Millisecond), status, n, err)
			if status != 200 {
				return fmt.Errorf("the stream at %s was refused: status %d, %w", d.name(i), status, errors.Join(err))
			}
			return nil
		})
	}()
	d.lasting(ctx)
	cancel()
	return <-ended
}
