package ratelimit

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/ratelimit/stats"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// Deps is what a service needs of its node.
type Deps struct {
	Keys *keylimit.Service
	Wall func() time.Time // chooses the windows
	Log  *slog.Logger
	// Names lets the values of all descriptors be shown, although they may be secrets.
	Names bool
}

// Service judges the calls of one door. It outlives its trees and its settings.
type Service struct {
	deps      Deps
	stats     *stats.Stats
	settings  atomic.Pointer[Settings]
	tree      atomic.Pointer[tree.Tree] // nil until the first good one
	domains   atomic.Pointer[[]string]  // of the tree, sorted once
	loadError atomic.Pointer[string]    // of the last load, or nil
	calls     atomic.Uint64
	ruleSet   atomic.Pointer[ruleSet]
	recent    recentCallers
}

// New returns a service that fails every call until Load gives it a tree.
func New(deps Deps) *Service {
	s := &Service{deps: deps, stats: stats.New()}
	s.Set(Settings{})
	return s
}

// Set puts settings in force.
func (s *Service) Set(settings Settings) { s.settings.Store(&settings) }

// Stats returns the metrics.
func (s *Service) Stats() *stats.Stats { return s.stats }

// Calls returns how many calls have come, by gRPC or as JSON.
func (s *Service) Calls() uint64 { return s.calls.Load() }

// Tree returns the limits in force, or nil.
func (s *Service) Tree() *tree.Tree { return s.tree.Load() }

// Domains returns the sorted names of the domains in force. The caller must not change them.
func (s *Service) Domains() []string {
	if names := s.domains.Load(); names != nil {
		return *names
	}
	return nil
}

// Load takes what a source of configuration has found. After an error the previous tree stays.
func (s *Service) Load(t *tree.Tree, err error) {
	if err != nil {
		message := err.Error()
		s.loadError.Store(&message)
		s.stats.ConfigLoadError.Add(1)
		s.deps.Log.Error(s.rejectionMessage(), "err", err)
		return
	}
	s.domains.Store(new(t.Domains()))
	s.tree.Store(t)
	s.loadError.Store(nil)
	s.stats.ConfigLoadSuccess.Add(1)
	s.deps.Log.Info("rate limit configuration loaded", "domains", len(s.Domains()))
	for _, warning := range t.Warnings() {
		s.deps.Log.Warn("rate limit configuration: " + warning)
	}
}

func (s *Service) rejectionMessage() string {
	if s.Tree() == nil {
		return "the rate limit configuration is refused, and calls fail until there is a good one"
	}
	return "the new rate limit configuration is refused, and the last good one stays in force"
}

// Problem says why the last configuration was refused, or is empty.
func (s *Service) Problem() string {
	message := s.loadError.Load()
	if message == nil {
		return ""
	}
	first, rest, _ := strings.Cut(*message, "\n")
	if rest != "" {
		first += fmt.Sprintf(" (and %d more in the log)", strings.Count(rest, "\n")+1)
	}
	return s.rejectionMessage() + ": " + first
}

// Unready says what the service waits for, or is empty.
func (s *Service) Unready() string {
	switch t, settings := s.Tree(), s.settings.Load(); {
	case t == nil && s.loadError.Load() != nil && !settings.StartsBare:
		return s.Problem()
	case t == nil && (!settings.StartsBare || settings.NeedsDomain):
		return "waiting for its first rate limit configuration"
	case settings.NeedsDomain && len(t.Domains()) == 0:
		return "its rate limit configuration has no domain"
	case s.deps.Keys.Sums() == nil:
		return "it cannot count before it has met its cluster"
	}
	return ""
}
