package cli

import (
	"context"
	"io"
	stdlog "log"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/subak-io/subak/internal/base/capacity"
	"github.com/subak-io/subak/internal/base/logqueue"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/node"
)

// startNode runs a node until ctx ends. On SIGHUP the node reloads its configuration with
// opts.Load.
func startNode(ctx context.Context, p *program, cfg *config.Config, opts node.Options, beside ...sidecar) error {
	hangup := make(chan os.Signal, 1)
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	signal.Ignore(syscall.SIGPIPE) // a closed log pipe must not kill the node
	opts.Level = new(slog.LevelVar)
	opts.Level.Set(cfg.Log.Level.Level())
	lines := logqueue.New(newLogger(p.err, cfg.Log.Format, opts.Level).Handler())
	defer lines.Close()
	for _, c := range beside {
		defer c.Close() // runs before the log's queue closes, so that Close can still log
	}
	log := lines.Logger()
	adoptStandardLog(log)
	for _, w := range cfg.Warnings() {
		log.Warn(w)
	}
	capacity.LimitHeap(p.getenv("GOMEMLIMIT")) // before the node loads its counts
	tuning, stop := context.WithCancel(ctx)
	defer stop()
	opts.Log = log
	opts.Version = readBuild().Version
	opts.Reload = hangup
	opts.Stopping, opts.Draining = p.systemd().stopping, p.systemd().draining
	opts.Started = func(n *node.Node) {
		for _, c := range beside {
			c.Start(n, log)
		}
		setTimerSlack()
		go tuneGC(tuning, p.getenv("GOGC"), n)
		go dropStartupPages(tuning)
		p.serveReloads(tuning, log, n.Reload)
		go p.systemd().started(tuning, n.Ready, cfg.Gossip.Term)
	}
	return p.systemd().ended(node.Run(ctx, cfg, opts))
}

// adoptStandardLog redirects the standard logger, which net/http uses to report a
// backend's protocol errors, for example.
func adoptStandardLog(log *slog.Logger) {
	stdlog.SetFlags(0)
	stdlog.SetOutput(slog.NewLogLogger(log.Handler(), slog.LevelWarn).Writer())
}

func newLogger(w io.Writer, format config.Format, level slog.Leveler) *slog.Logger {
	opts := &slog.HandlerOptions{Level: level}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}
