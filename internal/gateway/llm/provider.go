package llm

import (
	"net/http"
	"strings"
)

// Provider identifies a provider's method of counting a call against its token rate limit.
type Provider uint8

// The providers that count something other than the tokens actually used.
const (
	Unknown Provider = iota
	// OpenAI counts the larger of max_tokens and the prompt when a request arrives, and refunds
	// nothing.
	OpenAI
	// Azure counts the prompt plus max_tokens when a request arrives, and refunds nothing.
	Azure
	// Amazon Bedrock reserves the prompt plus max_tokens. In the final count, it multiplies the
	// output tokens of some models.
	Amazon
)

// ProviderOf identifies a provider by its response headers, which also works behind a proxy or a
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

// RegionOf returns the region of a backend's host if that is a regional endpoint of OpenAI or
// Vertex AI, or else "".
func RegionOf(host string) string {
	for _, domain := range [...]string{".api.openai.com", "-aiplatform.googleapis.com", ".rep.googleapis.com"} {
		if region, is := strings.CutSuffix(strings.ToLower(host), domain); is && region != "global" {
			return strings.TrimPrefix(region, "aiplatform.")
		}
	}
	return ""
}

// Output returns the expected output tokens of a call. That is the argument typical, capped by the
// request's own output limit.
func (a *Request) Output(typical int64) int64 {
	switch {
	case a.API == Embeddings || a.Free:
		return 0
	case a.MaxOutput > 0:
		return min(typical, a.MaxOutput)
	}
	return typical
}

// MostOutput returns the output that the request allows, or [BackgroundOutput] if a request for text
// sets no limit.
func (a *Request) MostOutput() int64 {
	if a.MaxOutput == 0 && a.API != Other {
		return a.Output(BackgroundOutput)
	}
	return a.Output(a.MaxOutput)
}

// Input returns the tokens of the prompt that are expected to count against the rate limit.
func (a *Request) Input() int64 {
	if a.SparesCacheReads() {
		return a.Prompt - a.Forecast.Cached
	}
	return a.Prompt
}

// Reserved returns the tokens that the provider reserves when the call arrives, or the expected
// usage if the provider reserves nothing. Servers that implement OpenAI's API are assumed to
// reserve as OpenAI does. input is [Request.Input], or what the response has stated.
func (a *Request) Reserved(p Provider, input, typicalOutput int64) int64 {
	expected := input + a.Output(typicalOutput)
	switch {
	case a.API == Messages && p != Amazon, a.API == Gemini: // these providers count output as it is generated, or not at all
		return expected
	case p == Azure || p == Amazon:
		return max(expected, input+a.MaxOutput)
	case a.API == Chat || a.API == Responses:
		return max(expected, a.MaxOutput)
	}
	return expected
}

// Counted returns the tokens that the provider finally counts against its rate limit for a call
// with the given usage. The result is at least input + output.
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

// burndown returns the factor by which Bedrock multiplies a model's output tokens. The ARN of an
// inference profile does not reveal its model, and gets the factor 1.
func burndown(model string) int64 {
	_, claude, is := strings.Cut(model, "anthropic.claude-")
	switch {
	case strings.Contains(model, "openai.gpt-5.6"):
		return 10
	case !is, strings.HasPrefix(claude, "v"), strings.HasPrefix(claude, "instant"),
		strings.HasPrefix(claude, "3-") && !strings.HasPrefix(claude, "3-7"):
		return 1
	}
	switch _, version, _ := strings.Cut(claude, "-"); { // version is the part after the model family, such as 4-8 in opus-4-8
	case strings.HasPrefix(version, "4-8"):
		return 15
	case strings.HasPrefix(version, "5"):
		return 10
	}
	return 5
}
