// Package llm knows the APIs of language models: what a request asks for ([Read]), what an
// answer says it has used ([Usage]), and what each provider counts against its limits.
//
// It reads no clock and keeps no state. All amounts are tokens.
package llm

// Request is what a request to a language model asks for.
type Request struct {
	API   API
	Model string // empty if the request names none
	// Free says that the request uses no tokens, as a list of models or count_tokens does.
	Free   bool
	Stream bool
	// Prompt is an estimate of the input. Pictures, sound and documents do not count by their bytes.
	Prompt int64
	// MaxOutput is the most output that the request allows, over all its choices. 0 if it sets no bound.
	MaxOutput int64
	// Background says that the work goes on without the client, who can fetch its result later for free.
	Background bool
	// UsageSplice makes the request's stream state its usage. It is zero if that needs no change.
	UsageSplice Splice
	// Provider is set if the path shows who it is.
	Provider Provider
}

// Splice is a change of a body: Text takes the place of Cut bytes at the offset At.
type Splice struct {
	At, Cut int
	Text    string
}

// API is a family of requests.
type API uint8

// The APIs.
const (
	Other     API = iota
	Chat          // OpenAI's completions, with or without chat, and servers like it
	Responses     // OpenAI's
	Messages      // Anthropic's
	Gemini
	Bedrock
	Embeddings // of any provider, and reranking: there is no output
	Session    // a WebSocket
)
