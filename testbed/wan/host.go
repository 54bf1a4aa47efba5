//go:build linux

package wan

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"sync"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

const (
	tunPath = "/dev/net/tun"
	device  = "wan0" // name of the network device in every host
	// tunQueue is how many packets a host's kernel buffers for the switch. The default of 500 is
	// too small for a TCP burst.
	tunQueue = 5000
)

// inside holds a host's kernel resources.
type inside struct {
	mu      sync.RWMutex // guards space
	space   netns.NsHandle
	tun     int // file descriptor; -1 once it is passed to the switch
	netlink *netlink.Handle
	starts  chan func() // functions to run on the thread that starts the host's processes
}

// newHost creates a host's network namespace, and calls connect on a thread inside it to give it a device.
func newHost(position int, name string, connect func(*Host) error) (*Host, error) {
	h := &Host{Name: name, V4: address4(position), V6: address6(position)}
	h.inside = inside{space: netns.None(), tun: -1, starts: make(chan func())}
	built := make(chan error, 1)
	goOnOwnThread(func() {
		err := h.build()
		if err == nil {
			err = connect(h)
		}
		built <- err
		if err != nil {
			return
		}
		for start := range h.inside.starts {
			start()
		}
	})
	if err := <-built; err != nil {
		return nil, errors.Join(fmt.Errorf("wan: host %s: %w", name, err), h.close())
	}
	return h, nil
}

// goOnOwnThread runs f on a thread that exits when f returns. Closing a host relies on that exit to
// kill the host's processes. The runtime never ends the main thread, so f must not run there.
func goOnOwnThread(f func()) {
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() != os.Getpid() {
			f()
			return
		}
		// This goroutine is on the main thread. Keeping that thread locked forces the next
		// goroutine onto another thread.
		defer runtime.UnlockOSThread()
		placed := make(chan struct{})
		goOnOwnThread(func() {
			close(placed)
			f()
		})
		<-placed
	}()
}

// build creates the host's namespace. It must run on the host's locked thread.
func (h *Host) build() error {
	space, err := netns.New()
	if err != nil {
		return fmt.Errorf("make a network namespace: %w", err)
	}
	in := &h.inside
	in.space = space
	if in.netlink, err = netlink.NewHandle(unix.NETLINK_ROUTE); err != nil {
		return fmt.Errorf("open netlink: %w", err)
	}
	if err := loopbackUp(); err != nil {
		return fmt.Errorf("bring up the loopback: %w", err)
	}
	return nil
}

// connectToSwitch creates the host's TUN device. routes lists additional addresses that are reached through the switch.
func (h *Host) connectToSwitch(routes []netip.Addr) (err error) {
	if h.inside.tun, err = openTUN(device); err != nil {
		return err
	}
	// Best effort: this only saves router solicitations and link-local traffic.
	_ = os.WriteFile("/proc/sys/net/ipv6/conf/"+device+"/accept_ra", []byte("0"), 0)
	_ = os.WriteFile("/proc/sys/net/ipv6/conf/"+device+"/addr_gen_mode", []byte("1"), 0)
	return h.address(routes)
}

// address configures the device's MTU, addresses and routes.
func (h *Host) address(routes []netip.Addr) error {
	nl := h.inside.netlink
	link, err := nl.LinkByName(device)
	if err != nil {
		return fmt.Errorf("find %s: %w", device, err)
	}
	if err := nl.LinkSetMTU(link, mtu); err != nil {
		return fmt.Errorf("set MTU %d: %w", mtu, err)
	}
	if err := nl.LinkSetTxQLen(link, tunQueue); err != nil {
		return fmt.Errorf("set queue length: %w", err)
	}
	if err := nl.LinkSetUp(link); err != nil {
		return fmt.Errorf("bring up %s: %w", device, err)
	}
	for _, prefix := range []netip.Prefix{netip.PrefixFrom(h.V4, bits4), netip.PrefixFrom(h.V6, bits6)} {
		addr := &netlink.Addr{IPNet: ipNet(prefix)}
		if prefix.Addr().Is6() {
			addr.Flags = unix.IFA_F_NODAD // otherwise the address is unusable until a kernel worker has run
		}
		if err := nl.AddrAdd(link, addr); err != nil {
			return fmt.Errorf("add address %s: %w", prefix, err)
		}
	}
	for _, to := range routes {
		route := &netlink.Route{LinkIndex: link.Attrs().Index, Dst: ipNet(netip.PrefixFrom(to, to.BitLen()))}
		if err := nl.RouteAdd(route); err != nil {
			return fmt.Errorf("add route to %s: %w", to, err)
		}
	}
	return nil
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}

