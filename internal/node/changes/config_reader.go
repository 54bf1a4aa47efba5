package changes

import (
	"log/slog"
	"slices"

	"github.com/subak-io/subak/internal/base/filewatch"
	"github.com/subak-io/subak/internal/config"
)

// configReader loads the configuration. It watches the files that values in the configuration refer
// to, and logs each warning only when it first appears. Only Reloader.Run uses it.
type configReader struct {
	load   func() (*config.Config, error)
	log    *slog.Logger
	last   *config.Config
	values *filewatch.Set
}

func newConfigReader(deps ReloadDeps) *configReader {
	return &configReader{deps.Load, deps.Log, deps.Config, filewatch.New(deps.Config.ReferencedFiles()...)}
}

func (r *configReader) read() (*config.Config, error) {
	r.values.Mark()
	cfg, err := r.load()
	if err == nil && !slices.Equal(cfg.ReferencedFiles(), r.last.ReferencedFiles()) {
		r.values = filewatch.New(cfg.ReferencedFiles()...)
		cfg, err = r.load() // read again, since a referenced file may have changed before it was watched
	}
	if err != nil {
		return nil, err
	}
	for _, w := range cfg.Warnings() {
		if !slices.Contains(r.last.Warnings(), w) {
			r.log.Warn("reload: " + w)
		}
	}
	r.last = cfg
	return cfg, nil
}
