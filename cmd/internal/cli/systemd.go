package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/base/clock"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/model/state"
)

// exitNeedsOperator (EX_CONFIG) signals to systemd that a restart would fail in the same way.
const exitNeedsOperator = 78

// systemd reports the state of a node that runs as a unit of Type=notify; see sd_notify(3).
// Outside of such a unit the socket is empty, and the methods do nothing.
type systemd struct{ socket, user, stateDir string }

func (p *program) systemd() systemd {
	return systemd{p.getenv("NOTIFY_SOCKET"), p.getenv("USER"), p.getenv("STATE_DIRECTORY")}
}

// started sends READY=1 to systemd once the node is ready, which lets systemctl start return.
// Readiness may depend on peers that are started later, so started does not wait indefinitely. It
// sends READY=1 anyway after one loan term (the length of the node's startup quarantine) plus two
// seconds.
func (s systemd) started(ctx context.Context, ready func() (bool, string), term time.Duration) {
	if s.socket == "" {
		return
	}
	deadline := time.Now().Add(term + 2*time.Second)
	for ok, _ := ready(); !ok && time.Now().Before(deadline); ok, _ = ready() {
		if !clock.Sleep(ctx, 50*time.Millisecond) {
			return
		}
	}
	s.notify("READY=1")
}

// reloaded shows in systemctl status why a reload has failed, or clears that.
func (s systemd) reloaded(problems []string) {
	if s.socket != "" {
		s.notify("STATUS=" + strings.ReplaceAll(strings.Join(problems, "; "), "\n", " "))
	}
}

// stopping notifies systemd that the node is shutting down, and extends the stop timeout to atMost.
// Otherwise systemd would kill a node that drains requests for longer than TimeoutStopSec.
func (s systemd) stopping(atMost time.Duration) {
	if s.socket != "" {
		s.notify(fmt.Sprintf("STOPPING=1\nEXTEND_TIMEOUT_USEC=%d", atMost.Microseconds()))
	}
}

// draining shows the progress of a shutdown in systemctl status.
func (s systemd) draining(requests int64, atMost time.Duration) {
	if s.socket != "" {
		s.notify(fmt.Sprintf("STATUS=stopping; requests in flight: %d; waiting at most %v more", requests, atMost))
	}
}

// ended reports the node's error to systemctl status, and chooses the exit code.
func (s systemd) ended(err error) error {
	if s.socket == "" || err == nil {
		return err
	}
	// systemd fixes the ownership of the state directory, but not of files that an earlier "sudo
	// subak run" left in it.
	if e, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(e, fs.ErrPermission) && filepath.Dir(e.Path) == s.stateDir {
		err = fmt.Errorf("%w, or run: chown -R %s: %s", err, s.user, s.stateDir)
	}
	line, _, _ := strings.Cut(err.Error(), "\n")
	s.notify("STATUS=" + line)
	if needsOperator(err) {
		return &failure{exitNeedsOperator, err, ""}
	}
	return err
}

// needsOperator reports whether err is permanent. It is false for errors that may be transient,
// such as an address that is not up yet.
func needsOperator(err error) bool {
	_, invalid := errors.AsType[config.Faults](err)
	lasting := []error{fs.ErrPermission, fs.ErrNotExist, syscall.EROFS, syscall.ENOTDIR,
		state.ErrLocked, state.ErrForeign, state.ErrFormat, epoch.ErrNewer}
	return invalid || slices.ContainsFunc(lasting, func(e error) bool { return errors.Is(err, e) }) ||
		strings.Contains(err.Error(), syscall.EADDRINUSE.Error()) // memberlist does not wrap the error, so match its text
}

// notify sends a message to systemd. It ignores errors, because systemd itself reports a unit that
// never signals readiness.
func (s systemd) notify(message string) {
	if conn, err := net.Dial("unixgram", s.socket); err == nil {
		defer conn.Close()
		_, _ = conn.Write([]byte(message))
	}
}
