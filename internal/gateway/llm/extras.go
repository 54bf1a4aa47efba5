package llm

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/jsonscan"
)

// Extras holds what a response states besides its model's tokens, as far as it affects the price.
type Extras struct {
	// Speed, Geo, SearchSize and Size are like the fields of [Request] and [Media].
	Speed, Geo, SearchSize, Size string

	// Grounded is set if the searches are Gemini's, which most models bill once per prompt.
	Grounded                                bool
	MapSearches, FileSearches, CodeSessions int64
	Citations                               int64 // tokens
	// FreeInput is the part of Usage.Input that Google Search supplied, which Google does not bill.
	FreeInput int64

	Seconds                int64 // of the audio that was transcribed, or of the video that was ordered
	Images, Queries, Pages int64

	Delegate Delegate
	// Unknown lists the tools and counters that this package does not know, as in
	// "tool:x_search usage:gpu_seconds".
	Unknown string
}

// Delegate is the usage of a second model within a call, such as an advisor or an image tool. Its
// counts are disjoint.
//
// Limits count these tokens for the call's first model.
type Delegate struct {
	Model string // empty if the response does not name it
	// Included is set if the counts are also part of those in [Usage].
	Included bool

	Input, ImageInput, CachedInput, CachedImage, CacheWrite, CacheWriteHour, Output, ImageOutput int64
}

// unknownMax limits the length of Extras.Unknown.
const unknownMax = 256

// extrasReader collects the Extras of a response. JSON members come in any order, so an object is
// evaluated when it ends.
//
// A stream shows each tool call several times: as an item that is added, as an item that is done,
// and in the final response. The reader keeps both the sum over the events that complete one item
// and the highest count within one document, and uses the larger. So a call counts once, even if
// the stream is cut.
type extrasReader struct {
	Extras
	session bool

	inDocument, summed, highest occurrences
	completesItem               bool // the current document completes one item
	showsItem                   bool // the current document has one item, which may be incomplete
	item                        outputItem
	toolUse                     toolUse
	otherTools                  bool  // Gemini used a tool whose results are billed as input
	searchResults               int64 // Anthropic's result blocks; its stream states the searches only at the end

	step, advisor stepCounts // the current iteration, and the advisor's iterations in this document
	imageTool     imageToolCounts
}

// occurrences counts things that a response lists without stating their number.
type occurrences [occurrenceKinds]int64

const (
	webSearch = iota
	fileSearch
	imageToolCall
	groundingQuery
	mapQuery
	statedQuery // an interaction's usage states these two
	statedMapQuery
	webSource
	mapSource
	image
	imageLink // some servers send an image in both forms
	occurrenceKinds
)

// outputItem is an item in the output of the Responses API.
type outputItem struct {
	tool     string
	hosted   bool // the tool runs in a container of the provider
	unbilled bool
}

type stepCounts struct {
	model   string
	advises bool
	tokens  [counts - stepInput]int64
}

type imageToolCounts struct {
	model                                                      string
	input, imageInput, cached, cachedImage, output, textOutput int64
}

func (x *extrasReader) event(name []byte) {
	switch string(name) {
	case "response.output_item.done":
		x.completesItem = true
	case "image_generation.completed", "image_edit.completed":
		x.summed[image]++
	}
}

// found reads a value. k is its kind if it is a token count, or else unrelated.
func (x *extrasReader) found(path, value []byte, k kind) {
	if k != unrelated {
		if k >= stepInput {
			x.step.tokens[k-stepInput] = max(jsonscan.Amount(value), 0)
		}
		return
	}
	switch path = bytes.TrimPrefix(path, []byte(".response")); string(path) {
	case ".usage.speed", ".performanceConfig.latency":
		x.Speed = strings.ToLower(string(value))
	case ".usage.inference_geo":
		x.Geo = strings.ToLower(string(value))
	case ".usage.search_context_size": // Perplexity charges one search for each request
		x.highest[webSearch] = 1
		setIfChanged(&x.SearchSize, value)
	case ".tools.search_context_size":
		setIfChanged(&x.SearchSize, value)
	case ".size":
		setIfChanged(&x.Size, value)
	case ".usage.seconds", ".usage.prompt_audio_seconds", ".duration", ".metadata.duration", ".seconds":
		n := max(jsonscan.Amount(value), 0)
		if x.session {
			n += x.Seconds
		}
		x.Seconds = min(max(x.Seconds, n), secondsMax)
	case ".meta.billed_units.search_units", ".usage.search_units":
		raise(&x.Queries, value)
	case ".usage_info.pages_processed":
		raise(&x.Pages, value)
	case ".usage.citation_tokens":
		raise(&x.Citations, value)
	case ".data.url":
		x.inDocument[imageLink]++
	case ".data.b64_json", ".predictions.bytesBase64Encoded", ".predictions.gcsUri", ".images", ".images.url", ".artifacts.base64":
		x.inDocument[image]++
	default:
		if !x.foundTool(path, value) && !x.foundDelegate(path, value) && !x.foundInInteraction(path, value) && isUnknownCounter(path, value) {
			x.unknown("usage:" + string(path[bytes.IndexByte(path[1:], '.')+2:]))
		}
	}
}

