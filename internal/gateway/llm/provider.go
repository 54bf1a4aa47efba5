package llm

import (
	"net/http"
	"strings"
)

// Provider is whose rule says what a call counts against the limit of tokens.
type Provider uint8

// The providers whose rule differs from counting what was used.
const (
	Unknown Provider = iota
	// OpenAI counts the larger of max_tokens and the prompt on arrival, and gives nothing back.
	OpenAI
	// Azure counts their sum on arrival, and gives nothing back.
	Azure
	// Amazon's Bedrock reserves their sum, and in the end counts the output of some models several times.
	Amazon
)

// ProviderOf knows a provider by the headers of its answer, which also pass through a proxy or a
// private endpoint.
func ProviderOf(h http.Header) Provider {
	switch {
	case h["Azureml-Model-Session"] != nil || h["X-Ms-Region"] != nil && h["Apim-Request-Id"] != nil:
		return Azure
	case h["Openai-Processing-Ms"] != nil:
		return OpenAI
	}
	return Unknown
}

// Output returns the output to expect of a call, if calls without a bound have the typical one.
func (a *Request) Output(typical int64) int64 {
	switch {
	case a.API == Embeddings || a.Free:
		return 0
	case a.MaxOutput > 0:
		return min(typical, a.MaxOutput)
	}
	return typical
}

// Reserved returns what a provider takes when the call arrives, or else what it is expected to use.
// A server that speaks OpenAI's API is taken to reserve as OpenAI does.
func (a *Request) Reserved(p Provider, typicalOutput int64) int64 {
	expected := a.Prompt + a.Output(typicalOutput)
	switch {
	case a.API == Messages && p != Amazon, a.API == Gemini: // they count output as it comes, or not at all
		return expected
	case p == Azure || p == Amazon:
		return max(expected, a.Prompt+a.MaxOutput)
	case a.API == Chat || a.API == Responses:
		return max(expected, a.MaxOutput)
	}
	return expected
}

// Counted returns what a provider has taken in the end for a call that used so many tokens. It is
// never less than their sum.
func (a *Request) Counted(p Provider, input, output int64) int64 {
	switch {
	case p == Amazon:
		return input + output*burndown(a.Model)
	case p == OpenAI:
		return max(input+output, a.MaxOutput)
	case p == Azure && a.API != Messages:
		return input + max(output, a.MaxOutput)
	}
	return input + output
}

// burndown returns how many times Bedrock counts a token of output. The ARN of an inference profile
// hides its model, and counts once.
func burndown(model string) int64 {
	_, claude, is := strings.Cut(model, "anthropic.claude-")
	switch {
	case strings.Contains(model, "openai.gpt-5.6"):
		return 10
	case !is, strings.HasPrefix(claude, "v"), strings.HasPrefix(claude, "instant"),
		strings.HasPrefix(claude, "3-") && !strings.HasPrefix(claude, "3-7"):
		return 1
	}
	switch _, version, _ := strings.Cut(claude, "-"); { // as in opus-4-8
	case strings.HasPrefix(version, "4-8"):
		return 15
	case strings.HasPrefix(version, "5"):
		return 10
	}
	return 5
}
