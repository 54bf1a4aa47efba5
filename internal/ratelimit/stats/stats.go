// Package stats keeps the metrics of envoyproxy/ratelimit under their original names, so that
// existing dashboards keep working.
//
// Each counter has a dotted statsd name, under which Push sends it (statsd.go). For Prometheus, a
// [Mapper] converts the name to a metric and labels at scrape time (mapper.go, collector.go), so a
// call costs only one lookup and some atomic additions. Counters are never evicted, because several
// may be summed into one series, which must not decrease. Their number is limited instead.
//
// All types are safe for concurrent use.
package stats

import (
	"bytes"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// RulesMax is the maximum number of metric keys that come from the configuration.
	RulesMax = 50_000
	// DetailedMax is the maximum number of metric keys that contain values chosen by callers.
	DetailedMax = 10_000
	// DomainsMax is the maximum number of unknown domains that are counted by name.
	DomainsMax = 100
	// KeyMax is the maximum length of a metric key, in bytes.
	KeyMax = 1024

	// overflow replaces the name of any key that exceeds one of these limits.
	overflow = "_overflow"

	service    = "ratelimit.service."
	rulePrefix = service + "rate_limit."
	callPrefix = "ratelimit_server.ShouldRateLimit."
	timerName  = callPrefix + "response_time"
)

// Rule counts the hits of one limit.
type Rule struct {
	TotalHits, OverLimit, NearLimit, WithinLimit, ShadowMode, NegativeHits atomic.Uint64
}

// Stats holds all counters. They are kept across configuration reloads.
type Stats struct {
	ConfigLoadSuccess, ConfigLoadError atomic.Uint64
	// GlobalShadowMode counts the calls that would have been refused without the global shadow
	// mode.
	GlobalShadowMode atomic.Uint64
	// ServiceError counts invalid calls, and RedisError those that could not be counted.
	ServiceError, RedisError atomic.Uint64

	calls atomic.Uint64
	// took is a histogram of call durations in whole milliseconds, the resolution of
	// envoyproxy/ratelimit. The last element also counts all slower calls.
	took [1024]atomic.Uint64

	rules, detailed table[Rule]
	unknown         table[atomic.Uint64]
	otherRules      Rule
	otherDomains    atomic.Uint64
}

// New returns counters that are all zero.
func New() *Stats { return &Stats{} }

// Rule returns the counters of a metric key that consists only of configured names, as in
// domain.key_value.key. It allocates only on the first use of a key.
func (s *Stats) Rule(key []byte) *Rule {
	if r := s.rules.get(key, RulesMax); r != nil {
		return r
	}
	return &s.otherRules
}

// Detailed is like Rule, for a key that contains values chosen by a caller. Such keys have a
// separate limit, so that a flood of them cannot displace the configured keys. Keys past the limit
// are counted as domain._overflow.
func (s *Stats) Detailed(key []byte) *Rule {
	if r := s.detailed.get(key, DetailedMax); r != nil {
		return r
	}
	domain, _, _ := bytes.Cut(key, []byte{'.'})
	var buf [128]byte
	return s.Rule(append(append(buf[:0], domain...), "."+overflow...))
}

// DomainNotFound counts a descriptor of a domain that the configuration lacks.
func (s *Stats) DomainNotFound(domain string) {
	n := s.unknown.get([]byte(domain), DomainsMax)
	if n == nil {
		n = &s.otherDomains
	}
	n.Add(1)
}

// RecordCall counts one gRPC call and its duration.
func (s *Stats) RecordCall(took time.Duration) {
	s.calls.Add(1)
	s.took[min(max(took.Milliseconds(), 0), int64(len(s.took)-1))].Add(1)
}

// ServeHTTP lists the counters that are not zero, by name.
func (s *Stats) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	sums := map[string]uint64{}
	s.each(func(c counter) { sums[c.name()] += c.value.Load() })
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	for _, name := range slices.Sorted(maps.Keys(sums)) {
		fmt.Fprintf(w, "%s: %d\n", name, sums[name])
	}
}

// counter is a value and the parts of its name, which is built only when it is needed.
type counter struct {
	prefix, key, suffix string
	value               *atomic.Uint64
}

// each visits the non-zero counters, which are the only ones that envoyproxy/ratelimit reports.
func (s *Stats) each(visit func(counter)) {
	one := func(prefix, key, suffix string, value *atomic.Uint64) {
		if value.Load() != 0 {
			visit(counter{prefix, key, suffix, value})
		}
	}
	rule := func(key string, r *Rule) {
		one(rulePrefix, key, ".total_hits", &r.TotalHits)
		one(rulePrefix, key, ".over_limit", &r.OverLimit)
		one(rulePrefix, key, ".near_limit", &r.NearLimit)
		one(rulePrefix, key, ".within_limit", &r.WithinLimit)
		one(rulePrefix, key, ".shadow_mode", &r.ShadowMode)
		one(rulePrefix, key, ".total_negative_hits", &r.NegativeHits)
	}
	domain := func(key string, n *atomic.Uint64) { one(rulePrefix, key, ".domain_not_found", n) }

	one(service, "", "config_load_success", &s.ConfigLoadSuccess)
	one(service, "", "config_load_error", &s.ConfigLoadError)
	one(service, "", "global_shadow_mode", &s.GlobalShadowMode)
	one(service, "", "call.should_rate_limit.service_error", &s.ServiceError)
	one(service, "", "call.should_rate_limit.redis_error", &s.RedisError)
	one(callPrefix, "", "total_requests", &s.calls)
	s.rules.each(rule)
	s.detailed.each(rule)
	rule(overflow+"."+overflow, &s.otherRules)
	s.unknown.each(domain)
	domain(overflow, &s.otherDomains)
}

var ipv4 = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\d{1,3}(\.\d{1,3}){3}`) })

// name returns the counter's statsd name, in which it makes two replacements. Dots in IPv4
// addresses become underscores, so that an address stays one segment of the name. So do characters
// from a caller's value that would break the statsd line format.
func (c counter) name() string {
	key := strings.Map(func(r rune) rune {
		if r == ':' || r == '|' || r < ' ' {
			return '_'
		}
		return r // strings.Map also replaces invalid UTF-8, which Prometheus would reject
	}, c.key)
	key = ipv4().ReplaceAllStringFunc(key, func(ip string) string { return strings.ReplaceAll(ip, ".", "_") })
	return c.prefix + key + c.suffix
}

// table is a concurrent map from which entries are never removed.
type table[T any] struct {
	mu    sync.RWMutex
	byKey map[string]*T
	rows  []row[T] // append-only, so that readers can iterate without holding the lock
}

type row[T any] struct {
	key   string
	value *T
}

// get returns the value for key, creating it on first use. It returns nil if the key is too long,
// or if it is new and the table already has maxKeys keys.
func (t *table[T]) get(key []byte, maxKeys int) *T {
	t.mu.RLock()
	value, full := t.byKey[string(key)], len(t.rows) >= maxKeys
	t.mu.RUnlock()
	if value != nil || full || len(key) > KeyMax {
		return value
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if value = t.byKey[string(key)]; value != nil || len(t.rows) >= maxKeys {
		return value
	}
	if t.byKey == nil {
		t.byKey = map[string]*T{}
	}
	r := row[T]{string(key), new(T)}
	t.byKey[r.key], t.rows = r.value, append(t.rows, r)
	return r.value
}

func (t *table[T]) each(visit func(string, *T)) {
	t.mu.RLock()
	rows := t.rows
	t.mu.RUnlock()
	for _, r := range rows {
		visit(r.key, r.value)
	}
}
