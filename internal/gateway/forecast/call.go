package forecast

import (
	"slices"
	"time"

	"github.com/subak-io/subak/internal/gateway/llm"
)

const (
	// markersMax is the number of prefixes that Anthropic and OpenAI write for one call.
	markersMax = 4
	// sharedMarginParts is the inverse of the error in the position of a prefix that a provider has read.
	sharedMarginParts = 16
)

// Call is a call whose outcome the Forecaster learns from. A nil Call does nothing. It is not safe for
// concurrent use.
type Call struct {
	forecaster *Forecaster
	caller     hash
	madeAt     int64
	spared     bool  // see llm.Request.SparesCacheReads
	generates  bool  // the call has output, and only one response
	choices    int64 // at least 1
	letters    int64 // the prompt's tokens, as estimated from its letters alone
	density    density

	prefixes []llm.Prefix
	// known is the longest prefix that the provider should have, with the lifetime that it was written
	// for. It is zero if there is none.
	known llm.Prefix

	began, stated bool // the observations that have been made
}

// Refused is called if the provider has refused the call under its rate limit. It may have counted
// more than the forecast, so that a retry with the same forecast would be refused again. That does not
// explain the refusal of a call that was reserved mostly in full, such as one with only its instructions cached.
func (c *Call) Refused(now int64) {
	if c != nil && c.spared && c.known.Tokens > c.letters/2 {
		c.forecaster.observe(now, &observation{caller: c.caller, age: now - c.madeAt, doubts: true}, true)
	}
}

// Progress is called while a response arrives, with its usage so far. The provider has cached the
// prompt by then, and other calls may rely on that before this one ends.
func (c *Call) Progress(now int64, u *llm.Usage) {
	if c == nil || len(c.prefixes) == 0 || c.began {
		return
	}
	// A provider that spares cache reads states what it has cached. With any other, the first output
	// shows that the prompt has been processed.
	promptIsCached := u.InputStated
	if !c.spared {
		promptIsCached = u.Generated() > 0
	}
	if promptIsCached {
		o := c.observePrompt(now, u, c.spared)
		c.forecaster.observe(now, &o, true)
	}
}

// End is called with the final usage, which is zero if the provider did no work, and with the time
// since the call was sent.
func (c *Call) End(now int64, u *llm.Usage, took time.Duration) {
	if c == nil || u.Prompt() == 0 {
		return
	}
	o, stated := observation{caller: c.caller}, !u.Estimated || u.CacheStated()
	// Observe the provider's own counts once. An estimate serves only as the first observation, and
	// not for a provider that spares cache reads, which states what it has cached.
	acceptsEstimate := !c.began && !c.spared
	if !c.stated && (stated || acceptsEstimate) {
		o = c.observePrompt(now, u, stated)
	}
	if c.generates && !u.Estimated {
		o.output, o.took = max(u.Generated(), 1), min(int64(took), nanosMax)*c.choices // choices are generated in parallel
	}
	c.forecaster.observe(now, &o, len(c.prefixes) > 0)
}

// observePrompt returns what the response shows about the prompt. stated means that the input in u,
// and its cached part, are the provider's own counts.
func (c *Call) observePrompt(now int64, u *llm.Usage, stated bool) observation {
	o := observation{caller: c.caller, age: now - c.madeAt}
	c.began, c.stated = true, stated
	if stated || u.InputStated {
		c.density = densityOf(u.Prompt(), c.letters)
		o.measured = c.letters >= densitySampleMin && c.density < densityMax
	}
	o.density = c.density
	if stated {
		o.expected, o.read = c.density.of(c.known.Tokens), u.CachedInput
		o.writes, o.cachedEarly = u.CacheWrite+u.CacheWriteHour > 0, u.CachedEarly
	}
	missed := o.read < o.expected/2
	o.doubts = c.spared && missed
	if c.spared && o.read == 0 && !o.writes { // the prompt is below the model's minimum
		return o
	}
	cached := c.marked()
	if c.known.Tokens > 0 && !missed {
		cached = append(cached, c.known) // each read extends the lifetime
	}
	cached = append(cached, c.anywhere(o.read)...)
	for _, prefix := range cached {
		o.entries = append(o.entries, entry{prefix.Hash, prefix.Lifetime})
	}
	return o
}

// marked returns the prefixes that the call asks the provider to write, the longest first.
func (c *Call) marked() (written []llm.Prefix) {
	for _, p := range slices.Backward(c.prefixes) {
		if p.Lifetime > 0 && !p.Anywhere && len(written) < markersMax {
			written = append(written, p)
		}
	}
	return written
}

// anywhere selects a few of the prefixes that end anywhere. read is the number of tokens that the
// provider has found in its cache.
func (c *Call) anywhere(read int64) (selected []llm.Prefix) {
	all := slices.DeleteFunc(slices.Clone(c.prefixes), func(p llm.Prefix) bool { return !p.Anywhere })
	// The provider has found a longer prefix, such as instructions that many conversations share.
	if shared := upTo(all, c.density.letters(read-read/sharedMarginParts)); len(shared) > 0 && shared[len(shared)-1].Tokens > c.known.Tokens {
		selected = append(selected, shared[len(shared)-1])
	}
	// The next prompt may differ in an end of any length, such as a question about the same document.
	// Prefixes at doubling distances from the end find all but twice that length.
	for back := 1; back <= len(all); back *= 2 {
		selected = append(selected, all[len(all)-back])
	}
	return selected
}

// upTo returns the prefixes that have at most that many tokens.
func upTo(prefixes []llm.Prefix, tokens int64) []llm.Prefix {
	n, _ := slices.BinarySearchFunc(prefixes, tokens+1, func(p llm.Prefix, limit int64) int { return int(p.Tokens - limit) })
	return prefixes[:n]
}
