package httpserver

import (
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pollWaiter blocks a goroutine until Go next polls the network, which it does when a processor has no
// runnable goroutine left. Go has no function for that. So the goroutine writes to an eventfd, and waits
// for the poller to report the write. The poller is edge-triggered, so nothing needs to read.
//
// One goroutine may wait at a time. A nil pollWaiter never blocks.
type pollWaiter struct {
	file     *os.File
	raw      syscall.RawConn
	step     func(fd uintptr) (done bool) // signal, stored so that wait allocates nothing
	signaled bool
}

// newPollWaiter returns nil if the process cannot open an eventfd.
func newPollWaiter() *pollWaiter {
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		return nil
	}
	w := &pollWaiter{file: os.NewFile(uintptr(fd), "eventfd")}
	w.raw, _ = w.file.SyscallConn() // fails only for a nil file
	w.step = w.signal
	return w
}

func (w *pollWaiter) wait() {
	if w != nil {
		w.signaled = false
		_ = w.raw.Read(w.step) // fails at once after close
	}
}

// signal is called before the wait, and again after it.
func (w *pollWaiter) signal(fd uintptr) (done bool) {
	if w.signaled {
		return true
	}
	w.signaled = true
	increment := uint64(1)
	// The call cannot block, and an ordinary one would wake the runtime's monitor thread.
	_, _, errno := syscall.RawSyscall(syscall.SYS_WRITE, fd, uintptr(unsafe.Pointer(&increment)), unsafe.Sizeof(increment))
	return errno != 0
}

func (w *pollWaiter) close() {
	if w != nil {
		_ = w.file.Close() // an eventfd has nothing to flush
	}
}
