package provider

import (
	"maps"
	"slices"
	"time"
)

// The prompt cache follows the providers' guides to prompt caching. An entry is a prefix that ends at
// a block of content, and each read renews it for its own lifetime.
//
//   - Anthropic writes an entry at each block with cache_control. It looks for one at those blocks,
//     and at the 19 before each of them.
//   - OpenAI's models since GPT-5.6 write an entry at the last message, and at each block with
//     prompt_cache_breakpoint. They look for one anywhere before that.
//   - OpenAI's earlier models, and Gemini, cache every prefix. They do not charge for writes.
const (
	anthropicLifetime, openAILifetime = 5 * time.Minute, 30 * time.Minute
	// inMemoryLifetime is the least that OpenAI documents for the retention in_memory. Google
	// documents no lifetime for Gemini's implicit cache.
	inMemoryLifetime = 5 * time.Minute

	anthropicLookback          = 20
	cachedMin, geminiCachedMin = 1024, 4096
	// cacheStep is the multiple to which the tokens are rounded down if every prefix is cached.
	cacheStep = 128
)

// cacheable returns the part of the prompt that may be cached.
func (p prompt) cacheable(c Call) prompt {
	for len(p) > 0 && p[len(p)-1].lifetime == 0 {
		p = p[:len(p)-1]
	}
	tokensMin := int64(cachedMin) // shorter prefixes are not cached
	if c.Gemini {
		tokensMin = geminiCachedMin
	}
	for len(p) > 0 && p[0].tokens < tokensMin {
		p = p[1:]
	}
	return p
}

type cache struct {
	entries map[uint64]entry // by the hash of a prefix
	sweptAt time.Time
	held    int64 // counts the prompts of which it held a part
}

type entry struct {
	usedAt   time.Time
	lifetime time.Duration
}

func (e entry) live(now time.Time) bool { return now.Sub(e.usedAt) < e.lifetime }

// longest returns the tokens of the longest prefix that a call finds in the cache.
func (c *cache) longest(now time.Time, call Call, p prompt) int64 {
	p = p.cacheable(call)
	position := 0 // before the nearest marker
	for i, part := range slices.Backward(p) {
		switch {
		case part.lifetime > 0:
			position = 0
		case part.kind != p[i+1].kind || part.kind != "tool_use" && part.kind != "tool_result": // a run of those is one position
			position++
		}
		if c.entries[part.hash].live(now) && (position < anthropicLookback || !call.Anthropic) {
			return part.tokens
		}
	}
	return 0
}

// Evict empties the prompt cache.
func (a *Account) Evict() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cache.entries = nil
}

// readCache sets the call's Cached, Written and WrittenLong.
func (a *Account) readCache(now time.Time, c *Call, p prompt) {
	if !a.Caches {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if c.Cached = a.cache.longest(now, *c, p); c.Cached > 0 {
		a.cache.held++
	}
	if a.MissEvery > 0 && a.cache.held%a.MissEvery == 0 {
		c.Cached = 0
	}
	if c.Gemini || !c.Anthropic && a.CachesAnywhere {
		c.Cached -= c.Cached % cacheStep
		return
	}
	for _, part := range p.cacheable(*c) {
		c.Written = max(part.tokens-c.Cached, 0)
		if part.lifetime > openAILifetime {
			c.WrittenLong = c.Written
		}
	}
}

// writeCache stores the prompt of a call that arrived at the time now.
func (a *Account) writeCache(now time.Time, c Call, p prompt) {
	if !a.Caches {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.cache.entries == nil {
		a.cache.entries = map[uint64]entry{}
	}
	if now.Sub(a.cache.sweptAt) > anthropicLifetime {
		a.cache.sweptAt = now
		maps.DeleteFunc(a.cache.entries, func(_ uint64, e entry) bool { return !e.live(now) })
	}
	for _, part := range p.cacheable(c) {
		if old := a.cache.entries[part.hash]; old.live(now) && (part.lifetime > 0 || part.tokens == c.Cached) {
			part.lifetime = max(part.lifetime, old.lifetime)
		}
		if part.lifetime > 0 {
			a.cache.entries[part.hash] = entry{now, part.lifetime}
		}
	}
}
