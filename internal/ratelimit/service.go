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

// Deps holds the dependencies of a [Service].
type Deps struct {
	Keys *keylimit.Service
	Wall func() time.Time // wall clock, which determines the current windows
	Log  *slog.Logger
	// Names allows displaying the values of all descriptors, although they may be secrets.
	Names bool
}

// Service evaluates the rate limit calls of one Envoy frontend. Its configuration tree and settings
// can be replaced while it runs.
type Service struct {
	deps      Deps
	stats     *stats.Stats
	settings  atomic.Pointer[Settings]
	tree      atomic.Pointer[tree.Tree] // nil until a valid configuration is loaded
	domains   atomic.Pointer[[]string]  // the tree's domain names, sorted
	loadError atomic.Pointer[string]    // nil if the last load succeeded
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

// Set replaces the settings.
func (s *Service) Set(settings Settings) { s.settings.Store(&settings) }

// Stats returns the metrics.
func (s *Service) Stats() *stats.Stats { return s.stats }

// Calls returns the number of calls received over gRPC or /json.
func (s *Service) Calls() uint64 { return s.calls.Load() }

// Tree returns the current limits, or nil.
func (s *Service) Tree() *tree.Tree { return s.tree.Load() }

// Domains returns the sorted names of the configured domains. The caller must not change the slice.
func (s *Service) Domains() []string {
	if names := s.domains.Load(); names != nil {
		return *names
	}
	return nil
}

// Load applies the result of loading a configuration. If err is not nil, the previous tree stays in
// use.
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

// Problem returns the reason why the last configuration was rejected, or "".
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

// Unready returns the reason why the service is not ready, or "".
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
