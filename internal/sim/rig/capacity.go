package rig

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// MachineCapacity is the measured speed of this machine, in bare requests. A bare request is one
// HTTP request and its response over loopback, between Go's standard client and server.
type MachineCapacity struct {
	Rate int64         // per second, on all cores
	Cost time.Duration // CPU time per request
}

// MeasureMachine keeps all cores busy for the given time with requests to an empty HTTP handler on
// loopback. No Subak code is involved, so a performance regression in Subak cannot lower the load
// that its tests apply.
func MeasureMachine(ctx context.Context, length time.Duration) (MachineCapacity, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return MachineCapacity{}, fmt.Errorf("measure the machine: %w", err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go func() { _ = server.Serve(listener) }() // until it is closed
	defer server.Close()
	var (
		clients sync.WaitGroup
		done    atomic.Int64
		errs    = make([]error, 8*runtime.GOMAXPROCS(0))
	)
	start, before := time.Now(), cpuUsed()
	for i := range errs {
		clients.Go(func() {
			var n int64
			n, errs[i] = requestUntil(ctx, "http://"+listener.Addr().String(), start.Add(length))
			done.Add(n)
		})
	}
	clients.Wait()
	if err := errors.Join(errs...); err != nil {
		return MachineCapacity{}, fmt.Errorf("measure the machine: %w", err)
	}
	return MachineCapacity{
		Rate: done.Load() * int64(time.Second) / int64(time.Since(start)),
		Cost: (cpuUsed() - before) / time.Duration(done.Load()),
	}, nil
}

// requestUntil sends requests over one connection until end, at least one, and returns their
// number.
func requestUntil(ctx context.Context, url string, end time.Time) (n int64, err error) {
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return 0, err
	}
	for ; n == 0 || time.Now().Before(end); n++ {
		response, err := transport.RoundTrip(request)
		if err != nil {
			return n, err
		}
		response.Body.Close()
	}
	return n, nil
}

func cpuUsed() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // fails only for a wrong argument
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
