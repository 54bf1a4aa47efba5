package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/model/api"
)

// A signal has no result, and a reload may change the admin interface's token. So the unit's ExecReload connects to a
// socket in the unit's runtime directory. Each connection causes one reload, and receives its result as JSON.

const (
	reloadSocket = "reload.sock"
	// reloadTimeout is below systemd's TimeoutStartSec, which also bounds a reload.
	reloadTimeout = time.Minute
)

func (p *program) reloadSocket() string {
	dir, _, _ := strings.Cut(p.getenv("RUNTIME_DIRECTORY"), string(filepath.ListSeparator))
	if dir == "" {
		return ""
	}
	return filepath.Join(dir, reloadSocket)
}

// serveReloads reloads the node for each connection, until ctx ends. It does nothing outside of a unit.
func (p *program) serveReloads(ctx context.Context, log *slog.Logger, reload func(context.Context) (api.Reload, error)) {
	path := p.reloadSocket()
	if path == "" {
		return
	}
	_ = os.Remove(path) // left by a process that was killed
	listener, err := net.Listen("unix", path)
	if err != nil {
		log.Error("systemctl reload will fail; send SIGHUP instead", "err", err)
		return
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			} else if err != nil { // such as too many open files
				time.Sleep(time.Second)
				continue
			}
			if result, err := reload(ctx); err == nil {
				p.systemd().reloaded(result.Problems)
				_ = json.NewEncoder(conn).Encode(result)
			}
			_ = conn.Close()
		}
	}()
}

func (p *program) systemdReloadCommand() *cobra.Command {
	return &cobra.Command{
		Use: "systemd-reload", Hidden: true, Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			result, err := requestReload(p.reloadSocket())
			if err != nil {
				return &failure{exitBroken, fmt.Errorf("the node has not confirmed the reload: %w", err), "see subak status, and journalctl -u subak"}
			}
			if len(result.Problems) > 0 {
				return &failure{exitBroken, errors.New(strings.Join(result.Problems, "\n")), ""}
			}
			if len(result.NeedRestart) > 0 {
				_, err = fmt.Fprintln(p.out, "reloaded; these settings need a restart:", strings.Join(result.NeedRestart, ", "))
			}
			return err
		},
	}
}

func requestReload(socket string) (result api.Reload, err error) {
	if socket == "" {
		return result, errors.New("RUNTIME_DIRECTORY is not set")
	}
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return result, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(reloadTimeout))
	err = json.NewDecoder(conn).Decode(&result)
	return result, err
}
