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

	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/model/state"
)

// exitNeedsOperator (EX_CONFIG) tells systemd that another start would fail in the same way.
const exitNeedsOperator = 78

// systemd reports the state of a node that runs as a unit of Type=notify; see sd_notify(3).
// Outside of such a unit the socket is empty, and the methods do nothing.
type systemd struct{ socket, user, stateDir string }

func (p *program) systemd() systemd {
	return systemd{p.getenv("NOTIFY_SOCKET"), p.getenv("USER"), p.getenv("STATE_DIRECTORY")}
}

// started lets systemctl start return once the node is ready. It waits little longer than
// the quarantine of one term: a node may need peers that are started after it.
func (s systemd) started(ctx context.Context, ready func() (bool, string), term time.Duration) {
	if s.socket == "" {
		return
	}
	deadline := time.Now().Add(term + 2*time.Second)
	for ok, _ := ready(); !ok && time.Now().Before(deadline); ok, _ = ready() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
	s.notify("READY=1")
}

// stopping keeps systemd from killing a node whose drain is longer than TimeoutStopSec.
func (s systemd) stopping(atMost time.Duration) {
	if s.socket != "" {
		s.notify(fmt.Sprintf("STOPPING=1\nEXTEND_TIMEOUT_USEC=%d", atMost.Microseconds()))
	}
}

// ended shows the node's error in systemctl status, and chooses the exit code.
func (s systemd) ended(err error) error {
	if s.socket == "" || err == nil {
		return err
	}
	// systemd corrects the directory's owner, but not that of files left by sudo subak run.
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

// needsOperator is false for errors that may pass, such as an address that is not up yet.
func needsOperator(err error) bool {
	_, invalid := errors.AsType[config.Faults](err)
	lasting := []error{fs.ErrPermission, fs.ErrNotExist, syscall.EROFS, syscall.ENOTDIR,
		state.ErrLocked, state.ErrForeign, state.ErrFormat, epoch.ErrNewer}
	return invalid || slices.ContainsFunc(lasting, func(e error) bool { return errors.Is(err, e) }) ||
		strings.Contains(err.Error(), syscall.EADDRINUSE.Error()) // memberlist passes on only the text
}

// notify ignores errors, because systemd itself reports a start that it never hears of.
func (s systemd) notify(message string) {
	if conn, err := net.Dial("unixgram", s.socket); err == nil {
		defer conn.Close()
		_, _ = conn.Write([]byte(message))
	}
}
