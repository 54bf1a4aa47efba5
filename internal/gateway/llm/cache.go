package llm

import (
	"bytes"
	"slices"
	"time"
)

// The times for which providers keep a prefix after its last use.
const (
	// ShortLifetime is Anthropic's default, and the least of OpenAI's retention in_memory. Google
	// documents none for Gemini.
	ShortLifetime = 5 * time.Minute
	// UsualLifetimeMax is OpenAI's default. A write for a longer time has a higher price.
	UsualLifetimeMax = 30 * time.Minute
	// LifetimeMax is the longest that a request can ask for.
	LifetimeMax = 12 * time.Hour
)

// lookback is the number of blocks, up to and including a marked one, at which Anthropic looks for a
// cached prefix.
const lookback = 20

// Prefix is the start of a prompt, as a provider's cache sees it.
type Prefix struct {
	// Hash is cryptographic, because a text with the hash of another would be billed as cached.
	Hash   [16]byte
	Tokens int64 // estimated like Request.Prompt
	// Lifetime is the time for which the request asks the provider to keep the prefix. If it is 0, the
	// provider only looks for what earlier requests have cached here.
	Lifetime time.Duration
	// Anywhere is set if the prefix ends at an arbitrary point, and not at a block or a message. Only
	// providers that do not charge for writes cache those: Gemini, and OpenAI's models before GPT-5.6.
	Anywhere bool
}

// SparesCacheReads reports whether the provider leaves cached tokens out of its rate limit. Such
// providers cache only on request, and state how much they have cached.
func (a *Request) SparesCacheReads() bool { return a.API == Messages || a.API == Bedrock }

// Prefixes returns the starts of a request's prompt that a provider could cache, the shortest
// first. body must be the one that [Read] has accepted. Prompts with different scopes share no
// prefix.
//
// The parts of the body are taken in the order in which the model reads them. Each setting that the
// provider lists as invalidating its cache precedes the parts that it invalidates.
func (a *Request) Prefixes(scope, body []byte) []Prefix {
	if !a.mayBeCached(body) {
		return nil
	}
	p := a.newPrefixParser(scope, body)
	switch {
	case a.SparesCacheReads():
		p.anthropic()
	case a.API == Gemini:
		p.gemini()
	default:
		p.openAI()
	}
	if len(p.prefixes) == prefixesMax {
		return nil
	}
	return p.prefixes
}

func (a *Request) mayBeCached(body []byte) bool {
	if a.Prompt < cachedMin {
		return false
	}
	if a.SparesCacheReads() {
		return mentions(body, "cache_control") || mentions(body, "cachePoint")
	}
	return a.API == Chat || a.API == Responses || a.API == Gemini // their providers cache without being asked
}

// anthropic follows Anthropic and Bedrock, which cache a prompt only up to each marked block.
func (p *prefixParser) anthropic() {
	p.lifetime, p.atBlocks = ShortLifetime, true
	messages := p.valueOf("messages")
	p.addMembers(inBlock, "thinking", "output_config", "output_format", "additionalModelRequestFields", "mcp_servers")
	p.addMembers(atBlocks, "tools")
	p.addMembers(atMessage, "toolConfig")
	p.addMembers(inBlock, "speed")
	p.addFlag(mentions(messages, "citations") && mentions(messages, "enabled"))
	p.addMembers(atBlocks, "system")
	p.addMembers(inBlock, "tool_choice")
	p.addFlag(mentions(messages, "image"))
	p.addMembers(atMessages, "messages")
	p.markLast(p.lifetimeOf(p.valueOf("cache_control")))

	distance := lookback // to the next marked block
	for i := range slices.Backward(p.prefixes) {
		distance++
		if p.prefixes[i].Lifetime > 0 {
			distance = 0
		}
		if distance >= lookback {
			p.prefixes[i] = Prefix{}
		}
	}
	p.prefixes = slices.DeleteFunc(p.prefixes, func(prefix Prefix) bool { return prefix == Prefix{} })
}

// openAI follows OpenAI, whose current models cache a prompt up to its end and to each marked block.
// A request does not show whether its model is one of those, so the result also has prefixes anywhere.
func (p *prefixParser) openAI() {
	options := p.valueOf("prompt_cache_options")
	implicit := !mentions(options, "explicit")
	p.lifetime = UsualLifetimeMax
	// Compatible servers pass cache_control on to Anthropic.
	if mentions(p.valueOf("prompt_cache_retention"), "in_memory") || mentions(p.text, "cache_control") {
		p.lifetime = ShortLifetime
	}
	p.lifetime = max(p.lifetime, p.lifetimeOf(options))
	p.atMessages, p.anywhere = true, implicit
	p.addMembers(inBlock, "prompt_cache_key", "previous_response_id", "service_tier", "context_management", "parallel_tool_calls",
		"reasoning", "reasoning_effort", "thinking", "text", "verbosity", "response_format", "tools", "functions", "instructions")
	p.addMembers(atMessages, "messages", "input")
	if implicit {
		p.markLast(p.lifetime)
	}
}

func (p *prefixParser) gemini() {
	p.lifetime, p.anywhere = ShortLifetime, true
	p.addMembers(inBlock, "cachedContent", "cached_content", "tools", "toolConfig", "tool_config", "systemInstruction", "system_instruction", "contents", "input")
}

// lifetimeOf returns the lifetime that a marker asks for, or 0 if it is absent or null.
func (p *prefixParser) lifetimeOf(marker []byte) time.Duration {
	switch {
	case !bytes.HasPrefix(marker, []byte("{")):
		return 0
	case mentions(marker, "12h"):
		return LifetimeMax
	case mentions(marker, "1h"):
		return time.Hour
	case mentions(marker, "30m"):
		return UsualLifetimeMax
	}
	return p.lifetime
}

// mentions reports whether JSON has a key or a string that equals word.
func mentions(json []byte, word string) bool { return bytes.Contains(json, []byte(`"`+word+`"`)) }
