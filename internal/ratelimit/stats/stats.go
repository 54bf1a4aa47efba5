// Package stats keeps the counters of envoyproxy/ratelimit under that service's names, so
// that dashboards made for it go on working.
//
// A counter has a dotted statsd name. Push sends it under that name. For Prometheus a Mapper
// turns the name into a metric and labels at the time of the scrape, so a call pays only for
// one look-up and its atomic additions. Counters are never dropped, because several may add up
// to one series, which must not fall. Their number is bounded instead.
//
// Everything is safe for concurrent use.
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
	// RulesMax bounds the keys that come from the configuration.
	RulesMax = 50_000
	// DetailedMax bounds the keys that hold a caller's values.
	DetailedMax = 10_000
	// DomainsMax bounds the unknown domains that are counted by name.
	DomainsMax = 100
	// KeyMax bounds the length of a key, in bytes.
	KeyMax = 1024

	// overflow stands for what is past a bound.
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

// Stats holds all counters. It outlives configurations.
type Stats struct {
	ConfigLoadSuccess, ConfigLoadError atomic.Uint64
	// GlobalShadowMode counts the calls that only the global shadow mode let pass.
	GlobalShadowMode atomic.Uint64
	// ServiceError counts invalid calls, and RedisError those that could not be counted.
	ServiceError, RedisError atomic.Uint64

	calls atomic.Uint64
	// took counts calls by whole milliseconds, which is all that the original service
	// measures. The last element also takes the slower ones.
	took [1024]atomic.Uint64

	rules, detailed table[Rule]
	unknown         table[atomic.Uint64]
	otherRules      Rule
	otherDomains    atomic.Uint64
}

// New returns counters that are all zero.
func New() *Stats { return &Stats{} }

// Rule returns the counters of a key that the configuration spells out, as in
// domain.key_value.key. It allocates only when it first sees the key.
func (s *Stats) Rule(key []byte) *Rule {
	if r := s.rules.get(key, RulesMax); r != nil {
		return r
	}
	return &s.otherRules
}

// Detailed is Rule for a key that holds a caller's values. Such keys have a bound of their
// own, so a flood of them takes no room from the others. Past it they count as
// domain._overflow.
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

// RecordCall counts one gRPC call.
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

// each visits the counters that are not zero. The original service reports no others.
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

// name keeps an address in one part of the name, and a caller's value from ending a statsd line.
func (c counter) name() string {
	key := strings.Map(func(r rune) rune {
		if r == ':' || r == '|' || r < ' ' {
			return '_'
		}
		return r // Map mends invalid UTF-8, which Prometheus would refuse
	}, c.key)
	key = ipv4().ReplaceAllStringFunc(key, func(ip string) string { return strings.ReplaceAll(ip, ".", "_") })
	return c.prefix + key + c.suffix
}

// table holds values by key, and only grows.
type table[T any] struct {
	mu    sync.RWMutex
	byKey map[string]*T
	rows  []row[T] // only appended to, so that a reader can walk them without the lock
}

type row[T any] struct {
	key   string
	value *T
}

// get returns nil for a key that is too long, or new to a table that holds `most` keys.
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
