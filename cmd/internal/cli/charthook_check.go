package cli

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/subak-io/subak/enforce/tlsfiles"
	"github.com/subak-io/subak/internal/accesslog"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/keylimit/keyfile"
	"github.com/subak-io/subak/internal/ratelimit/source"
)

const (
	fixChart  = "use the chart and the image of the same version"
	fixValues = "correct config in the chart's values"
	fixSecret = "create or correct the release's Secret: its entries gossip-keys, admin-token and, with a ServiceMonitor, read-token each need a line from subak keygen; any other token needs extraVolumes and extraVolumeMounts"
	fixFiles  = "correct the path in config, or extraVolumes and extraVolumeMounts, or create the file first"
)

// check loads the configuration and opens its files as a starting pod does. It leaves out what the
// pods may have although the Job does not.
func (j *chartJob) check(file string, draft config.Draft) error {
	cfg, err := config.LoadToRun([]string{file}, j.env, nil)
	if faults, ok := errors.AsType[config.Faults](err); ok {
		faults = slices.DeleteFunc(faults, func(f config.Fault) bool { return slices.ContainsFunc(draft.Sources(f.Field), j.pendingSource) })
		if len(faults) == 0 {
			return nil // without those values, there is no valid configuration whose files could be opened
		}
		err = faults
	}
	if err != nil {
		return &failure{exitBroken, err, fixValues}
	}
	if err := j.readSecrets(cfg); err != nil {
		return &failure{exitBroken, err, fixSecret}
	}
	if err := j.openFiles(cfg); err != nil {
		return &failure{exitBroken, err, fixFiles}
	}
	return nil
}

// readSecrets removes the pending files of keys and tokens from cfg, and reads the others.
func (j *chartJob) readSecrets(cfg *config.Config) error {
	files := []*string{&cfg.Gossip.KeyFile, &cfg.Admin.TokenFile, &cfg.Admin.ReadTokenFile, &cfg.Admin.KeysTokenFile}
	if cfg.LimitAPI != nil {
		files = append(files, &cfg.LimitAPI.TokenFile)
	}
	for _, file := range files {
		if j.pending(*file) {
			*file = ""
		}
	}
	_, err := cfg.Secrets()
	return err
}

// fileUse is a field that names files, and the function with which a node opens them.
type fileUse struct {
	field string
	paths []string
	open  func() error
}

// openFiles opens the other files without which a node does not start or does not become ready.
func (j *chartJob) openFiles(cfg *config.Config) error {
	var errs []error
	for _, use := range fileUses(cfg) {
		if slices.ContainsFunc(use.paths, j.pending) {
			continue
		}
		if err := use.open(); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", use.field, err))
		}
	}
	return errors.Join(errs...)
}

func fileUses(cfg *config.Config) (uses []fileUse) {
	for i := range cfg.Listeners {
		l, at := &cfg.Listeners[i], fmt.Sprintf("listeners[%d]", i)
		uses = append(uses, tlsUse(at, l.TLS), fileUse{at, []string{string(l.RefusalPage)}, errorOf(l.ReadRefusalPage)})
		if l.Auth != nil {
			uses = append(uses, fileUse{at, []string{l.Auth.KeyFile}, errorOf(l.Auth.Read)})
		}
	}
	for i := range cfg.Envoy {
		e, at := &cfg.Envoy[i], fmt.Sprintf("envoy[%d]", i)
		uses = append(uses, tlsUse(at, e.TLS))
		if e.RateLimit != nil {
			uses = append(uses, rateLimitUse(at, e.RateLimit))
		}
	}
	if cfg.LimitAPI != nil {
		uses = append(uses, tlsUse("limit_api", cfg.LimitAPI.TLS))
	}
	for _, f := range cfg.KeysFiles() {
		uses = append(uses, fileUse{"keys_file of key limit " + f.Limit.Name, []string{f.Path}, errorOf(func() (*keyfile.List, error) { return f.Read(nil) })})
	}
	if cfg.Prices != nil {
		uses = append(uses, fileUse{"prices.file", []string{cfg.Prices.File}, errorOf(cfg.Prices.ReadTable)})
	}
	return append(uses, accessLogUse(cfg.AccessLog))
}

func errorOf[T any](read func() (T, error)) func() error {
	return func() error {
		_, err := read()
		return err
	}
}

func tlsUse(at string, t config.TLS) fileUse {
	return fileUse{at + ".tls", []string{t.CertFile, t.KeyFile, t.Dir, t.ClientCAFile}, func() (err error) {
		if files := t.Files(); files != nil {
			_, err = tlsfiles.Open(*files)
		}
		return err
	}}
}

func rateLimitUse(at string, r *config.RateLimit) fileUse {
	if x := r.XDS; x != nil {
		server := source.XDS{TLS: x.TLS, CertFile: x.CertFile, KeyFile: x.KeyFile, CAFile: x.CAFile}
		return fileUse{at + ".ratelimit.xds", []string{x.CertFile, x.KeyFile, x.CAFile}, server.CheckFiles}
	}
	return fileUse{at + ".ratelimit.dir", []string{r.Dir}, func() error {
		_, err := source.LoadDir(source.Dir{Path: r.Dir, Merge: r.MergeDomains, IgnoreDotFiles: r.IgnoreDotFiles})
		return err
	}}
}

func accessLogUse(c config.AccessLog) fileUse {
	requests := accesslog.Requests(max(0, slices.Index(c.Requests.Choices(), string(c.Requests))))
	return fileUse{"access_log.file", []string{c.File}, func() error {
		_, discard, err := accesslog.New(accesslog.Config{}).Prepare(requests, c.File)
		if err == nil {
			discard()
		}
		return err
	}}
}

// checkTexts rejects the texts that Helm may have changed. It accepts those that the pods already
// have, so that a running installation can always be upgraded.
func (j *chartJob) checkTexts(draft config.Draft) error {
	text, _ := os.ReadFile(j.InstalledFile) // without it, all values are new
	installed := config.ReadDraft(j.InstalledFile, text).Retyped
	added := slices.DeleteFunc(draft.Retyped, func(f config.Fault) bool {
		return slices.ContainsFunc(installed, func(old config.Fault) bool { return old.Field == f.Field && old.What == f.What })
	})
	if len(added) > 0 {
		return &failure{exitBroken, added, fixValues + "; on the command line, use --set-string"}
	}
	return nil
}
