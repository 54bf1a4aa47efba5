package frontend

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/base/filewatch"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/gateway/teams"
	"github.com/subak-io/subak/internal/model/api"
)

// keyPollEvery is how often a key file is looked at. A change counts once two looks have seen it, so
// a file that is empty for a moment while it is saved revokes nothing.
const keyPollEvery = 250 * time.Millisecond

// keyFile follows the keys of a listener's teams, with or without node.watch: a revocation must
// not depend on a reload, which a mistake elsewhere would stop.
type keyFile struct {
	auth    config.Auth
	log     *slog.Logger
	keys    teams.Keys
	watch   *filewatch.Set         // belongs to Run
	problem atomic.Pointer[string] // what is wrong with the file, or nil
}

// keyFileOf returns the door's key file if the listener still names it, and nil if it names none.
func (d *listener) keyFileOf(l *config.Listener) (*keyFile, error) {
	switch {
	case l.Auth == nil:
		return nil, nil
	case d.keys != nil && d.keys.auth == *l.Auth:
		return d.keys, nil
	}
	f := &keyFile{auth: *l.Auth, log: d.deps.Log.With("listener", l.Name), watch: filewatch.New(l.Auth.KeyFile)}
	return f, f.read()
}

// read puts the usable keys of the file in force. Only a file that cannot be read leaves the
// previous keys.
func (f *keyFile) read() error {
	list, err := f.auth.Read()
	if list == nil {
		f.problem.Store(new("keeps its last good keys, so nothing is added or revoked: " + strings.ReplaceAll(err.Error(), "\n", "; ")))
		return err
	}
	f.keys.Set(list)
	if names, keys := list.Count(); keys == 0 {
		f.log.Warn("the key file has no keys, so every request gets 401", "file", f.auth.KeyFile)
	} else {
		f.log.Info("the teams' keys are as in the file", "file", f.auth.KeyFile, "teams", names, "keys", keys)
	}
	problems := list.Problems(f.auth.KeyFile)
	for _, problem := range problems {
		f.log.Warn("a line of the key file needs attention", "problem", problem)
	}
	if len(problems) == 0 {
		f.problem.Store(nil)
	} else {
		f.problem.Store(new("has a key file that needs attention: " + strings.Join(problems, ". ")))
	}
	return err
}

// Run follows the file until ctx ends.
func (f *keyFile) Run(ctx context.Context) {
	ticker := time.NewTicker(keyPollEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			f.poll()
		}
	}
}

func (f *keyFile) poll() {
	if !f.watch.Changed() {
		return
	}
	if err := f.read(); err != nil {
		f.log.Error("the key file cannot be used", "problem", *f.problem.Load())
	}
}

// keyAlarms names the key files that cannot be read, and their ignored lines and weak keys. ds.mu is held.
func (m *Manager) keyAlarms() []api.Alarm {
	var problems []string
	for _, d := range m.listeners {
		if f := d.kind.keys; f != nil {
			if p := f.problem.Load(); p != nil {
				problems = append(problems, fmt.Sprintf("listener %s %s", d.kind.cfg.Name, *p))
			}
		}
	}
	return api.AlarmOf(api.AlarmTeamKeys, problems)
}
