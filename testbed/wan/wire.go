//go:build linux

package wan

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// batch is how many packets the switch reads from one host before it delivers due packets and
// serves the next host.
const batch = 64

// wire moves packets between the TUN devices and the core, on a single thread.
type wire struct {
	core   *core
	tuns   []int // non-blocking file descriptor of each host's device
	start  time.Time
	buffer []byte
}

// run forwards packets until that fails.
func run(c *core, tuns []int) error {
	w := &wire{core: c, tuns: tuns, start: time.Now(), buffer: make([]byte, 1<<16)}
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
	// Use ppoll on an epoll descriptor. ppoll alone would scan every device for each packet, and
	// epoll alone has only millisecond timeouts.
	devices, err := watch(tuns)
	if err != nil {
		return err
	}
	fds, events := []unix.PollFd{{Fd: int32(devices), Events: unix.POLLIN}}, make([]unix.EpollEvent, len(tuns))
	for {
		var timeout *unix.Timespec
		if wait := w.deliver(); wait >= 0 {
			t := unix.NsecToTimespec(wait)
			timeout = &t
		}
		ready, err := unix.Ppoll(fds, timeout, nil)
		if ready > 0 {
			ready, err = unix.EpollWait(devices, events, 0)
		}
		if err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("wait for packets: %w", err)
		}
		for _, e := range events[:max(ready, 0)] {
			if err := w.take(int(e.Fd)); err != nil {
				return err
			}
			w.deliver()
		}
	}
}

// watch returns an epoll descriptor whose events carry the index of a host that has packets to
// read.
func watch(tuns []int) (epoll int, err error) {
	epoll, err = unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	for host := 0; host < len(tuns) && err == nil; host++ {
		err = unix.EpollCtl(epoll, unix.EPOLL_CTL_ADD, tuns[host], &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(host)})
	}
	return epoll, os.NewSyscallError("epoll", err)
}

// now returns the time on the core's clock, in ns.
func (w *wire) now() int64 { return int64(time.Since(w.start)) }

// take reads up to batch packets from a host and passes them to the core.
func (w *wire) take(host int) error {
	for range batch {
		n, err := unix.Read(w.tuns[host], w.buffer)
		switch {
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
			return nil
		case err != nil:
			return fmt.Errorf("read from host %d: %w", host, err)
		}
		w.core.receive(host, w.buffer[:n], w.now())
	}
	return nil
}

// deliver writes all packets that are due. It returns the ns until the next packet is due, or a
// negative value if none is in flight.
func (w *wire) deliver() int64 {
	for {
		dst, packet, wait, ok := w.core.next(w.now())
		if !ok {
			return wait
		}
		if _, err := unix.Write(w.tuns[dst], packet); err != nil {
			w.core.counts.refused.Add(1)
		} else {
			w.core.counts.delivered.Add(1)
		}
		w.core.release(packet)
	}
}
