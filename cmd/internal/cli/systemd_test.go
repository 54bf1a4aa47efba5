package cli

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/subak-io/subak/internal/model/state"
)

func TestOnlyUnderSystemdABadFileHasItsOwnExitCode(t *testing.T) {
	dir := t.TempDir()
	for want, env := range map[int][]string{1: nil, 78: {"NOTIFY_SOCKET=" + filepath.Join(dir, "notify")}} {
		if got := subak(t, env, "run", "-c", filepath.Join(dir, "missing.yaml")); got.code != want {
			t.Errorf("with %v: exit code %d, want %d", env, got.code, want)
		}
	}
}

func TestSystemdRetriesTransientErrors(t *testing.T) {
	for err, want := range map[error]bool{
		syscall.EADDRNOTAVAIL:           false,
		syscall.ENOSPC:                  false,
		&net.DNSError{IsNotFound: true}: false,
		syscall.EACCES:                  true,
		state.ErrForeign:                true,

		errors.New(syscall.EADDRINUSE.Error()): true,
	} {
		if got := needsOperator(fmt.Errorf("start: %w", err)); got != want {
			t.Errorf("needsOperator(%v) = %v, want %v", err, got, want)
		}
	}
}