// openTUN creates a TUN device in this thread's namespace. Closing the file descriptor removes the
// device.
func openTUN(name string) (int, error) {
	// Use a raw descriptor, because with an os.File the runtime's poller would wake up for every
	// packet.
	fd, err := unix.Open(tunPath, unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return -1, deviceError(err)
	}
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		_ = unix.Close(fd)
		return -1, fmt.Errorf("make TUN %s: %w", name, err)
	}
	return fd, nil
}

// loopbackUp brings up the loopback of this thread's namespace.
func loopbackUp() error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return err
	}
	return netlink.LinkSetUp(lo)
}

func (h *Host) close() error {
	in := &h.inside
	in.mu.Lock()
	defer in.mu.Unlock()
	var errs []error
	if in.tun >= 0 {
		errs = append(errs, unix.Close(in.tun))
		in.tun = -1
	}
	if in.netlink != nil {
		in.netlink.Close()
	}
	if in.space.IsOpen() {
		errs = append(errs, in.space.Close()) // also resets the handle to None
		close(in.starts)
	}
	return errors.Join(errs...)
}

// releaseTUN transfers ownership of the host's TUN device to the caller.
func (h *Host) releaseTUN() *os.File {
	h.inside.mu.Lock()
	defer h.inside.mu.Unlock()
	f := os.NewFile(uintptr(h.inside.tun), device)
	h.inside.tun = -1
	return f
}

// enter moves the calling thread into the host's network namespace.
func (h *Host) enter() error {
	h.inside.mu.RLock()
	defer h.inside.mu.RUnlock()
	if !h.inside.space.IsOpen() {
		return fmt.Errorf("wan: host %s: %w", h.Name, net.ErrClosed)
	}
	return netns.Set(h.inside.space)
}

// Do runs f on a thread in the host's network namespace, so sockets that f opens belong to
// the host. Goroutines that f starts, and name lookups, run outside.
func (h *Host) Do(f func() error) error {
	return onThread(func() error {
		if err := h.enter(); err != nil {
			return err
		}
		return f()
	})
}

// Start starts cmd in the host's network namespace. The thread that starts it lives until the
// network is closed, so a Pdeathsig of cmd fires only then.
func (h *Host) Start(cmd *exec.Cmd) error {
	h.inside.mu.RLock()
	defer h.inside.mu.RUnlock()
	if !h.inside.space.IsOpen() {
		return fmt.Errorf("wan: host %s: %w", h.Name, net.ErrClosed)
	}
	done := make(chan error, 1)
	h.inside.starts <- func() { done <- cmd.Start() }
	return <-done
}

// Listen listens inside the host. The address is a literal IP, or none for all,
// and a port; for a unix socket it is a path.
func (h *Host) Listen(network, address string) (l net.Listener, err error) {
	err = h.Do(func() error {
		var config net.ListenConfig
		config.SetMultipathTCP(false)
		l, err = config.Listen(context.Background(), network, address)
		return err
	})
	return l, err
}

// ListenPacket opens a socket for datagrams inside the host; see Listen.
func (h *Host) ListenPacket(network, address string) (c net.PacketConn, err error) {
	err = h.Do(func() error {
		c, err = net.ListenPacket(network, address)
		return err
	})
	return c, err
}

// DialContext connects from inside the host. The address is a literal IP and a port, or the path of
// a unix socket; a name would be resolved outside the host. The call occupies an OS thread until it
// returns.
func (h *Host) DialContext(ctx context.Context, network, address string) (c net.Conn, err error) {
	err = h.Do(func() error {
		var d net.Dialer
		c, err = d.DialContext(ctx, network, address)
		return err
	})
	return c, err
}