func raise(count *int64, value []byte) { *count = max(*count, jsonscan.Amount(value)) }

func (x *extrasReader) foundTool(path, value []byte) bool {
	const grounding = ".candidates.groundingMetadata."
	switch string(path) {
	case ".output.type", ".item.type":
		if tool, is := bytes.CutSuffix(value, []byte("_call")); is {
			x.item.tool = string(tool)
		}
	case ".output.status", ".item.status", ".output.action.type", ".item.action.type":
		switch string(value) {
		case "failed", "open_page", "find", "find_in_page":
			x.item.unbilled = true
		}
	case ".output.environment.container_id", ".item.environment.container_id":
		x.item.hosted = true
	case ".choices.message.annotations.type", ".choices.delta.annotations.type":
		if string(value) == "url_citation" {
			x.highest[webSearch] = 1
		}
	case ".choices.message.executed_tools.type", ".choices.delta.executed_tools.type":
		x.unknown("tool:" + string(value))
	case ".content.type", ".content_block.type":
		if string(value) == "web_search_tool_result" {
			x.searchResults++
		} else if bytes.HasSuffix(value, []byte("code_execution_tool_result")) { // billed by the hour, which no response states
			x.unknown("tool:code_execution")
		}
	case grounding + "webSearchQueries", grounding + "imageSearchQueries", ".serverContent.groundingMetadata.webSearchQueries":
		x.inDocument[groundingQuery]++
		x.completesItem = x.session
	case grounding + "groundingChunks.retrievedContext.text", ".candidates.urlContextMetadata.urlMetadata.retrievedUrl", ".candidates.content.parts.executableCode.code":
		x.otherTools = true
	case grounding + "groundingChunks.web.uri":
		x.inDocument[webSource]++
	case grounding + "groundingChunks.maps.uri":
		x.inDocument[mapSource]++
	default:
		return false
	}
	return true
}

func (x *extrasReader) foundDelegate(path, value []byte) bool {
	const tool = ".tool_usage.image_gen."
	t := &x.imageTool
	switch string(path) {
	case ".usage.iterations.type":
		x.step.advises = string(value) == "advisor_message"
	case ".usage.iterations.model":
		x.step.model = string(value)
	case ".svg_usage.model":
		x.Delegate.Model = string(value)
	case ".svg_usage.input_tokens":
		raise(&x.Delegate.Input, value)
	case ".svg_usage.output_tokens":
		raise(&x.Delegate.Output, value)
	case ".tools.model":
		setIfChanged(&t.model, value)
	case tool + "input_tokens":
		raise(&t.input, value)
	case tool + "input_tokens_details.image_tokens":
		raise(&t.imageInput, value)
	case tool + "cached_tokens":
		raise(&t.cached, value)
	case tool + "cached_tokens_details.cached_image_tokens":
		raise(&t.cachedImage, value)
	case tool + "output_tokens":
		raise(&t.output, value)
	case tool + "output_tokens_details.text_tokens":
		raise(&t.textOutput, value)
	default:
		return bytes.HasPrefix(path, []byte(tool))
	}
	return true
}

// isUnknownCounter reports whether a value that nothing else has read may be billable usage.
func isUnknownCounter(path, value []byte) bool {
	under := func(prefix string) bool { return bytes.HasPrefix(path, []byte(prefix)) }
	inUsage := under(".usage.") || under(".tool_usage.") || under(".meta.billed_units.") || under(gemini)
	if !inUsage || jsonscan.Amount(value) <= 0 {
		return false
	}
	switch string(path[bytes.LastIndexByte(path, '.')+1:]) {
	case "text_tokens", "tokenCount", "tokens", "inputTokens", "totalTokens", "reasoning_tokens", "prompt_cache_miss_tokens", "initial_input_tokens",
		"ephemeral_5m_input_tokens", "ttl_30m_tokens", "accepted_prediction_tokens", "rejected_prediction_tokens":
		return false // parts or sums of known counts
	case "web_fetch_requests", "tool_search_requests", "num_server_side_tools_used", "tool_calls_requested", "tool_calls_executed", "request_count":
		return false // free, or listed again by tool
	}
	// Servers also report timings here, and their own calculation of the price.
	return !slices.ContainsFunc([]string{"cost", "time", "latency", "per_sec", "_ms"}, func(word string) bool { return bytes.Contains(path, []byte(word)) })
}

