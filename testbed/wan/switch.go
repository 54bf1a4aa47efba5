//go:build linux

package wan

import (
	"errors"
	"fmt"
	"net"
	"net/rpc"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// The switch is a separate process of the same program. Go's scheduler has no priorities,
// so within the caller's process a busy load generator would delay packets by tens of
// milliseconds. The switch inherits its control socket and the open devices.
const (
	stageSwitch = "switch"
	controlFD   = 3
	firstTUN    = 4
	// readyVariable has the pid of the process in which Isolate returned. Only that process
	// can start a switch.
	readyVariable = "SUBAK_WAN_INSIDE"
	service       = "Switch"
)

// startSwitch starts the switch process and passes it the hosts' TUN devices.
func startSwitch(cfg Config, hosts []*Host) (*switchProcess, error) {
	if os.Getenv(readyVariable) != strconv.Itoa(os.Getpid()) {
		return nil, fmt.Errorf("%w: Isolate must have returned nil before New", ErrNotIsolated)
	}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("wan: control socket: %w", err)
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "control"), os.NewFile(uintptr(pair[1]), "control")
	defer ours.Close()
	defer theirs.Close()
	files := []*os.File{theirs}
	for _, h := range hosts {
		tun := h.releaseTUN()
		defer tun.Close() // only the switch process keeps the device open
		files = append(files, tun)
	}
	conn, err := net.FileConn(ours)
	if err != nil {
		return nil, fmt.Errorf("wan: control socket: %w", err)
	}
	// Pass the same arguments, in case the program parses them before it calls Isolate.
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), stageVariable+"="+stageSwitch)
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = files
	if err := cmd.Start(); err != nil {
		conn.Close()
		return nil, fmt.Errorf("wan: start the switch: %w", err)
	}
	p := &switchProcess{cmd: cmd, client: rpc.NewClient(conn), ended: make(chan struct{})}
	go func() {
		p.status = cmd.Wait()
		close(p.ended)
	}()
	if err := p.call("Start", cfg, new(int)); err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

// switchProcess is the parent's handle for the switch process.
type switchProcess struct {
	cmd    *exec.Cmd
	client *rpc.Client
	ended  chan struct{} // closed when the process has ended
	status error         // the result of Wait; valid after ended is closed
}

func (p *switchProcess) call(method string, args, reply any) error {
	if err := p.client.Call(service+"."+method, args, reply); err != nil {
		return fmt.Errorf("wan: the switch: %w", err)
	}
	return nil
}

// close stops the switch process. It returns an error if the process had already exited.
func (p *switchProcess) close() error {
	select {
	case <-p.ended:
		_ = p.client.Close()
		return fmt.Errorf("wan: the switch had ended: %w", p.status)
	default:
	}
	// A real-time thread that exits can spin in the kernel, waiting for an ordinary thread that it keeps from running.
	setScheduling(p.cmd.Process.Pid, unix.SchedAttr{Policy: unix.SCHED_NORMAL})
	_ = p.client.Close() // this makes the switch exit; the kill is in case it hangs
	err := p.cmd.Process.Kill()
	<-p.ended
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// runSwitch runs the switch process until its control socket closes.
func runSwitch() int {
	signal.Ignore(unix.SIGHUP, unix.SIGINT, unix.SIGTERM) // the parent process decides when the switch exits
	runtime.GOMAXPROCS(2)                                 // one thread forwards packets, and one serves RPCs
	raisePriority()
	f := os.NewFile(controlFD, "control")
	unix.CloseOnExec(controlFD)
	conn, err := net.FileConn(f)
	if err != nil {
		fmt.Fprintln(os.Stderr, "wan: the switch: control socket:", err)
		return 125
	}
	f.Close()
	server := rpc.NewServer()
	if err := server.RegisterName(service, &control{}); err != nil {
		fmt.Fprintln(os.Stderr, "wan: the switch:", err)
		return 125
	}
	server.ServeConn(conn)
	return 0
}

// control is the net/rpc service of the switch process. [startSwitch] calls Start first.
type control struct{ core atomic.Pointer[core] }

// Start makes the switch forward packets.
func (s *control) Start(cfg Config, _ *int) error {
	c := newCore(len(cfg.Hosts), maxInFlight, cfg.Seed)
	if len(cfg.NAT) > 0 {
		c.nat = newNAT(cfg.NAT)
	}
	s.core.Store(c)
	var tuns []int
	for i := range cfg.Hosts {
		fd := firstTUN + i
		unix.CloseOnExec(fd)
		if err := unix.SetNonblock(fd, true); err != nil {
			return fmt.Errorf("device %d: %w", i, err)
		}
		tuns = append(tuns, fd)
	}
	go func() {
		runtime.LockOSThread()
		err := run(c, tuns)
		fmt.Fprintln(os.Stderr, "wan: the switch:", err)
		os.Exit(125)
	}()
	return nil
}

// Set installs new link rules.
func (s *control) Set(rules []Rule, _ *int) error { return s.core.Load().replace(rules) }

// Stats returns the packet counters.
func (s *control) Stats(_ int, stats *Stats) error {
	*stats = s.core.Load().snapshot()
	return nil
}

// raisePriority gives all present and future threads real-time priority, which needs root. The
// kernel reserves at least 5 % of the CPU for other processes (sched_rt_runtime_us).
func raisePriority() {
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0) // applies to this thread and the threads that it creates
	setScheduling(os.Getpid(), unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 10})
}

// setScheduling applies to all threads of a process, if the caller has the right to change them.
func setScheduling(pid int, attr unix.SchedAttr) {
	threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
	if err != nil {
		return
	}
	for _, t := range threads {
		if id, err := strconv.Atoi(t.Name()); err == nil {
			_ = unix.SchedSetAttr(id, &attr, 0)
		}
	}
}
