package drive

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/sim/load"
)

// Flood sends a target's requests in a closed loop until it is stopped. Each connection has its own
// loopback address, and is opened again at once if the server ends it.
type Flood struct {
	d          *Driver
	ctx        context.Context // its cause is the first failure
	fail       context.CancelCauseFunc
	running    sync.WaitGroup
	reconnects atomic.Int64
}

// FloodCounts are the totals since the start of a flood. Failed counts the statuses from 500 on,
// with which an overloaded server may respond.
type FloodCounts struct{ Served, Refused, Failed, Reconnects int64 }

// floodAddress returns address i of 127.1.0.0/16.
func floodAddress(i int) net.Addr {
	const perSubnet = 250
	return &net.TCPAddr{IP: net.IPv4(127, 1, byte(i/perSubnet), byte(1+i%perSubnet))}
}

// StartFlood opens all connections, and then starts to send. In the other order, the last
// handshakes with a saturated server would take minutes.
func StartFlood(t Target) (*Flood, error) {
	const dialers = 8 // keeps both the generator's core and the server's busy
	t.Refusals = true
	f := &Flood{d: &Driver{target: t, failed: new(atomic.Int64)}}
	f.ctx, f.fail = context.WithCancelCause(context.Background())
	conns := make([]floodConn, t.Conns)
	var dialing sync.WaitGroup
	for first := range dialers {
		dialing.Go(func() {
			for i := first; i < len(conns) && f.ctx.Err() == nil; i += dialers {
				var err error
				if conns[i], err = f.connect(i); err != nil {
					f.fail(fmt.Errorf("flood: connection %d: %w", i, err))
				}
			}
		})
	}
	dialing.Wait()
	if err := context.Cause(f.ctx); err != nil {
		return nil, err
	}
	for i, c := range conns {
		f.running.Go(func() {
			time.Sleep(t.Ramp * time.Duration(i) / time.Duration(len(conns)))
			f.send(i, c)
		})
	}
	return f, nil
}

// floodConn is an open connection of a flood.
type floodConn struct {
	conn
	raw net.Conn
}

// connect opens connection i, which closes when the flood ends.
func (f *Flood) connect(i int) (floodConn, error) {
	raw, err := f.d.target.connect(floodAddress(i), f.d.target.Addr)
	if err != nil {
		return floodConn{}, err
	}
	context.AfterFunc(f.ctx, func() { raw.Close() })
	c := f.d.newConn(raw)
	// Without a request, this only sends the preface of HTTP/2, for which servers do not wait long.
	return floodConn{c, raw}, c.run(func() bool { return false }, nil)
}

func (f *Flood) send(i int, c floodConn) {
	const retry = 100 * time.Millisecond
	var unused load.Histogram
	var err error
	for {
		if err == nil {
			err = c.run(func() bool { return true }, &unused)
			c.raw.Close()
		} else { // a saturated server can time out a handshake
			time.Sleep(retry)
		}
		if errors.Is(err, errStatus) {
			f.fail(fmt.Errorf("flood: %w", err))
		}
		if f.ctx.Err() != nil {
			return
		}
		f.reconnects.Add(1)
		c, err = f.connect(i)
	}
}

// Counts returns the totals so far. It returns an error once a response had a status that it does not
// count.
func (f *Flood) Counts() (FloodCounts, error) {
	return FloodCounts{f.d.served.Load(), f.d.refused.Load(), f.d.failed.Load(), f.reconnects.Load()}, context.Cause(f.ctx)
}

// Stop closes the connections, and waits for the flood to end.
func (f *Flood) Stop() {
	f.fail(nil)
	f.running.Wait()
}