func (x *extrasReader) unknown(what string) {
	if len(x.Unknown)+len(what) < unknownMax && !slices.Contains(strings.Fields(x.Unknown), what) {
		x.Unknown = strings.TrimSpace(x.Unknown + " " + what)
	}
}

func (x *extrasReader) closed(path []byte) {
	switch string(path) {
	case ".item", ".output", ".response.output":
		x.showsItem = string(path) == ".item"
		x.endItem()
	case ".usage.iterations", ".message.usage.iterations":
		if x.step.advises {
			x.advisor.model, x.advisor.advises = x.step.model, true
			for i, n := range x.step.tokens {
				x.advisor.tokens[i] = min(x.advisor.tokens[i]+n, jsonscan.AmountMax)
			}
		}
		x.step = stepCounts{}
	case ".steps", ".outputs", ".step":
		x.endToolUse(&x.inDocument, groundingQuery, mapQuery)
	case ".delta":
		x.endToolUse(&x.summed, groundingQuery, mapQuery)
	case ".usage.grounding_tool_count", ".interaction.usage.grounding_tool_count":
		x.endToolUse(&x.inDocument, statedQuery, statedMapQuery)
	case "":
		x.endDocument()
	}
}

func (x *extrasReader) endItem() {
	item := x.item
	x.item = (outputItem{})
	if item.unbilled {
		return
	}
	switch item.tool {
	case "web_search":
		x.inDocument[webSearch]++
	case "file_search":
		x.inDocument[fileSearch]++
	case "image_generation":
		x.inDocument[imageToolCall]++
	case "code_interpreter":
		x.CodeSessions = 1
	case "shell":
		if item.hosted {
			x.CodeSessions = 1
		}
	case "", "function", "custom_tool", "computer", "local_shell", "apply_patch", "mcp", "tool_search": // cost only their tokens
	default:
		x.unknown("tool:" + item.tool)
	}
}

func (x *extrasReader) endDocument() {
	for i, n := range x.inDocument {
		if x.completesItem {
			x.summed[i] += n
		} else if !x.showsItem {
			x.highest[i] = max(x.highest[i], n)
		}
	}
	if x.advisor.advises {
		of := func(k kind) int64 { return x.advisor.tokens[k-stepInput] }
		hour := min(of(stepHour), of(stepWrite))
		x.Delegate = Delegate{
			Model: x.advisor.model, Included: true,
			Input: of(stepInput), CachedInput: of(stepRead), CacheWrite: of(stepWrite) - hour, CacheWriteHour: hour, Output: of(stepOutput),
		}
	}
	x.inDocument = occurrences{}
	x.completesItem = false
	x.showsItem = false
	x.advisor = stepCounts{}
}

func (x *extrasReader) count(what int) int64 { return max(x.summed[what], x.highest[what]) }

// addTo completes u. A number of searches that the response states takes precedence over those that
// it lists. toolTokens is the input that came from all of Gemini's tools together.
func (x *extrasReader) addTo(u *Usage, toolTokens int64) {
	u.Extras = x.Extras
	queries := cmp.Or(x.count(statedQuery), x.count(groundingQuery))
	u.MapSearches = cmp.Or(x.count(statedMapQuery), x.count(mapQuery))
	if x.count(mapSource) > 0 {
		u.MapSearches = 1
		if x.count(webSource) == 0 { // Gemini lists the queries to Maps as web searches
			u.MapSearches = max(queries, 1)
			queries = 0
		}
	}
	u.Searches, u.Grounded = cmp.Or(u.Searches, x.count(webSearch), queries), queries+u.MapSearches > 0
	if queries > 0 && !x.otherTools {
		u.FreeInput = toolTokens
	}
	u.FileSearches, u.Images = x.count(fileSearch), max(x.count(image), x.count(imageLink))
	if t := &x.imageTool; t.output > 0 {
		cachedImage, text := min(t.cachedImage, t.cached, t.imageInput), min(t.textOutput, t.output)
		u.Delegate = Delegate{
			Model: t.model, Input: max(t.input-t.cached-t.imageInput+cachedImage, 0), ImageInput: t.imageInput - cachedImage,
			CachedInput: t.cached - cachedImage, CachedImage: cachedImage, Output: text, ImageOutput: t.output - text,
		}
	} else if x.count(imageToolCall) > 0 {
		u.Unknown = strings.TrimSpace(u.Unknown + " tool:image_generation")
	}
}
