package tlsfiles

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/subak-io/subak/internal/base/certdir"
)

// maxLogged bounds the warnings about Config.Dir in one poll. The others follow in later polls.
const maxLogged = 20

// openDir loads Config.Dir. It fails if the server would have no certificate at all.
func (f *Files) openDir() (err error) {
	if f.cfg.Dir == "" {
		return nil
	}
	if f.dir, err = certdir.Open(f.cfg.Dir, time.Now()); err != nil {
		return err
	}
	if f.dir.Len() == 0 && f.cfg.CertFile == "" {
		return errors.Join(fmt.Errorf("%s has no usable certificate", f.cfg.Dir), f.dirError())
	}
	return nil
}

func (f *Files) reloadDir() (changed bool, err error) {
	if f.dir == nil {
		return false, nil
	}
	if changed, _ = f.dir.Scan(time.Now()); changed { // an error is among the problems
		f.reloads.Add(1)
	}
	if err = f.dirError(); err != nil {
		f.failures.Add(1)
	}
	return changed, err
}

func (f *Files) dirError() error {
	switch problems := f.dir.Problems(); len(problems) {
	case 0:
		return nil
	case 1:
		return errors.New(problems[0])
	default:
		return fmt.Errorf("%s (and %d more)", problems[0], len(problems)-1)
	}
}

// logDir logs the problems that are not in before, and returns the current ones that have been logged.
func (f *Files) logDir(log *slog.Logger, before map[string]bool) map[string]bool {
	if f.dir == nil {
		return nil
	}
	logged, count := map[string]bool{}, 0
	each := func(message string, problems []string) {
		for _, problem := range problems {
			logged[problem] = before[problem]
			if !before[problem] && count < maxLogged {
				log.Warn(message, "problem", problem)
				logged[problem] = true
				count = count + 1
			}
		}
	}
	each("a file in the TLS directory is not usable; its previous certificate, if any, stays in use", f.dir.Problems())
	each("a certificate in the TLS directory was not renewed", f.dir.Expiring(time.Now()))
	each("a certificate in the TLS directory does not verify with this machine's authorities", f.dir.Untrusted())
	return logged
}
