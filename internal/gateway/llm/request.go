// Package llm parses the requests and responses of language model APIs, to find the model and the
// token usage.
//
// [Read] extracts a [Request] from the URL and the body (read.go; path.go for the URL, fields.go
// and form.go for the body). A [ResponseReader] extracts the [Usage] from a response (response.go
// and tally.go; the providers' JSON paths are in jsonpaths.go). What affects only the price is read
// by options.go for a request, and by extras.go for a response. provider.go has the rules by which
// each provider counts tokens against its rate limits. cache.go has their rules for the parts of a prompt
// that they cache, and prefix.go hashes those. Package cost turns these counts into
// charges, and package spending into money.
//
// The package reads no clock and has no global state.
package llm

import "time"

// Request holds the properties of a language model request that determine its cost.
type Request struct {
	API   API
	Model string // empty if the request names none
	// Free is set if the request uses no tokens, such as a listing of models or count_tokens.
	Free   bool
	Stream bool
	// Prompt is the estimated number of input tokens. Images, audio and documents have their own
	// estimates, and are not counted as text.
	Prompt int64
	// MaxOutput is the maximum number of output tokens, summed over all choices. It is 0 if the
	// request sets no limit.
	MaxOutput int64
	// Choices is the number of completions that the request asks for, or 0 if it does not say.
	Choices int64
	// Background is set if the provider continues the work after the client disconnects. The client
	// can fetch the result later at no cost.
	Background bool
	// Trains is set if the request starts fine-tuning, whose cost no response states.
	Trains bool
	// UsageSplice is the edit of the body that makes a streamed response report its usage. It is
	// zero if no edit is needed.
	UsageSplice Splice
	// Provider is set if the URL path identifies the provider.
	Provider Provider
	// EscapeBytes is how much shorter the body would be with UTF-8 in place of its JSON escapes.
	EscapeBytes int64

	// Tier, Speed and Geo are the requested service_tier, speed and inference_geo, in lower case.
	Tier, Speed, Geo string
	// SearchSize is the context size of the web search that a chat request asks for, or "".
	SearchSize string
	// Tools are those of the provider's tools with a fee that the request lets the model use.
	Tools Tools
	// Region is not set by Read, because it depends on the backend; see [RegionOf].
	Region string
	Media  Media
	// Forecast is not set by Read either, but by package forecast.
	Forecast Forecast
}

// Forecast is what a caller's earlier calls suggest about a request. Each field is zero if they
// suggest nothing.
type Forecast struct {
	// Added is the part of Request.Prompt beyond what its letters suggest.
	Added int64
	// Cached is the part of Request.Prompt that the provider will read from its cache.
	Cached int64
	// Written is the part that the provider will write to its cache, if it charges for that. WrittenLong
	// is the part of Written with a lifetime above [UsualLifetimeMax].
	Written, WrittenLong int64
	// CachedEarly is [Usage.CachedEarly] of the caller's earlier calls.
	CachedEarly bool
	// Unsure means that the provider may well have cached much more, and would then not count that.
	Unsure bool
	// Output is the caller's usual number of output tokens, and PerToken the time for each token of one choice.
	Output   int64
	PerToken time.Duration
}

// AddWrite adds that the provider will keep the first tokens of the prompt. Set Cached first.
func (f *Forecast) AddWrite(tokens int64, lifetime time.Duration) {
	f.Written = max(f.Written, tokens-f.Cached)
	if lifetime > UsualLifetimeMax {
		f.WrittenLong = max(f.WrittenLong, tokens-f.Cached)
	}
}

// Splice is an edit of a body: Text replaces Cut bytes at the offset At.
type Splice struct {
	At, Cut int
	Text    string
}

// API identifies a family of provider endpoints.
type API uint8

// The supported APIs.
const (
	Other     API = iota
	Chat          // OpenAI's completions and chat completions, and compatible servers
	Responses     // OpenAI's Responses API
	Messages      // Anthropic's Messages API
	Gemini
	Bedrock
	Embeddings // embeddings and reranking of any provider; these have no output tokens
	Session    // a WebSocket session
)
