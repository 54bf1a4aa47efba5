// Package forecast predicts the tokens of a call to a language model from the caller's recent calls.
// The one prediction, an [llm.Forecast], decides what the call reserves in a budget, how much demand
// it is if it is refused, how much money it holds, and what it is billed if its usage never arrives.
//
// # Model
//
// A coding agent repeats its whole conversation in each turn, and the provider reads that part from
// its cache, at a tenth of the price. At Anthropic it does not count against the rate limit either.
// An average over a team's calls would not say which call finds a cold cache. So a [Forecaster]
// remembers the hashes of the prompts' prefixes for as long as providers cache them, and expects
//
//	cached tokens = the longest prefix that this caller has sent lately x the caller's hit rate
//
// A caller can therefore train its forecast only for text that it has already paid for in full. If a
// provider misses a prefix that would have spared its rate limit, it has probably lost the others
// too. All of the caller's older prefixes are then in doubt, and count as uncached once more.
//
// Over HTTP/1, the gateway notices only after a second that a client has left before the first chunk. A
// call within that second does not yet find their common text among the cached prefixes.
//
// Package llm has the providers' rules for which prefixes they cache, and for how long.
//
// For each caller and model, the Forecaster also learns the size of a token, the usual output and its
// speed (profile.go). It learns nothing across callers, so that none can change another's bill.
//
// The turns of a conversation may arrive at any node. So what a node learns from a long prompt is an
// observation, which it applies and also sends to its peers (observation.go). Those are hints: if
// one is lost, a forecast is too high by a turn's new text. They contain no text of a prompt.
//
// Times are nanoseconds of the caller's clock. A Forecaster is safe for concurrent use, and its
// memory is bounded.
package forecast

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"github.com/subak-io/subak/internal/gateway/llm"
)

const (
	// The tables keep at least this many entries, and at most twice as many. When full, they take
	// about 40 MB.
	notesKept, profilesKept = 1 << 17, 1 << 14
)

// hash identifies a prefix, or a team's calls to one model. The latter ends with the team.
type hash = [16]byte

type team [8]byte

func callerOf(model, name string) (h hash) {
	ofModel, ofName := sha256.Sum256([]byte(model)), sha256.Sum256([]byte(name))
	copy(h[:8], ofModel[:])
	copy(h[8:], ofName[:])
	return h
}

func teamOf(caller hash) team { return team(caller[8:]) }

// note records that the provider has cached a prefix.
type note struct {
	at, until int64
	lifetime  time.Duration
	density   density // of this prefix
}

// Forecaster learns from calls, and predicts the next ones.
type Forecaster struct {
	outbox chan []byte

	mu       sync.Mutex // guards the fields below
	firstAt  int64      // when it first made a forecast or received an observation; 0 for never
	notes    table[note]
	profiles table[profile] // by caller
}

// New returns a Forecaster that knows no call.
func New() *Forecaster {
	return &Forecaster{outbox: make(chan []byte, outboxSize), notes: table[note]{kept: notesKept}, profiles: table[profile]{kept: profilesKept}}
}

// Predict sets req.Forecast and corrects req.Prompt, for a request that [llm.Read] has parsed from body.
func (f *Forecaster) Predict(now int64, caller string, req *llm.Request, body []byte) *Call {
	id := callerOf(req.Model, caller)
	c := &Call{
		forecaster: f, caller: id, madeAt: now, spared: req.SparesCacheReads(), generates: req.Output(1) > 0 && req.API != llm.Session,
		choices: max(req.Choices, 1), letters: req.Prompt, prefixes: req.Prefixes(id[:], body),
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.firstAt = cmp.Or(f.firstAt, now)
	p, _ := f.profiles.get(c.caller)
	if p.writes {
		c.prefixes = slices.DeleteFunc(c.prefixes, func(prefix llm.Prefix) bool { return prefix.Anywhere })
	}
	found, doubted := f.findLocked(now, c, p.doubtedAt)
	known := found.density.of(c.known.Tokens)
	tokensUpTo := func(letters int64) int64 { return known + p.newTextDensity().of(letters-c.known.Tokens) }
	req.Prompt = tokensUpTo(c.letters)
	c.density = densityOf(req.Prompt, c.letters)
	// Shortly before its first call, prompts may have gone to the provider directly, or through an earlier process.
	unknown := now-f.firstAt < int64(llm.ShortLifetime) && known < req.Prompt/2 && len(c.prefixes) > 0
	req.Forecast = llm.Forecast{
		Added: max(req.Prompt-c.letters, 0), Cached: p.hitsIn(known), Unsure: c.spared && (doubted || unknown), CachedEarly: p.cachedEarly,
		Output: p.output, PerToken: p.speed.perToken(),
	}
	if p.mayWrite() {
		for _, marked := range c.marked() {
			req.Forecast.AddWrite(tokensUpTo(marked.Tokens), marked.Lifetime)
		}
	}
	return c
}

// findLocked sets c.known, and returns its note. doubted reports whether the provider might still have
// a longer prefix.
func (f *Forecaster) findLocked(now int64, c *Call, doubtedAt int64) (found note, doubted bool) {
	for _, prefix := range slices.Backward(c.prefixes) {
		if prefix.Tokens <= c.known.Tokens {
			break
		}
		n, ok := f.notes.get(prefix.Hash)
		switch {
		case !ok || now >= n.until:
		case n.at < doubtedAt:
			doubted = true
		default:
			c.known, found = prefix, n
			c.known.Lifetime = n.lifetime
		}
	}
	return found, doubted
}
